import { windDown } from '../../../agents/model/node-code.ts';
import { addUsage, pause, release } from '../journal/budget.ts';
import type { Journal } from '../journal/journal.ts';
import { endIfTooLarge, keepAnswer, reviewBudget } from '../journal/lifecycle.ts';
import type { Operation, Reservation, Run } from '../journal/run.ts';
import { withContents } from '../journal/run-values.ts';
import { type CallDemand, type Demand, type ModelCall, usualOutputMax, type Verdict } from '../model/model-call.ts';
import { type Attempt, keyPrefixOf } from './execution.ts';
import type { Executions } from './executions.ts';
import type { Flushes } from './flushes.ts';
import type { Guard } from './guard.ts';
import type { FlowPorts } from './ports.ts';

/** Asks the budgets for a call. Returns the release, which also withdraws a request that is not decided. */
type Reserve = (done: (verdict: Verdict) => void) => () => void;

interface Call {
  reserve: Reserve;
  done(verdict: Verdict): void;
  /** The reservation that the call has, or waits for. */
  asked?: { release(): void } | undefined;
}

/** Knows which model calls of an agent are at their providers, and holds new ones back while the agent winds down. */
class OpenCalls {
  readonly #ports: Pick<FlowPorts, 'later'>;
  readonly #unsent = new Set<Call>();
  readonly #sent = new Set<Call>();
  /** Set during a wind-down. */
  #cancelLease: (() => void) | undefined;
  #onQuiet: (() => void) | undefined;
  #isStopped = false;

  constructor(ports: Pick<FlowPorts, 'later'>) {
    this.#ports = ports;
  }

