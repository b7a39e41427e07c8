/** Milliseconds, or a text such as `'500 ms'`, `'90s'`, `'1 hour 30 min'` or `'3 days'`. */
export type Duration = number | string;

type Primitive = string | number | boolean | null | undefined;
type Json = Primitive | readonly Json[] | { readonly [field: string]: Json };
type Refused = ArrayBufferView | ArrayBuffer | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp;

/**
 * The type in which a value arrives. An object with `toJSON` arrives as what that method returns, so a `Date` as a
 * text. What JSON cannot hold is refused with an error, and has the type `never`.
 */
export type AsJson<T> = unknown extends T
  ? T
  : T extends Json | void
    ? T
    : T extends Refused | bigint | symbol | ((...given: never) => unknown)
      ? never
      : T extends { toJSON(): infer Written }
        ? AsJson<Written>
        : { [Field in keyof T]: AsJson<T[Field]> };

/** The input of a flow, unless it would arrive in another type than the flow declares, as a `Date` would. */
export type AsInput<T> = T & NoInfer<AsJson<T>>;

export interface StepContext {
  /** Aborted when the attempt is over for any reason but its own end; the `reason` says which. Pass it to `fetch`. */
  readonly signal: AbortSignal;
  /** The same in each attempt of this step, on any node, and different for every other step: an idempotency key. */
  readonly key: string;
  /** The number of this attempt, from 1. */
  readonly try: number;
  /** The address of the model gateway. */
  readonly baseURL: string;
  /**
   * This attempt's own key for the gateway. A request with it counts for this step wherever it is sent from: a child
   * process, a worker, or a queue that runs share.
   */
  readonly apiKey: string;
}

export interface StepOptions {
  /** The time of one attempt; an hour by default. */
  timeout?: Duration;
  /**
   * How often the step is retried after it has thrown; 3 by default. An error with the `status` 429, 503 or 529 is
   * waited out, and counts only from the hundredth attempt on. An error is final if it has another `status` from 400 to
   * 499 except 408, the `code` `insufficient_quota`, or `retry: false`.
   */
  retries?: number;
}

const cancelledMark = Symbol.for('conclave.cancelled');

/**
 * What the open operations of a cancelled run throw, once. The operations that the function asks for afterwards work as
 * usual, so `catch` and `finally` can clean up with steps.
 *
 * Called runs end first. A running step has its `signal` aborted and gets five seconds, so do not pass the signal on in a
 * step that has to finish. The run ends as `cancelled`, with a `result` if the function returns one. It ends as `failed`
 * if the function throws the failure of a cleanup step, or takes more than ten minutes (`CleanupTimeout`).
 *
 * Retrying a cancelled run takes the cancellation back, unless the cleanup has asked for an operation. A run that fails
 * does not clean up in its other branches and called runs, because a retry resumes them.
 */
export class Cancelled extends Error {
  override readonly name = 'Cancelled';
  /** Of a stream: the pieces that its readers have got. */
  readonly pieces: readonly string[];
  /** What a step or a call has returned although the run was cancelled while it worked. */
  readonly result: unknown;

  constructor(message: string, { pieces = [], result }: { pieces?: readonly string[]; result?: unknown } = {}) {
    super(message);
    this.pieces = pieces;
    this.result = result;
    Object.defineProperty(this, cancelledMark, { value: true });
  }

  /** The executor and the deployed code each have a copy of this class. */
  static override [Symbol.hasInstance](value: unknown): value is Cancelled {
    return cancelledMark in Object(value);
  }
}

export interface Approval {
  approved: boolean;
  /** The name of the token that answered; null after the timeout. */
  by: string | null;
  comment?: string;
}

/**
 * What a flow's function does that has to last. After a crash the function is called again and finds its operations
 * kept, so everything else in it has to give the same result each time: clocks, random numbers and I/O belong into
 * steps. Values are JSON. An operation that fails throws an `Error` with the `name`, `message` and `code` of the
 * original one.
 *
 * The run also waits for steps, streams, calls and approvals that the function has not awaited, and their uncaught failure
 * fails the run. It does not wait for sleeps, events or the losers of races; a called run that has lost is cancelled.
 *
 * Retrying a failed run repeats the failed step, unless the function caught the error and then asked for further
 * operations, or threw another error without the original as its `cause`. An error counts as caught as soon as any code
 * waits for it, including a helper, a `then` or a `Promise.all`. So to await a step late, keep the step's own promise.
 * Open approvals and events resume with the time that their `timeout` had left; a sleep keeps its end.
 */
