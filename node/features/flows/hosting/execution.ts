import { closeInterrupted, endCancelled, interrupt, throwCancellation } from '../journal/cancellation.ts';
import type { Journal } from '../journal/journal.ts';
import {
  addPiece,
  beginAttempt,
  closeOperation,
  codeOf,
  delayStep,
  endIfTooLarge,
  endRun,
  openOperation,
  setLabel,
} from '../journal/lifecycle.ts';
import { isStep, mayBegin, type Operation, type Run, streamOf } from '../journal/run.ts';
import type { Delivery, Outcome } from '../model/executor-protocol.ts';
import type { Value } from '../model/value.ts';
import type { Callees } from './callees.ts';
import type { Flushes } from './flushes.ts';
import type { Executor, ExecutorOrder, ExecutorReport } from './ports.ts';

/** A request may name a step that is never reported, so the waits for reports have a limit. */
const awaitingOpenMax = 1_024;

export interface ExecutionParts {
  journal: Journal;
  flushes: Flushes;
  callees: Callees;
}

/** An attempt of a step, with the requests that it has made of models: how many of each are answered or in flight. */
export interface Attempt {
  step: Operation;
  requests: Set<string>;
}

/** Begins the idempotency keys of a run's steps. A removed run's id may be used again, and its keys may not. */
export const keyPrefixOf = (run: Run): string => `${run.id}:${codeOf(`${run.agent} ${run.start.atMs}`)}:`;

/** The pieces of the stream's last attempt. */
function piecesOf(run: Run, operation: Operation): string[] {
  if (!operation.hasPieces) return [];
  const { stream } = streamOf(run, operation);
  const own = run.events.filter((event) => 'stream' in event && event.stream === stream);
  return own
    .slice(own.findLastIndex(({ type }) => type === 'restarted') + 1)
    .flatMap((event) => ('text' in event ? event.text : []));
}

function outcomeOf(run: Run, operation: Operation): Outcome<Value> & Delivery {
  const { error, value = '', result = value, isInterrupted, isShared, isWithdrawn } = operation.closed ?? {};
  if (isInterrupted)
    return { value: result, cancelled: { reason: run.cancellation?.reason ?? '', pieces: piecesOf(run, operation) } };
  return error ? { error } : { value, ...(isShared && { isShared }), ...(isWithdrawn && { isWithdrawn }) };
}

/**
 * One call of a run's function in an executor. The executor learns only what is durable, so nothing that follows from a
 * step can begin before a majority of the replicas has the step.
 */
export class Execution {
  readonly number: number;
  readonly run: Run;
  readonly executor: Executor;
  /** The steps that work, by key. */
  readonly tries = new Map<string, Attempt>();
  readonly #parts: ExecutionParts;
  /** The steps that the executor waits to begin. */
  readonly #requested = new Set<Operation>();
  /** Those of them that `advance` has not looked at. The others can begin only after a waking. */
  #newlyRequested: Operation[] = [];
  /** The steps whose attempt was discarded, until the next one begins. */
  readonly #discarded = new Set<Operation>();
  /** By key: the callbacks that wait for the report of a new operation. */
  readonly #awaitingOpen = new Map<string, (() => void)[]>();
  #wakings = 0;
  /** How many of the run's outcomes are on their way to the executor, and how many orders in all. */
  #outcomeCount = 0;
  #orderCount = 0;
  #isIdle = false;
  #hasBegun = false;
  #isDropped = false;
  #knowsOfCancellation: boolean;
  /** The function has ended while the runs that it called clean up. A replay ends it again after them. */
  #hasEndedEarly = false;
  readonly #retries: number;

