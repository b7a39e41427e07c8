import type { Failure } from '../model/executor-protocol.ts';
import { flowLimits } from '../model/limits.ts';
import type { Demand } from '../model/model-call.ts';
import { noUsage, sumOf, type Usage } from '../model/model-call.ts';
import { approvalIdOf } from '../model/requests.ts';
import type { Value } from '../model/value.ts';
import type { Asked, Halts, RunEvent } from '../model/views.ts';
import {
  type Closing,
  type Denial,
  type Note,
  type Opening,
  type RunEnd,
  type RunRecord,
  type RunStart,
  toParent,
} from './records.ts';

type RecordOf<T extends RunRecord['t']> = Extract<RunRecord, { t: T }>;

const haltsKeptMax = 8;

const withHalt = (before: Halts | undefined, fromMs: number, toMs: number): Halts => ({
  totalMs: (before?.totalMs ?? 0) + Math.max(0, toMs - fromMs),
  latest: [...(before?.latest ?? []), { fromMs, toMs }].slice(-haltsKeptMax),
});

/** Something that a run has asked for. */
export interface Operation extends Omit<Opening, 'dueMs'> {
  atMs: number;
  dueMs?: number | undefined;
  tries: number;
  /** The attempts before an operator's retry last opened it again. */
  earlierTries?: number;
  /** The failed attempts that count against the retries of a step, and the last failure. */
  failures: number;
  lastFailure?: Failure;
  /** Of a call: the run's `retries` when the child was last retried. */
  round: number;
  /** How often an operator's retry has opened it again after a failure. */
  reopenings: number;
  halts?: Halts;
  hasPieces?: boolean;
  /** Of a call: the open approvals below it, by id. */
  questions?: Map<string, Asked>;
  usage: Usage;
  /** The answers of models, by request. */
  answers?: Map<string, Value> | undefined;
  /** The caps that have cut answers short, in output tokens, by request. */
  cuts?: Map<string, number>;
  /** The function asked for it after it had got `Cancelled`. */
  isCleanup?: true;
  /** `operations`: how many the run had by then. `isInterrupted`: the function gets `Cancelled` instead of the outcome. */
  closed?: ({ atMs: number; operations: number; isInterrupted?: boolean } & Closing) | undefined;
}

/** See `cancellation.ts`. */
export interface Cancellation {
  reason: string;
  atMs: number;
  /** Set once the cancellation is thrown: the end of the time for the clean-up. */
  dueMs?: number;
}

/** What one model call of the run, or of a run below it, holds of the run's budget or waits for. */
export interface Reservation {
  id: string;
  /** The step that makes the call, or the call through which the request came. */
  key: string;
  /** Once the reservation has left the state `asked`, the run holds the cost of `demand.outputMax` for it. */
  demand: Demand;
  /** `asked`: it waits for this run's budget; `passed`: for that of a run above. */
  state: 'asked' | 'passed' | 'granted' | 'released';
  /** No request waits for the grant. Instead the step does, which then makes a new attempt. */
  isPaused: boolean;
  denial?: Denial | undefined;
}

/** The notes between two runs, in one run. Notes are numbered from 0 in each direction, so each takes effect once. */
export interface Link {
  run: Run;
  name: string;
  /** The notes behind the `delivered` ones. */
  notes: Note[];
  delivered: number;
  inFlight: { count: number; bytes: number } | undefined;
  heard: number;
  /** The messages in a row that delivered nothing. */
  fruitless: number;
  /** The end of the pause after such a message. A new note ends it early. */
  pausedUntilMs?: number | undefined;
}

/** The other end of a link. */
export function peerOf({ run, name }: Link): { agent: string; run: string; link: string } | undefined {
  const { parent } = run.start;
  if (name === toParent) return parent && { agent: parent.agent, run: parent.run, link: parent.key };
  const child = run.operations.get(name)?.child;
  return child && { agent: child.agent, run: child.run, link: toParent };
}

export const isStep = ({ kind }: Pick<Operation, 'kind'>): boolean => kind === 'step' || kind === 'stream';

/** A step makes no attempt while one of its calls has found no capacity. */
export const mayBegin = (run: Run, step: Operation): boolean =>
  step.dueMs === undefined && !run.reservations?.values().some(({ key, isPaused }) => isPaused && key === step.key);

/** Whether the operation waits for a person or a client, and only until its timeout. */
export const isTimedWait = (operation: Operation): operation is Operation & { dueMs: number } =>
  (operation.kind === 'approval' || operation.kind === 'event') && operation.dueMs !== undefined;