export interface Run {
  readonly id: string;
  /** When the run was started. It is the same in each replay. */
  readonly startedAt: Date;
  /** Does the work at least once. When its result is durable, the function goes on, and the work is never done again. */
  step<T>(name: string, work: (context: StepContext) => T | PromiseLike<T>, options?: StepOptions): Promise<AsJson<T>>;
  /** A step whose pieces reach the readers of the run as they come. Resolves with the whole text. */
  stream(
    name: string,
    work: (context: StepContext) => AsyncIterable<string> | PromiseLike<AsyncIterable<string>>,
    options?: StepOptions,
  ): Promise<string>;
  /**
   * Runs another flow once, on the agent with the least work. A name means a flow that is deployed as another type. The
   * streams and costs of the called run count as the caller's. Throws `RunLost` if the called run's agent is deleted.
   */
  call<Input, Output>(flow: Flow<Input, Output>, input: AsInput<Input>): Promise<AsJson<Output>>;
  call<Output = unknown>(flow: string, input?: unknown): Promise<AsJson<Output>>;
  /**
   * Asks a person. All fields of `details` but `timeout` are shown with the question. The first answer counts, and is in
   * the audit trail.
   */
  approval(question: string, details?: { timeout?: Duration; [shown: string]: unknown }): Promise<Approval>;
  /**
   * Waits for an event that a client sends to the run, or takes one that came earlier. The timeout throws. A wait that
   * has lost a race takes no event unless it is awaited again.
   */
  event<T = unknown>(name: string, options?: { timeout?: Duration }): Promise<AsJson<T>>;
  sleep(time: Duration | Date): Promise<void>;
  /**
   * Sets a label, by which `conclave runs --label name=value` finds the run. It is no operation, and works inside steps
   * too. A name has up to 64 letters, digits and `. _ : / -`, a value up to 256 characters, and a run up to 32 labels.
   */
  label(name: string, value: string | number): void;
}

export interface FlowOptions<Input = unknown> {
  description?: string;
  /** Most runs of this flow that work at one agent at a time; 100 by default. Runs that only wait do not count. */
  parallel?: number;
  /**
   * What the run and all that it calls may spend on models. It holds call by call. At the limit the run fails
   * or, with `onLimit: 'ask'`, asks a person for as much again.
   */
  budget?: { tokens?: number; usd?: number; onLimit?: 'fail' | 'ask' };
  /**
   * Starts a run at these times. Of those that pass while the cluster is down, the latest fires; with `skip`, only if it is
   * at most a minute late.
   *
   * `cron` has the fields minute, hour, day of the month, month and day of the week; a sixth field in front is the second.
   * Names (`MON`), lists, ranges, steps, `L`, `MON#1` and `@daily` work. `timeZone` is an IANA name, UTC by default.
   *
   * When clocks change, a fixed time such as `30 2 * * *` fires once: after a missing hour, or in the first of a double
   * hour. An expression whose second, minute or hour begins with `*` follows the elapsed time.
   */
  schedule?: { cron: string; timeZone?: string; input?: Input; missed?: 'once' | 'skip' };
  /**
   * How long a run stays after its end, with the runs that it called: at least a minute, and 30 days by default. Until
   * then its id starts no second run.
   */
  keep?: Duration;
  /** Gives the flow an A2A card. */
  a2a?: boolean;
}

export interface Flow<Input = unknown, Output = unknown> {
  readonly name: string;
  readonly options: FlowOptions<Input>;
  body(run: Run, input: Input): Output | PromiseLike<Output>;
}

/**
 * Defines a flow. The default export of a folder's module is its main flow; the others are deployed with it, whether
 * they are exported or not.
 */
export function flow<Input, Output>(
  name: string,
  body: (run: Run, input: Input) => Output | PromiseLike<Output>,
  options: FlowOptions<NoInfer<Input>> = {},
): Flow<Input, Output> {
  if (typeof name !== 'string' || typeof body !== 'function') throw new TypeError('flow() takes a name and a function');
  const defined = { name, body, options };
  // The executor makes this list before it loads the code. It cannot import this module: the code has its own copy.
  (globalThis as { [key: symbol]: unknown[] | undefined })[Symbol.for('conclave.flows')]?.push(defined);
  return defined;
}