  constructor(number: number, run: Run, executor: Executor, parts: ExecutionParts) {
    this.number = number;
    this.run = run;
    this.executor = executor;
    this.#parts = parts;
    this.#retries = run.retries;
    const { cancellation } = run;
    this.#knowsOfCancellation = cancellation !== undefined;
    const { id, flow, input, atMs: startedMs } = run.start;
    const operations = [...run.operations.values()]
      .filter(({ approval }) => !approval?.isForBudget)
      .map(({ key, kind, name, closed }) => ({ key, kind, name, isClosed: closed !== undefined }));
    const about = {
      run: id,
      flow,
      input,
      startedMs,
      keyPrefix: keyPrefixOf(run),
      ...(cancellation && { cancelReason: cancellation.reason }),
    };
    this.#sendWhenDurable({ type: 'begin', execution: number, ...about, operations });
  }

  /** Whether the first order of this run went to the executor's queue. That waits for the replicas, like every order. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Whether the function waits, and nothing is on its way to it. */
  get isIdle(): boolean {
    return this.#isIdle;
  }

  /** Whether the run has ended. A retry may have followed within the same step of the agent. */
  get isOver(): boolean {
    return this.run.end !== undefined || this.run.retries !== this.#retries || this.#hasEndedEarly;
  }

  /**
   * Whether only discarded attempts are left. They may continue for long, and their steps may wait for days, so the execution
   * is dropped, which aborts them, and the run is replayed.
   */
  get isStale(): boolean {
    return this.#discarded.size > 0 && this.tries.size === 0;
  }

  /**
   * The step's attempt has missed an answer for lack of budget. A framework may swallow that error, so neither the result
   * nor the failure of the attempt counts, and its further requests are refused.
   */
  discardAttempt(key: string): void {
    const { step } = this.tries.get(key) ?? {};
    if (step === undefined) return;
    this.tries.delete(key);
    this.#discarded.add(step);
  }