/** Whether the run needs an executor of its own. */
export const isSuspect = ({ crashes }: Run): boolean => crashes >= flowLimits.crashesBeforeAlone;

/** The queue of a runnable run: `s` for a suspect or `-`, then its lane, which is `c` for a cancelled run or `-`, and its flow. */
export const queueOf = (run: Run): string | undefined =>
  run.isRunnable ? `${isSuspect(run) ? 's' : '-'}${run.cancellation ? 'c' : '-'}${run.start.flow}` : undefined;

/** The state of one run: what its records add up to. */
export class Run {
  /** Names the rows of the run's records, and tells the run from a later one with its id. */
  readonly serial: number;
  readonly agent: string;
  readonly start: RunStart & { atMs: number };
  readonly operations = new Map<string, Operation>();
  /** The operations that are not closed, in their order. */
  openOperations = new Set<Operation>();
  /** By code. */
  approvals: Map<string, Operation> | undefined;
  /** The closed operations of the function, in the order in which a replay has to learn of them. */
  outcomes: Operation[] = [];
  readonly events: RunEvent[];
  /** The events of called runs that came after the end. Readers get them after a retry. */
  lateEvents: RunEvent[] | undefined;
  /** The names of the streams below the run that have pieces and have not finished, by stream. */
  unfinishedStreams: Map<string, string> | undefined;
  readonly links = new Map<string, Link>();
  /** The links that have notes. */
  readonly owing = new Set<Link>();
  labels: Record<string, string> | undefined;
  /** What the function's calls of `run.label` have said, by their number. */
  labelCalls: Map<number, string> | undefined;
  /** Events that were sent to the run, by id; `undefined` once an operation has taken one. */
  signals: Map<string, { name: string; value: Value } | undefined> | undefined;
  /** By id, in the order of their requests. Released ones are removed. */
  reservations: Map<string, Reservation> | undefined;
  reservationCount = 0;
  usage = noUsage;
  /** How many times the run may spend its budget. */
  allowance = 1;
  hasBegun = false;
  cancellation: Cancellation | undefined;
  isSuspended = false;
  /** How often a step has found capacity in a budget or ended its pause. */
  wakings = 0;
  /** Executors that crashed with this run since it last made progress. */
  crashes = 0;
  retries = 0;
  /** The time from its ends to their retries. */
  haltedMs = 0;
  /** The parent's `retries`, as far as it has told. */
  round = 0;
  end: (RunEnd & { atMs: number }) | undefined;
  /** See `retention.ts`. */
  keptUntilMs = 0;
  orphaned: { isUnwanted?: true } | undefined;
  isDiscarded = false;
  /** The size of its records. */
  bytes = 0;
  /** The blobs that are values in its records, but for the answers of models. */
  blobs: Set<string> | undefined;
  /** The place of a runnable run among the others. It is in the head, and in no record. */
  queue: { name: string; ticket: number } | undefined;

  constructor(serial: number, agent: string, start: RecordOf<'started'>) {
    this.serial = serial;
    this.agent = agent;
    this.start = start;
    this.labels = start.labels;
    this.events = [{ type: 'started', atMs: start.atMs }];
  }

  get id(): string {
    return this.start.id;
  }

  get isBudgeted(): boolean {
    return this.start.budget !== undefined || this.start.parent?.isBudgeted === true;
  }

  /** Whether the function has something to do. */
  get isRunnable(): boolean {
    return this.end === undefined && !this.isSuspended;
  }

  /** Whether the run is being cancelled, and the function does not know that yet. */
  get isInterrupted(): boolean {
    return this.end === undefined && this.cancellation !== undefined && this.cancellation.dueMs === undefined;
  }

  /** Whether the run, or one that it called, has begun a clean-up for this cancellation. */
  get hasCleanedUp(): boolean {
    if (this.cancellation === undefined) return false;
    return this.operations
      .values()
      .some(({ isCleanup, closed }) => isCleanup || (closed?.isInterrupted && closed.hasCleanedUp));
  }

  /** The open operations that the function has asked for. */
  awaited(): Operation[] {
    return this.open().filter(({ approval }) => !approval?.isForBudget);
  }

  /** The operations that are not closed. */
  open(): Operation[] {
    return [...this.openOperations];
  }

  link(name: string): Link {
    let link = this.links.get(name);
    if (link === undefined) {
      link = { run: this, name, notes: [], delivered: 0, inFlight: undefined, heard: 0, fruitless: 0 };
      this.links.set(name, link);
    }
    return link;
  }

