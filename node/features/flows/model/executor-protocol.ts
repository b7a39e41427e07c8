import type { FlowSpec, RunSettings } from './manifest.ts';

/**
 * The messages between a node and an executor, one JSON object a line, on the executor's standard input and
 * output. What users' code prints goes to the error stream. `V` is the form of users' JSON: text on the way,
 * and a `Value` in the node.
 *
 * Both sides belong to the node's release, so the protocol may change with it. Deployed code has no part in it.
 */

export interface Failure {
  name: string;
  message: string;
  /** The `code` of the error, if it was a text or a whole number. */
  code?: string | number;
}

/** Something that a run asks for. The executor gives it a key, which has to be the same in each replay. */
export type OperationSpec<V> =
  | { kind: 'step' | 'stream'; name: string }
  /** `settings`: present if the flow is in the caller's own code; otherwise `name` is that of a deployed flow. */
  | { kind: 'call'; name: string; input: V; settings?: RunSettings }
  | { kind: 'approval'; name: string; details: V; timeoutMs?: number }
  /** `resumes`: the key of an earlier operation of the same wait, whose time limit this one takes over. */
  | { kind: 'event'; name: string; timeoutMs?: number; resumes?: string }
  /** Has `timeoutMs`, or `untilMs` since 1970. */
  | { kind: 'sleep'; name: string; timeoutMs?: number; untilMs?: number };

export type OperationKind = OperationSpec<string>['kind'];

/** An approval's value is `{ approved, by, comment }`, with `by: null` after its timeout. */
export type Outcome<V> = { value: V; error?: undefined } | { error: Failure; value?: undefined };

/** What an operator's retry needs to know of a function that has thrown the failure of an operation. */
export interface EndCause {
  /** The key of that operation. */
  cause?: string;
  /** The function has asked for no operation since that failure came. Earlier nodes and executors have no `handled`. */
  isUnhandled?: true;
  /**
   * The keys of the failures that the function received before that one. Present only if it has asked for no operation
   * since it received that one, which is later than the failure came if the operation is awaited late.
   */
  handled?: string[];
}

/** What an outcome means, if it is more than the value or the error of its operation. */
export interface Delivery {
  /** The value is an event, which goes to another wait of its name if this one has lost a race. */
  isShared?: true;
  /** The answer to `withdraw`. There is no value. */
  isWithdrawn?: true;
  /** The operation throws `Cancelled`. `value` is what a step or a call has returned nonetheless, or empty. */
  cancelled?: { reason: string; pieces: string[] };
}

/** `execution` numbers one call of a run's function. */
export type ToExecutor<V> =
  /** Comes first. The executor sets the variables, and then loads the code in `file`. */
  | { type: 'load'; protocol: 1; file: string; variables: Record<string, string> }
  | {
      type: 'begin';
      execution: number;
      run: string;
      flow: string;
      input: V;
      startedMs: number;
      /** With an operation's key behind it, this is the idempotency key of a step. */
      keyPrefix: string;
      /** The run is being cancelled for this reason, as if `interrupt` followed. */
      cancelReason?: string;
      /** The operations that earlier executions have opened. The outcomes that they have follow, in their order. */
      operations: { key: string; kind: OperationKind; name: string; isClosed: boolean }[];
    }
  /** The operation is over, durably. The executor lets the function continue until it waits, and then takes the next. */
  | ({ type: 'outcome'; execution: number; key: string } & Outcome<V> & Delivery)
  /**
   * The run is being cancelled. Until an outcome with `cancelled` arrives, streams are aborted, each attempt of a step has its
   * signal aborted and five seconds to end, and `idle` does not wait for the outcomes of steps.
   */
  | { type: 'interrupt'; execution: number; reason: string }
  /**
   * The step may begin its attempt with this number. `failures`: the attempts so far that count against its retries.
   * `earlierTries`: the attempts before an operator's retry, which count against no limit.
   */
  | { type: 'go'; execution: number; key: string; try: number; failures: number; earlierTries?: number }
  /** The execution is over: the executor aborts its steps with the reason, and never lets the function continue. */
  | { type: 'drop'; execution: number; reason: string }
  /** An executor that does not answer is ended. It also has to end when its input does. */
  | { type: 'ping' };

export type FromExecutor<V> =
  /** The main flow comes first. */
  | { type: 'loaded'; flows: FlowSpec[] }
  | { type: 'unloadable'; reason: string }
  | { type: 'pong' }
  /**
   * The process holds so many dropped functions that further executions should get a new one. `stuck`: the executions that
   * may be waiting for a lock which one of those functions holds.
   */
  | { type: 'worn'; stuck: number[] }
  /**
   * Sent for each new operation, and for each step that `begin` listed as not closed. A new step
   * begins its first attempt at once; every other attempt waits for `go`.
   */
  | { type: 'open'; execution: number; key: string; operation: OperationSpec<V> }
  /** The function no longer waits for this event or timer. An `outcome` follows, which may still be an ordinary one. */
  | { type: 'withdraw'; execution: number; key: string }
  /** `number` counts the function's calls of `run.label`, which a replay repeats. A call inside a step has none. */
  | { type: 'label'; execution: number; name: string; value: string; number?: number }
  | { type: 'piece'; execution: number; key: string; text: string }
  /** A step has its result. The function continues only after the `outcome`. */
  | { type: 'done'; execution: number; key: string; value: V }
  /** An attempt has failed. With `again`, a `go` follows after that time; otherwise an `outcome`. */
  | { type: 'threw'; execution: number; key: string; error: Failure; again?: { afterMs: number; counts: boolean } }
  /** No step works, and the function waits for its operations. `seen`: the number of `outcome`, `go` and `interrupt` so far. */
  | { type: 'idle'; execution: number; seen: number }
  /** The function has ended. */
  | ({ type: 'end'; execution: number } & EndCause & Outcome<V>);

/**
 * An executor adds this header to the requests that a step sends to the model gateway. Its value is
 * `<execution>/<key>/<try>`. A step's own key is the agent's key, a dot, and the same value.
 */
export type StepHeader = 'x-conclave-step';