  /** See `ModelCall.admit`. */
  admit(reserve: Reserve, done: Call['done']): () => void {
    const call: Call = { reserve, done };
    if (this.#isStopped) done({ refusal: 'stopped' });
    else {
      this.#unsent.add(call);
      this.#ask(call);
    }
    return () => {
      this.#unsent.delete(call);
      this.#sent.delete(call);
      this.#release(call);
      this.#tellIfQuiet();
    };
  }

  /** Sends no call for the time of a lease, and calls `onQuiet` once none is open. A further call replaces both. */
  windDown(onQuiet: () => void): void {
    this.#cancelLease?.();
    this.#cancelLease = this.#ports.later(windDown.leaseMs, () => {
      this.#cancelLease = this.#onQuiet = undefined;
      for (const call of this.#unsent) this.#ask(call);
    });
    this.#onQuiet = onQuiet;
    // The next host would count a granted reservation as a lost call. A release may grant the next in line.
    for (const call of [...this.#unsent].reverse()) this.#release(call);
    this.#tellIfQuiet();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelLease?.();
    this.#onQuiet = undefined;
    const unsent = [...this.#unsent];
    this.#unsent.clear();
    for (const { done } of unsent) done({ refusal: 'stopped' });
  }

  #ask(call: Call): void {
    if (this.#cancelLease !== undefined) return;
    const asked = { release(): void {} };
    call.asked = asked;
    asked.release = call.reserve((verdict) => {
      if (call.asked !== asked || !this.#unsent.delete(call)) return;
      if (verdict.refusal === undefined) this.#sent.add(call);
      call.done(verdict);
    });
  }

  #release(call: Call): void {
    const { asked } = call;
    call.asked = undefined;
    asked?.release();
  }

  #tellIfQuiet(): void {
    if (this.#sent.size > 0) return;
    const onQuiet = this.#onQuiet;
    this.#onQuiet = undefined;
    onQuiet?.();
  }
}

interface ModelCallsInit {
  journal: Journal;
  flushes: Flushes;
  executions: Executions;
  ports: FlowPorts;
  guard: Guard;
  /** Whether steps have taken all records. */
  isStored(): boolean;
  /** The journal has new records. */
  settle(): void;
}

/** After an upgrade or a restart on this node, the next attempt of a step takes over the calls of models that are in flight. */
const takeOverWithinMs = 10_000;
/** A step whose answer was cut reserves all that is left. */
const afterCutOutputMax = 2 ** 31 - 1;

/** The calls that the steps of one flow agent make through the model gateway: their checkpointed answers and reservations. */
export class ModelCalls {
  readonly #init: ModelCallsInit;
  readonly #open: OpenCalls;
  /** The callbacks of the answers that wait to be durable. */
  readonly #keeping = new Set<(isKept: boolean) => void>();
  /** The callbacks of the calls that wait for a grant, by run. */
  readonly #waiting = new Map<Run, Map<Reservation, (verdict: Verdict) => void>>();
  #isStopped = false;
  #wantedUntilMs = Number.POSITIVE_INFINITY;

  constructor(init: ModelCallsInit) {
    this.#init = init;
    this.#open = new OpenCalls(init.ports);
  }

  /** A step may ask the same twice, for two opinions. Each attempt gets the checkpointed answers to equal requests in their order. */
  begin(run: Run, { step, requests }: Attempt, hash: string): ModelCall {
    const { key } = step;
    const { journal, flushes, executions, ports } = this.#init;
    let occurrence = 0;
    while (requests.has(`${hash}.${occurrence}`)) occurrence += 1;
    const request = `${hash}.${occurrence}`;
    requests.add(request);
    const { failures, reopenings } = step;
    const { traceparent } = run.start;
    const place = { agent: run.agent, run: run.id, round: run.retries, key: step.key };
    return {
      run: run.id,
      flow: run.start.flow,
      key: `${keyPrefixOf(run)}${step.key}:${step.reopenings}:${request}`,
      kept: this.#init.guard(() => withContents(journal.rows, run.id, step.answers?.get(request))),
      traceparent: traceparent && (ports.tracer?.below({ ...place, traceparent }) ?? traceparent),
      isBudgeted: run.isBudgeted,
      admit: (demand, done) =>
        this.#open.admit((decide) => this.#reserve(run, key, demand && demandOf(demand, step, request), decide), done),
      cut: (demand, outputTokens, usage) =>
        void this.#change(run, (run) => {
          const step = run.operation(key);
          addUsage(journal, run, step.key, usage);
          journal.write(run, { t: 'cut', key: step.key, request, outputTokens });
          if (!isOpen(run, step)) return;
          pause(journal, run, this.#ask(run, step, demandOf(demand, step, request)));
          executions.discardAttempt(run, step.key);
        }),
      isWanted: () => {
        const present = this.#isStopped ? run : this.#present(run);
        if (present === undefined || ports.nowMs() >= this.#wantedUntilMs) return false;
        const step = present.operation(key);
        return isOpen(present, step) && step.failures === failures && step.reopenings === reopenings;
      },
      abandon: () => void requests.delete(request),
      charge: (usage) => void this.#change(run, (run) => addUsage(journal, run, key, usage)),
      keep: (answer, usage, done) => {
        const isWritten = this.#change(run, (run) => {
          // An answer that was too large is kept as the empty value, so each attempt pays for its own.
          if (!run.operation(key).answers?.get(request)) keepAnswer(journal, run, { key, request, answer, usage });
          this.#keeping.add(done);
          flushes.whenDurable(() => this.#keeping.delete(done) && done(true));
        });
        if (!isWritten) done(false);
      },
    };
  }

  /** Answers the calls of a run whose reservations were decided. */
  review(run: Run): void {
    const waiting = this.#waiting.get(run);
    for (const [reservation, done] of waiting ?? []) {
      const { key, state, isPaused, denial, demand } = reservation;
      if (state !== 'granted' && state !== 'released' && !isPaused) continue;
      waiting?.delete(reservation);
      if (state === 'granted') {
        // A host that sent the call before this is durable could die, and its successor would not count the call.
        this.#init.flushes.whenDurable(() => done({ outputMin: demand.outputMin, outputMax: demand.outputMax }));
        continue;
      }
      if (isPaused) this.#init.executions.discardAttempt(run, key);
      done({ refusal: denial ?? 'spent' });
    }
    if (waiting?.size === 0) this.#waiting.delete(run);
  }

  /** Sends no further call for a while, and calls `done` when the answers of all open ones are in the agent's state. */
  windDown(done: () => void): void {
    const { isStored, flushes } = this.#init;
    this.#open.windDown(() => (isStored() ? done() : flushes.whenDurable(done)));
  }

  stop(): void {
    this.#isStopped = true;
    this.#wantedUntilMs = this.#init.ports.nowMs() + takeOverWithinMs;
    for (const done of this.#keeping) done(false);
    this.#keeping.clear();
    this.#open.stop();
  }

  /** See `Reserve`. Without a demand there is no budget to ask. */
  #reserve(known: Run, key: string, demand: Demand | undefined, done: (verdict: Verdict) => void): () => void {
    const { journal } = this.#init;
    const run = demand && this.#present(known);
    if (demand === undefined || run === undefined || !isOpen(run, run.operation(key))) {
      done(demand === undefined ? {} : { refusal: 'stopped' });
      return () => {};
    }
    const letGo = journal.runs.hold(run);
    let reservation: Reservation | undefined;
    const isAsked = this.#change(run, () => {
      reservation = this.#ask(run, run.operation(key), demand);
      this.#waiting.set(run, (this.#waiting.get(run) ?? new Map()).set(reservation, done));
    });
    if (!isAsked) done({ refusal: 'stopped' });
    return () => {
      const held = reservation;
      // A paused reservation no longer belongs to its call: it keeps the step from its next attempt.
      if (held !== undefined && !held.isPaused && held.state !== 'released')
        this.#change(run, () => release(journal, run, held));
      letGo();
    };
  }

  #ask(run: Run, { key }: Operation, demand: Demand): Reservation {
    const id = String(run.reservationCount);
    this.#init.journal.write(run, { t: 'demanded', id, key, demand });
    return run.reservation(id);
  }

  /** A call may outlive its execution, and the run may have left memory since. Undefined if this instance no longer has it. */
  #present({ id, serial }: Run): Run | undefined {
    const { journal, guard } = this.#init;
    const run = guard(() => journal.runs.get(id));
    return run?.serial === serial ? run : undefined;
  }

  /** Writes records of the run, and draws the consequences. Returns false if this instance no longer has the run. */
  #change(known: Run, write: (run: Run) => void): boolean {
    const { journal, guard, settle } = this.#init;
    const run = this.#present(known);
    if (run === undefined) return false;
    guard(() => {
      write(run);
      reviewBudget(journal, run);
      endIfTooLarge(journal, run);
      settle();
    });
    return true;
  }
}

const isOpen = (run: Run, step: Operation): boolean =>
  run.end === undefined && !run.isInterrupted && step.closed === undefined;

/** A request that was cut is not sent again with a cap that has proved too low. */
function demandOf({ outputMin, outputMax, ...cost }: CallDemand, { cuts }: Operation, request: string): Demand {
  const most = outputMax ?? (cuts === undefined ? usualOutputMax : afterCutOutputMax);
  const least = Math.max(outputMin, (cuts?.get(request) ?? 0) + 1);
  return { ...cost, outputMin: Math.min(least, most), outputMax: most };
}