  /** Throws if the journal has no such operation, which only damage can cause. */
  operation(key: string): Operation {
    const operation = this.operations.get(key);
    if (operation === undefined) throw new Error(`the journal of run ${this.id} has no operation ${key}`);
    return operation;
  }

  /** Throws if the journal has no such reservation, which only damage can cause. */
  reservation(id: string): Reservation {
    const reservation = this.reservations?.get(id);
    if (reservation === undefined) throw new Error(`the journal of run ${this.id} has no reservation ${id}`);
    return reservation;
  }

  apply(record: RunRecord): void {
    (appliers[record.t] as (run: Run, record: RunRecord) => void)(this, record);
  }
}

export const streamOf = (run: Run, { key, name }: Operation) => ({ stream: `${run.id}/${key}`, name });

function use(run: Run, operation: Operation, usage: Usage): void {
  operation.usage = sumOf(operation.usage, usage);
  run.usage = sumOf(run.usage, usage);
}

function addCalledEvent(run: Run, event: RunEvent): void {
  (run.end === undefined ? run.events : (run.lateEvents ??= [])).push(event);
}

function wake(run: Run): void {
  run.isSuspended = false;
  run.wakings += 1;
}

/** The interrupted operations continue, but for the calls that have their result or have found no flow. */
function uncancel(run: Run): void {
  run.cancellation = undefined;
  for (const operation of run.outcomes) {
    const { closed, kind, child } = operation;
    if (!closed?.isInterrupted) continue;
    closed.isInterrupted = false;
    if (closed.error !== undefined && (kind !== 'call' || child !== undefined)) operation.closed = undefined;
  }
}

