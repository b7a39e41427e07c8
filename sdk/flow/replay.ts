import type {
  EndCause,
  Failure,
  OperationSpec,
  Outcome,
  ToExecutor,
} from '../../node/flows/model/executor-protocol.ts';
import { failureOf } from './failures.ts';
import { fromJson, jsonOf } from './json.ts';
import { ReceivedFailures, WatchedPromise } from './received-failures.ts';
import { type Step, StepTry, type TryCounts } from './step-try.ts';
import type { Surroundings } from './surroundings.ts';

type OrderOf<T> = Extract<ToExecutor<string>, { type: T }>;
type End = Outcome<string> & EndCause;
export type StepWork = Pick<Step, 'work' | 'timeoutMs' | 'retries'>;

interface Pending {
  resolve(value: unknown): void;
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

/**
 * One call of a run's function. Operations get their keys in the order in which the function asks for them. That order
 * depends on the order of the outcomes, so they are passed on as the journal has them, each after the function has
 * done all that follows from the one before. A first execution is a replay of an empty journal.
 */
export class Replay {
  readonly begin: OrderOf<'begin'>;
  readonly #there: Surroundings;
  readonly #known: Map<string, OrderOf<'begin'>['operations'][number]>;
  readonly #pending = new Map<string, Pending>();
  readonly #tries = new Map<string, StepTry>();
  /** The steps that have reported their end and wait for their outcome. */
  readonly #reported = new Set<string>();
  /** The errors that operations have thrown, with their keys. */
  readonly #causes = new WeakMap<object, string>();
  readonly #failures = new ReceivedFailures(() => this.#opened);
  readonly #outcomes: OrderOf<'outcome'>[] = [];
  #taken = 0;
  #opened = 0;
  #seen = 0;
  #isTurnPlanned = false;
  #isOver = false;
  #cancelPatience: (() => void) | undefined;

  constructor(begin: OrderOf<'begin'>, there: Surroundings) {
    this.begin = begin;
    this.#there = there;
    this.#known = new Map(begin.operations.map((operation) => [operation.key, operation]));
  }

  call(body: (input: unknown) => unknown): void {
    const ended = async (): Promise<string> => jsonOf(await body(fromJson(this.begin.input)), 'The result of the run');
    ended().then(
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
    const { execution, keyPrefix, isBudgeted } = this.begin;
    const { kind, name } = operation;
    const step = work && { ...work, execution, key, kind: kind as Step['kind'], name, idempotencyKey: keyPrefix + key };
    const promise = new WatchedPromise((resolve, reject) => this.#pending.set(key, { resolve, reject, step }));
    // The function may await this later than it fails.
    promise.catch(() => {});
    promise.onAwaited = () => this.#failures.onAwaited(key);
    if (known === undefined || (step !== undefined && !known.isClosed))
      this.#there.send({ type: 'open', execution, key, operation });
    if (step !== undefined && known === undefined && !isBudgeted)
      this.#try(step, { tries: 1, failures: 0, earlierTries: 0 });
    this.#planTurn();
    return promise;
  }

  onOutcome(outcome: OrderOf<'outcome'>): void {
    this.#seen += 1;
    this.#outcomes.push(outcome);
    if (!this.#isTurnPlanned) this.#turn();
  }

  onGo({ key, try: tries, failures, earlierTries = 0 }: OrderOf<'go'>): void {
    this.#seen += 1;
    const { step } = this.#pending.get(key) ?? {};
    if (step !== undefined && !this.#isOver) this.#try(step, { tries, failures, earlierTries });
  }

  drop(reason: string): void {
    this.#isOver = true;
    this.#cancelPatience?.();
    for (const working of this.#tries.values()) working.abort(Object.assign(new Error(reason), { name: 'AbortError' }));
  }

  #try(step: Step, counts: TryCounts): void {
    const working = new StepTry(step, counts, this.#there, (isRetried) => {
      this.#tries.delete(step.key);
      if (isRetried) this.#planTurn();
      else this.#reported.add(step.key);
    });
    this.#tries.set(step.key, working);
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

  /** The function waits. It gets the next outcome, or the node learns that there is nothing to do. */
  #turn(): void {
    if (this.#isOver) return;
    const outcome = this.#outcomes[this.#taken];
    if (outcome === undefined) {
      this.#outcomes.length = this.#taken = 0;
      const isIdle = this.#pending.size > 0 && this.#tries.size + this.#reported.size === 0;
      return isIdle ? this.#there.send({ type: 'idle', execution: this.begin.execution, seen: this.#seen }) : undefined;
    }
    const { key, error, value } = outcome;
    const pending = this.#pending.get(key);
    if (pending === undefined) {
      this.#cancelPatience ??= this.#there.later(patienceMs, () => this.#onMismatch(key, this.#waitsFor()));
      return;
    }
    this.#cancelPatience?.();
    this.#cancelPatience = undefined;
    this.#taken += 1;
    this.#pending.delete(key);
    this.#reported.delete(key);
    if (error === undefined) pending.resolve(fromJson(value));
    else pending.reject(this.#errorOf(key, error));
    this.#planTurn();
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
    const cause = this.#causeOf(thrown);
    if (cause === undefined && !this.#isOver) this.#there.onThrown(`the run ${this.begin.run} threw`, thrown);
    const error = failureOf(thrown);
    const why = cause !== undefined && this.#failures.about(cause);
    this.#onEnded({ error, ...why }, `threw "${error.message}"`);
  }

  #onEnded(end: End, how: string): void {
    const next = String(this.#opened + 1);
    if (this.#known.has(next)) this.#onMismatch(next, how);
    else this.#end(end);
  }

  #onMismatch(key: string, instead: string): void {
    const known = this.#known.get(key);
    const message =
      `The function took another way than its journal: operation ${key} was ${known ? nameOf(known) : 'another one'}, ` +
      `and now the function ${instead}. Move clocks, random numbers and I/O into steps, and start a new run.`;
    this.#end({ error: { name: 'ReplayMismatch', message } });
  }

  #end(end: End): void {
    if (this.#isOver) return;
    this.drop('The run has ended.');
    this.#there.send({ type: 'end', execution: this.begin.execution, ...end });
  }
}
