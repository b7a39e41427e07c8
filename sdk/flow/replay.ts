import type {
  EndCause,
  Failure,
  OperationKind,
  OperationSpec,
  Outcome,
  ToExecutor,
} from '../../node/features/flows/model/executor-protocol.ts';
import { type EventWait, EventWaits } from './event-waits.ts';
import { failureOf } from './failures.ts';
import { Cancelled } from './flow.ts';
import { fromJson, jsonOf } from './json.ts';
import { holdsRun, isWork } from './open-work.ts';
import { ReceivedFailures } from './received-failures.ts';
import { type Step, StepTry, type TryCounts } from './step-try.ts';
import type { Surroundings } from './surroundings.ts';
import { Demand, type Racer, watch, watchRaces } from './watched-promise.ts';

type OrderOf<T> = Extract<ToExecutor<string>, { type: T }>;
type End = Outcome<string> & EndCause;
export type StepWork = Pick<Step, 'work' | 'timeoutMs' | 'retries'>;

/** What the function has asked for. */
interface Pending extends EventWait {
  kind: OperationKind;
  reject(error: Error): void;
  step: Step | undefined;
}

/** The function has this long to ask for the operation whose outcome is next. It may await something of its own. */
const patienceMs = 10_000;
/** The errors within a thrown one that are searched: enough for a wrapped failure of each operation of a run. */
const causesMax = 30_000;

/** Calls no getter, since one may throw. */
function errorsIn(error: unknown): unknown[] {
  const own = (name: string): unknown => Object.getOwnPropertyDescriptor(Object(error), name)?.value;
  return [own('cause'), error instanceof AggregateError ? own('errors') : []].flat();
}

const nameOf = ({ kind, name }: { kind: string; name: string }): string =>
  name === '' ? `a ${kind}` : `the ${kind} "${name}"`;

const abortError = (reason: string): Error => Object.assign(new Error(reason), { name: 'AbortError' });

/**
 * One call of a run's function. Operations get their keys in the order in which the function asks for them. That order
 * depends on the order of the outcomes, so they are passed on as the journal has them, each after the function has
 * done all that follows from the one before. A first execution is a replay of an empty journal.
 */