const appliers: { [T in RunRecord['t']]: (run: Run, record: RecordOf<T>) => void } = {
  started: () => {},
  began: (run) => void (run.hasBegun = true),
  opened(run, opening) {
    const { atMs, key, kind, name, approval, isBegun } = opening;
    const operation: Operation = {
      ...opening,
      tries: isBegun ? 1 : 0,
      failures: 0,
      round: 0,
      reopenings: 0,
      usage: noUsage,
      ...(run.cancellation?.dueMs !== undefined && { isCleanup: true }),
    };
    run.operations.set(key, operation);
    run.openOperations.add(operation);
    if (approval !== undefined) (run.approvals ??= new Map()).set(approval.code, operation);
    run.hasBegun = true;
    const id = approval && { approval: approvalIdOf(run.agent, approval.code) };
    run.events.push({ type: 'opened', atMs, key, kind, name, ...id });
  },
  tried(run, { key }) {
    const step = run.operation(key);
    step.tries += 1;
    if (step.hasPieces) run.events.push({ type: 'restarted', ...streamOf(run, step) });
    step.hasPieces = false;
  },
  piece(run, { key, text }) {
    const step = run.operation(key);
    step.hasPieces = true;
    run.events.push({ type: 'piece', ...streamOf(run, step), text });
  },
  streamed: (run, { event }) => addCalledEvent(run, event),
  streaming(run, { stream, name, isFinished }) {
    if (isFinished) run.unfinishedStreams?.delete(stream);
    else (run.unfinishedStreams ??= new Map()).set(stream, name);
  },
  relayed(run, { key, event }) {
    const questions = (run.operation(key).questions ??= new Map());
    if (event.type === 'asked') questions.set(event.approval, event);
    else questions.delete(event.approval);
    addCalledEvent(run, event);
  },
  threw(run, { key, error, dueMs, counts }) {
    const step = run.operation(key);
    step.lastFailure = error;
    step.dueMs = dueMs;
    if (counts) step.failures += 1;
  },
  woke(run, { key }) {
    run.operation(key).dueMs = undefined;
    wake(run);
  },
  closed(run, { key, signal, request, ...outcome }) {
    const operation = run.operation(key);
    const { kind, name } = operation;
    const { atMs, error } = outcome;
    // The result of a call may arrive after the run was killed.
    const isInterrupted = run.cancellation !== undefined && run.cancellation.dueMs === undefined;
    operation.closed = {
      ...outcome,
      operations: run.operations.size,
      ...(isInterrupted && { isInterrupted }),
      ...(request && { request }),
    };
    run.openOperations.delete(operation);
    run.events.push({ type: 'closed', atMs, key, kind, name, ...(error && { error }), ...(request && { request }) });
    if (signal !== undefined) run.signals?.set(signal, undefined);
    if (operation.approval?.isForBudget) return;
    run.outcomes.push(operation);
    run.isSuspended = false;
    run.crashes = 0;
  },
  answered(run, { key, request, answer, usage }) {
    const step = run.operation(key);
    step.answers ??= new Map();
    step.answers.set(request, answer);
    use(run, step, usage);
  },
  used: (run, { key, usage }) => use(run, run.operation(key), usage),
  signalled(run, { name, id, value }) {
    run.signals ??= new Map();
    run.signals.set(id, { name, value });
  },
  demanded(run, { id, key, demand }) {
    run.reservations ??= new Map();
    run.reservations.set(id, { id, key, demand, state: 'asked', isPaused: false });
    run.reservationCount += 1;
  },
  reserved(run, { id, state, outputMax }) {
    const reservation = run.reservation(id);
    reservation.state = state;
    reservation.demand = { ...reservation.demand, outputMax };
  },
  paused: (run, { id }) => void (run.reservation(id).isPaused = true),
  unreserved(run, { id, denial }) {
    const reservation = run.reservation(id);
    run.reservations?.delete(id);
    reservation.state = 'released';
    reservation.denial = denial;
    if (reservation.isPaused && isStep(run.operation(reservation.key))) wake(run);
  },
  cut: (run, { key, request, outputTokens }) => void (run.operation(key).cuts ??= new Map()).set(request, outputTokens),
  raised: (run) => void (run.allowance += 1),
  suspended: (run) => void (run.isSuspended = true),
  crashed: (run) => void (run.crashes += 1),
  cancelling(run, { atMs, reason }) {
    run.cancellation = { atMs, reason };
    run.isSuspended = false;
  },
  thrown: (run, { dueMs }) => void ((run.cancellation as Cancellation).dueMs = dueMs),
  ended(run, end) {
    run.end = end;
    run.events.push({ type: 'ended', atMs: end.atMs, status: end.status, ...(end.error && { error: end.error }) });
  },
  retried(run, { atMs, reopened = [], postponedMs = 0, isUncancelled, dueMs }) {
    // `uncancel` and the loop below forget when the operations stopped.
    const stoppedMs = new Map(
      [...run.operations.values()].map((one) => [one, one.closed?.atMs ?? run.end?.atMs ?? atMs]),
    );
    if (isUncancelled) uncancel(run);
    if (dueMs !== undefined) (run.cancellation as Cancellation).dueMs = dueMs;
    run.haltedMs += Math.max(0, atMs - (run.end?.atMs ?? atMs));
    run.end = undefined;
    run.isSuspended = false;
    run.crashes = 0;
    run.retries += 1;
    run.events.push({ type: 'retried', atMs });
    for (const event of run.lateEvents?.splice(0) ?? []) run.events.push(event);
    for (const key of [reopened].flat()) {
      const operation = run.operation(key);
      operation.reopenings += 1;
      operation.earlierTries = operation.tries;
      // The same answers of the model would lead to the same failure.
      Object.assign(operation, { closed: undefined, failures: 0, answers: undefined, dueMs: undefined });
    }
    run.outcomes = run.outcomes.filter(({ closed }) => closed !== undefined);
    run.openOperations = new Set(run.operations.values().filter(({ closed }) => closed === undefined));
    for (const operation of run.open()) {
      operation.round = run.retries;
      operation.halts = withHalt(operation.halts, stoppedMs.get(operation) ?? atMs, atMs);
    }
    for (const wait of run.open().filter(isTimedWait)) wait.dueMs += postponedMs;
  },
  round: (run, { round }) => void (run.round = round),
  labelled(run, { name, value, number }) {
    run.labels = { ...run.labels, [name]: value };
    if (number !== undefined) (run.labelCalls ??= new Map()).set(number, `${name}=${value}`);
  },
  kept: (run, { untilMs }) => void (run.keptUntilMs = untilMs),
  orphaned: (run, orphaned) => void (run.orphaned = orphaned),
  discarded: (run) => void (run.isDiscarded = true),
  noted(run, { link: name, note }) {
    const link = run.link(name);
    link.notes.push(note);
    link.pausedUntilMs = undefined;
    run.owing.add(link);
  },
  sent: (run, { link, count, bytes }) => void (run.link(link).inFlight = { count, bytes }),
  delivered(run, { link: name, count, dueMs }) {
    const link = run.link(name);
    link.notes.splice(0, count);
    link.delivered += count;
    link.inFlight = undefined;
    link.fruitless = count > 0 ? 0 : link.fruitless + 1;
    link.pausedUntilMs = dueMs;
    if (link.notes.length === 0) run.owing.delete(link);
  },
  resumed: (run, { link }) => void (run.link(link).pausedUntilMs = undefined),
  heard: (run, { link, count }) => void (run.link(link).heard += count),
};