  /** Passes on new outcomes, and lets the steps begin that may. */
  advance(): void {
    const { run, number: execution } = this;
    if (run.isInterrupted) this.#interrupt();
    for (const operation of run.outcomes.slice(this.#outcomeCount)) {
      if (run.isInterrupted && operation.closed?.isInterrupted) break;
      this.#outcomeCount += 1;
      this.#order({ type: 'outcome', execution, key: operation.key, ...outcomeOf(run, operation) });
    }
    const steps = this.#wakings === run.wakings ? this.#newlyRequested : this.#requested;
    this.#wakings = run.wakings;
    this.#newlyRequested = [];
    for (const step of steps) {
      if (step.closed !== undefined || !mayBegin(run, step) || !this.#requested.delete(step)) continue;
      beginAttempt(this.#parts.journal, run, step);
      this.#discarded.delete(step);
      this.#noteTry(step);
      const { key, tries, failures, earlierTries } = step;
      this.#order({ type: 'go', execution, key, try: tries, failures, ...(earlierTries && { earlierTries }) });
    }
  }

  #interrupt(): void {
    const { run, number: execution } = this;
    if (!this.#knowsOfCancellation)
      this.#order({ type: 'interrupt', execution, reason: run.cancellation?.reason ?? '' });
    this.#knowsOfCancellation = true;
    for (const [key, { step }] of this.tries) if (step.closed !== undefined) this.tries.delete(key);
    const hasSeenAll = run.outcomes[this.#outcomeCount]?.closed?.isInterrupted === true;
    if (this.#isIdle && hasSeenAll) throwCancellation(this.#parts.journal, run);
  }

  onReport(report: ExecutorReport): void {
    const { journal } = this.#parts;
    const { run } = this;
    if (this.isOver) return;
    if (report.type === 'label') return setLabel(journal, run, report);
    this.#isIdle = report.type === 'idle' && report.seen === this.#orderCount;
    if (report.type === 'idle') return void (run.isInterrupted && journal.changed.add(run));
    if (report.type === 'withdraw') return this.#onWithdraw(report.key);
    if (report.type === 'open') {
      this.#onOpen(report);
      return this.#endWaitFor(report.key);
    }
    if (report.type === 'end') return this.#onEnd(report);
    const { step } = this.tries.get(report.key) ?? {};
    if (step === undefined) return report.type === 'piece' ? undefined : this.#onDiscardedEnded(report.key);
    if (report.type === 'piece') return addPiece(journal, run, step, report.text);
    this.tries.delete(step.key);
    if (run.isInterrupted)
      return closeInterrupted(journal, run, step, report.type === 'done' ? report.value : undefined);
    if (report.type === 'done') return closeOperation(journal, run, step, { value: report.value });
    const { error, again } = report;
    if (again === undefined) return closeOperation(journal, run, step, { error });
    delayStep(journal, run, step, error, again);
    if (!endIfTooLarge(journal, run)) this.#request(step);
  }

  #onEnd({ error, value = '', cause, isUnhandled, handled }: Extract<ExecutorReport, { type: 'end' }>): void {
    const { journal } = this.#parts;
    const { run } = this;
    const why = cause && { cause, ...(isUnhandled && { isUnhandled }), ...(handled && { handled }) };
    const end = error ? { error, ...why } : { value };
    this.#hasEndedEarly = run.isInterrupted && run.open().some(({ child }) => child !== undefined);
    if (this.#hasEndedEarly) journal.write(run, { t: 'suspended' });
    else if (run.cancellation !== undefined) endCancelled(journal, run, end);
    else endRun(journal, run, { status: error ? 'failed' : 'succeeded', ...end });
  }

  #onWithdraw(key: string): void {
    const wait = this.run.operations.get(key);
    if (wait?.kind === 'event' || wait?.kind === 'sleep')
      closeOperation(this.#parts.journal, this.run, wait, { value: '', isWithdrawn: true });
  }

  #onDiscardedEnded(key: string): void {
    const step = this.run.operations.get(key);
    if (step === undefined || !this.#discarded.has(step)) return;
    this.#request(step);
    this.#parts.journal.changed.add(this.run);
  }

  #onOpen({ key, operation: spec }: Extract<ExecutorReport, { type: 'open' }>): void {
    const { journal, callees } = this.#parts;
    const { run } = this;
    const isNew = !run.operations.has(key);
    if (isNew) openOperation(journal, run, key, spec, (call) => callees.choose(run, call));
    const step = run.operations.get(key);
    if (isNew && step !== undefined) interrupt(journal, run, step);
    if (step === undefined || !isStep(step) || step.closed !== undefined) return;
    if (isNew && step.isBegun) return this.#noteTry(step);
    this.#request(step);
    journal.changed.add(run);
  }

  /** Calls `done` once the run has the operation, or this execution is dropped. */
  whenOpened(key: string, done: () => void): void {
    const waiting = this.#awaitingOpen.get(key) ?? [];
    if (this.run.operations.has(key) || this.#awaitingOpen.size + waiting.length >= awaitingOpenMax) done();
    else this.#awaitingOpen.set(key, [...waiting, done]);
  }

  #endWaitFor(key: string): void {
    const waiting = this.#awaitingOpen.get(key) ?? [];
    // A callback may end the run, and `drop` must not call it again.
    this.#awaitingOpen.delete(key);
    for (const done of waiting) done();
  }

  drop(reason: string): void {
    this.#isDropped = true;
    for (const key of this.#awaitingOpen.keys()) this.#endWaitFor(key);
    if (this.#hasBegun) this.executor.send({ type: 'drop', execution: this.number, reason });
  }

  #request(step: Operation): void {
    this.#requested.add(step);
    this.#newlyRequested.push(step);
  }

  #noteTry(step: Operation): void {
    this.tries.set(step.key, { step, requests: new Set() });
  }

  #order(order: ExecutorOrder): void {
    this.#orderCount += 1;
    this.#isIdle = false;
    this.#sendWhenDurable(order);
  }

  #sendWhenDurable(order: ExecutorOrder): void {
    this.#parts.flushes.whenDurable(() => this.#isDropped || this.#send(order));
  }

  #send(order: ExecutorOrder): void {
    this.#hasBegun = true;
    this.executor.send(order);
  }
}