export class Replay implements Racer {
  readonly begin: OrderOf<'begin'>;
  readonly #there: Surroundings;
  readonly #known: Map<string, OrderOf<'begin'>['operations'][number]>;
  /** By the keys of the operations that have no outcome yet. */
  readonly #pending = new Map<string, Pending>();
  readonly #tries = new Map<string, StepTry>();
  /** The steps that have reported their end and wait for their outcome. */
  readonly #reported = new Set<string>();
  /** The errors that operations have thrown, with their keys. */
  readonly #causes = new WeakMap<object, string>();
  readonly #failures = new ReceivedFailures(() => this.#opened + this.#resumed);
  readonly #waits = new EventWaits<Pending>({
    opened: () => this.#opened + this.#resumed,
    resume: (wait, key, resumes) => this.#resume(wait, key, resumes),
  });
  /** The pending waits for events that the node may still give one to. */
  readonly #listening = new Set<string>();
  /** The promises of the function's own code that are in races and not settled. */
  readonly #helpers = new Set<Demand>();
  /** The failures that no code has received, by the rejected promise or its `Demand`. */
  readonly #unhandled = new Map<object, unknown>();
  readonly #outcomes: OrderOf<'outcome'>[] = [];
  #taken = 0;
  #opened = 0;
  #resumed = 0;
  #labelled = 0;
  #seen = 0;
  /** The reason of the cancellation, until the first outcome that throws it arrives. */
  #interruption: string | undefined;
  /** Set when the function first gets `Cancelled`: the operations that have yet to throw it. */
  #cancelled: Set<string> | undefined;
  /** How the function has ended, while the run waits for its open work. */
  #ending: { end: End; how: string } | undefined;
  #stuckRounds = 0;
  #isTurnPlanned = false;
  #isOver = false;
  #cancelPatience: (() => void) | undefined;

  constructor(begin: OrderOf<'begin'>, there: Surroundings) {
    this.begin = begin;
    this.#there = there;
    this.#interruption = begin.cancelReason;
    watchRaces(there.racers);
    this.#known = new Map(begin.operations.map((operation) => [operation.key, operation]));
  }

  call(body: (input: unknown) => unknown): void {
    const ended = async (): Promise<string> => jsonOf(await body(fromJson(this.begin.input)), 'The result of the run');
    this.#there.racers.run(this, ended).then(
      (value) => this.#onEnded({ value }, 'returned'),
      (thrown) => this.#onThrown(thrown),
    );
    this.#planTurn();
  }

  /** True if the journal has this as the next operation, so the node needs none of its values again. */
  isRecorded(kind: string, name: string): boolean {
    const known = this.#known.get(String(this.#opened + 1));
    return known?.kind === kind && known.name === name;
  }

  /** Opens the next operation, or finds it in the journal. */
  ask(operation: OperationSpec<string>, work?: StepWork): Promise<unknown> {
    if (this.#there.currentStep() !== undefined) {
      const message = `The run asks for ${nameOf(operation)} inside a step, which a replay skips. Move it out of the step.`;
      throw Object.assign(new TypeError(message), { retry: false });
    }
    const key = String(++this.#opened);
    const known = this.#known.get(key);
    if (known !== undefined && (known.kind !== operation.kind || known.name !== operation.name)) {
      this.#onMismatch(key, `asked for ${nameOf(operation)}`);
    }
    if (this.#isOver) return new Promise(() => {});
    const { execution, keyPrefix } = this.begin;
    const { kind, name } = operation;
    const step = work && { ...work, execution, key, kind: kind as Step['kind'], name, idempotencyKey: keyPrefix + key };
    const { promise, resolve, reject } = Promise.withResolvers();
    // The function may await this later than it fails.
    promise.catch(() => {});
    const pending: Pending = { key, kind, name, step, resolve, reject, demand: watch(promise) };
    pending.demand.onUsed = () => this.#onUsed(pending);
    this.#pending.set(key, pending);
    if (kind === 'event') this.#waits.add(pending);
    if (kind === 'event' && !known?.isClosed) this.#listening.add(key);
    if (known === undefined || (step !== undefined && !known.isClosed))
      this.#there.send({ type: 'open', execution, key, operation });
    if (step !== undefined && known === undefined) this.#try(step, { tries: 1, failures: 0, earlierTries: 0 });
    this.#planTurn();
    return promise;
  }

  label(name: string, value: string): void {
    const number = this.#there.currentStep() === undefined && { number: ++this.#labelled };
    if (!this.#isOver) this.#there.send({ type: 'label', execution: this.begin.execution, name, value, ...number });
  }

  #resume(wait: Pending, key: string, resumes: string): void {
    const known = this.#known.get(key);
    this.#resumed += 1;
    this.#pending.set(key, wait);
    if (!known?.isClosed) this.#listening.add(key);
    const operation = { kind: 'event', name: wait.name, resumes } as const;
    if (known === undefined) this.#there.send({ type: 'open', execution: this.begin.execution, key, operation });
  }

  #onUsed(pending: Pending): void {
    this.#failures.onAwaited(pending.key);
    this.#unhandled.delete(pending.demand);
    if (pending.kind !== 'event') return;
    this.#waits.onUsed(pending);
    this.#planTurn();
  }

  onHelper(demand: Demand): boolean {
    if (this.#there.currentStep() !== undefined) return false;
    this.#helpers.add(demand);
    return true;
  }

  onHelperSettled(demand: Demand, hasValue: boolean): void {
    this.#helpers.delete(demand);
    if (hasValue && demand.isLost) this.#waits.onLoserReturned(demand);
  }

  /** Returns false if the reason is not that of one of this run's operations. */
  onUnhandled(promise: object, reason: unknown): boolean {
    const isOwn = this.#causeOf(reason) !== undefined;
    if (isOwn) this.#unhandled.set(promise, reason);
    return isOwn || reason instanceof Cancelled;
  }

  onHandled(promise: object): void {
    this.#unhandled.delete(promise);
  }

  onOutcome(outcome: OrderOf<'outcome'>): void {
    this.#seen += 1;
    if (outcome.cancelled !== undefined) this.#interruption = undefined;
    this.#outcomes.push(outcome);
    if (!this.#isTurnPlanned) this.#turn();
  }

  onInterrupt(reason: string): void {
    this.#seen += 1;
    this.#interruption = reason;
    for (const [key, working] of this.#tries) {
      if (this.#pending.get(key)?.kind === 'step') working.interrupt(abortError(reason));
      else if (this.#tries.delete(key)) working.abort(abortError(reason));
    }
    this.#planTurn();
  }

  onGo({ key, try: tries, failures, earlierTries = 0 }: OrderOf<'go'>): void {
    this.#seen += 1;
    const { step } = this.#pending.get(key) ?? {};
    if (step !== undefined && !this.#isOver) this.#try(step, { tries, failures, earlierTries });
  }

  /** True if the function waits for an operation. Once it is dropped, it never releases a lock that it holds. */
  get isWaiting(): boolean {
    return this.#pending.size > 0;
  }

  /** Returns how many calls in a row have found that the function waits for something other than its operations. */
  countStuckRound(): number {
    const isStuck = !this.#isOver && (!this.isWaiting || this.#cancelPatience !== undefined);
    return (this.#stuckRounds = isStuck ? this.#stuckRounds + 1 : 0);
  }

  drop(reason: string): void {
    this.#isOver = true;
    this.#cancelPatience?.();
    for (const working of this.#tries.values()) working.abort(abortError(reason));
  }

  #try(step: Step, counts: TryCounts): void {
    if (this.#interruption !== undefined && step.kind === 'stream') return;
    const working = new StepTry(step, counts, this.#there, (isRetried) => {
      this.#tries.delete(step.key);
      if (isRetried || this.#interruption !== undefined) this.#planTurn();
      else this.#reported.add(step.key);
    });
    this.#tries.set(step.key, working);
    if (this.#interruption !== undefined) working.interrupt(abortError(this.#interruption));
    working.begin();
  }

  #planTurn(): void {
    if (this.#isTurnPlanned) return;
    this.#isTurnPlanned = true;
    this.#there.soon(() => {
      this.#isTurnPlanned = false;
      this.#turn();
    });
  }

  /** The function waits. It gets an event or the next outcome, or the node learns that there is nothing to do. */
  #turn(): void {
    if (this.#isOver) return;
    if (this.#ending !== undefined && !this.#hasOpenWork()) return this.#finish(this.#ending.end, this.#ending.how);
    this.#there.racers.run(this, () => (this.#waits.turn() ? this.#planTurn() : this.#takeOutcome()));
  }

  #takeOutcome(): void {
    const outcome = this.#outcomes[this.#taken];
    if (outcome === undefined) {
      this.#outcomes.length = this.#taken = 0;
      return this.#rest();
    }
    const { key } = outcome;
    const pending = this.#pending.get(key);
    if (pending === undefined) {
      this.#cancelPatience ??= this.#there.later(patienceMs, () => this.#onMismatch(key, this.#waitsFor()));
      return;
    }
    this.#cancelPatience?.();
    this.#cancelPatience = undefined;
    this.#taken += 1;
    this.#stuckRounds = 0;
    if (outcome.cancelled !== undefined) this.#cancelled ??= new Set(this.#pending.keys());
    for (const keys of [this.#pending, this.#reported, this.#listening, this.#cancelled]) keys?.delete(key);
    this.#settle(pending, outcome);
    this.#planTurn();
  }

  #settle(pending: Pending, { key, error, value = '', isShared, isWithdrawn, cancelled }: OrderOf<'outcome'>): void {
    if (isShared || isWithdrawn) return this.#waits.onClosed(pending, isShared && value);
    if (pending.kind === 'event' && !this.#waits.remove(pending)) return;
    if (cancelled !== undefined)
      return pending.reject(new Cancelled(cancelled.reason, { pieces: cancelled.pieces, result: fromJson(value) }));
    if (error === undefined) return pending.resolve(fromJson(value));
    // A wait that is resumed is awaited, under a key that it did not have then.
    if (key !== pending.key) this.#failures.onAwaited(key);
    const thrown = this.#errorOf(key, error);
    if (isWork(pending.kind) && pending.demand.isUnused) this.#unhandled.set(pending.demand, thrown);
    pending.reject(thrown);
  }

  #rest(): void {
    const { execution } = this.begin;
    if (this.#tries.size > 0 || this.#pending.size === 0) return;
    if (this.#interruption === undefined) {
      if (this.#reported.size > 0) return;
      for (const key of this.#listening) {
        if (this.#waits.needsEvent(this.#pending.get(key) as Pending)) continue;
        this.#listening.delete(key);
        this.#there.send({ type: 'withdraw', execution, key });
      }
      // The losers of races would swallow the cancellation.
    } else if (this.#pending.values().every(({ demand }) => demand.isLost)) return;
    this.#there.send({ type: 'idle', execution, seen: this.#seen });
  }

  #hasOpenWork(): boolean {
    if (this.#cancelled?.size) return true;
    const hasLostHelper = this.#helpers.values().some(({ isLost }) => isLost);
    const ending = { isCancelled: this.#cancelled !== undefined, hasLostHelper };
    return this.#pending.values().some(({ kind, demand }) => holdsRun(kind, demand, ending));
  }

  #waitsFor(): string {
    const [key = ''] = this.#pending.keys();
    const known = this.#known.get(key);
    return `waited for ${known === undefined ? 'something else' : nameOf(known)}`;
  }

  #errorOf(key: string, { message, ...fields }: Failure): Error {
    const error = Object.assign(new Error(message), fields);
    this.#causes.set(error, key);
    this.#failures.onFailed(key);
    return error;
  }

  /** The function may throw an error of its own, with that of an operation as its `cause`, or that of `Promise.any`. */
  #causeOf(thrown: unknown): string | undefined {
    const keys = new Set<string>();
    const errors = new Set([thrown]);
    for (const error of errors) {
      const key = this.#causes.get(Object(error));
      if (key !== undefined) keys.add(key);
      else if (errors.size < causesMax) for (const inner of errorsIn(error)) errors.add(inner);
    }
    return this.#failures.causeAmong(keys);
  }

  #onThrown(thrown: unknown): void {
    const end = this.#endOf(thrown);
    if (end.cause === undefined && !this.#isOver && !(thrown instanceof Cancelled))
      this.#there.onThrown(`the run ${this.begin.run} threw`, thrown);
    const how = `threw "${end.error.message}"`;
    // A retry lets the open operations of a failed run go on. Those of a cancelled run may be its clean-up.
    if (this.#cancelled === undefined) this.#finish(end, how);
    else this.#onEnded(end, how);
  }

  #endOf(thrown: unknown): { error: Failure } & EndCause {
    const cause = this.#causeOf(thrown);
    return { error: failureOf(thrown), ...(cause !== undefined && this.#failures.about(cause)) };
  }

  #onEnded(end: End, how: string): void {
    this.#ending = { end, how };
    this.#planTurn();
  }

  #finish(end: End, how: string): void {
    const next = String(this.#opened + 1);
    if (this.#known.has(next)) return this.#onMismatch(next, how);
    const [unhandled] = this.#unhandled.values();
    if (end.error !== undefined || unhandled === undefined) return this.#end(end);
    const cause = this.#causeOf(unhandled) as string;
    this.#failures.onAwaited(cause);
    const { error, ...why } = this.#endOf(unhandled);
    this.#end({ error: { ...error, message: `${error.message} (The function did not await this failure.)` }, ...why });
  }

  #onMismatch(key: string, instead: string): void {
    const known = this.#known.get(key);
    const message =
      `The function took another way than its journal: operation ${key} was ${known ? nameOf(known) : 'another one'}, ` +
      `and now the function ${instead}. Move clocks, random numbers, I/O and limiters that runs share into steps, and start a new run.`;
    this.#end({ error: { name: 'ReplayMismatch', message } });
  }

  #end(end: End): void {
    if (this.#isOver) return;
    this.drop('The run has ended.');
    this.#there.send({ type: 'end', execution: this.begin.execution, ...end });
  }
}
