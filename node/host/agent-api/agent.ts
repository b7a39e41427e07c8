import type { StoreKey, StoreListOptions, StoreRange } from '../../agents/model/store-rows.ts';
import type { Sending, TimerSetting } from '../../agents/tasks/agent-outputs.ts';

/**
 * What an agent is told about itself. `epoch` is its fencing token: pass it on to external systems. The epoch may grow
 * between tasks, so read it from the context of each task.
 */
export interface AgentContext {
  agent: string;
  type: string;
  epoch: number;
}

/** Versions of a type are numbered from 1. */
export interface AgentVersions {
  from: number;
  to: number;
}

export type { StoreKey, StoreListOptions, StoreRange };

// biome-ignore lint/suspicious/noExplicitAny: as the result of `JSON.parse`
type Unchecked = any;

/**
 * The rows of an agent, on disk and in the order of their keys: numbers by value, then strings by code point. A key has
 * up to 1 KiB; a value is plain JSON or a `Uint8Array`, of up to 16 MiB.
 *
 * Writes are part of the task's step: the task reads them at once, they are replicated with its state, and they are gone
 * if it is refused. One task may write 50,000 times and 32 MiB. The store cannot be used after its task has ended, nor
 * by an autonomous agent.
 */
export interface Store {
  /** Resolves with `undefined` if there is no such row. `Value` is not checked. */
  get<Value = Unchecked>(key: StoreKey): Promise<Value | undefined>;
  /** Keeps the value as it is now. Throws for a key or a value that cannot be kept. */
  put(key: StoreKey, value: unknown): void;
  delete(key: StoreKey): void;
  /** Rejects if the rows have more than 64 MiB: read those in pages, with `limit` and `after`. */
  list<Value = Unchecked>(options?: StoreListOptions): Promise<{ key: StoreKey; value: Value }[]>;
  /** Counts as one write, however many rows the range has. */
  deleteRange(range: StoreRange): void;
}

export interface WithStore {
  readonly store: Store;
}

/** The context that `handle` gets with a task. */
export interface TaskContext extends AgentContext, WithStore {
  /**
   * Id of the task, the same for every retry on any node. External systems can recognize a repeated request by it. Ids
   * of messages and timers begin with `~` and have up to 256 characters, others up to 128.
   */
  readonly taskId: string;
  /**
   * The W3C header `traceparent` of this attempt, if the task is traced. Send it with requests to other services, or make
   * it the parent of your own spans. Messages and timers carry it on by themselves.
   */
  readonly traceparent?: string;
  /** The W3C header `tracestate`, if the trace came with one. */
  readonly tracestate?: string;
  /**
   * Aborted when the sender cancels the task, or when the task exceeds its time, its processor time or its buffers; the
   * `reason` says which. Pass the signal to `fetch`, or call `signal.throwIfAborted()` between the steps of a long task.
   * After a cancellation the code may go on, and the task ends as usual. After the end of its time it has 5 s left.
   * Code that blocks its thread for 30 s, such as `execSync`, may be ended whatever the deadline.
   *
   * A task has the time that its sender gave it, and 30 s at least. The answer to a message has the rest of the
   * message's time. Timers and merges have 30 s.
   */
  readonly signal: AbortSignal;
  /**
   * Reports progress to the caller that waits for the task: JSON of at most 64 KiB, at most 100 times a second. It is
   * not stored. Reports beyond that rate, or after the end of the task, are dropped. Throws a `TypeError` for any other
   * value.
   */
  progress(value: unknown): void;
}

/** The context that `merge` gets with the states. */
export interface MergeContext extends AgentContext {
  /** Id of the branch. */
  readonly branch: string;
  /**
   * Ids of the tasks that both sides have done. Their effect is in `ours` and in `theirs`, and must count only once. If
   * such a task failed or was cancelled in `ours`, that outcome stands: its effect is only in `theirs`, and must not count.
   */
  readonly both: readonly string[];
}

/** What `handle` returns: the new state, and the result for the sender of the task (JSON). */
export interface Handled<State, Result> {
  state: State;
  result: Result;
  /** Tasks for other agents. They are sent once this step cannot be lost, and each takes effect once. */
  send?: Sending[];
  /** Tasks for this agent at later times. They survive the loss of a node. */
  timers?: TimerSetting[];
}

/**
 * The contract of an agent's code: the default export of one self-contained ES module. The state is plain JSON unless
 * `checkpoint` and `restore` say otherwise; a task and its result are always JSON.
 */
export interface AgentModule<State, Task = unknown, Result = unknown> {
  /** Returns the state of a new agent. If it throws, the agent cannot start. */
  init(context: AgentContext & WithStore): State | Promise<State>;
  /**
   * Handles one task; the next one waits until this one is done. It may change `state` in place or return a new one. If
   * it throws, the task is refused: the sender gets the error message, and the agent continues from the state before
   * the task.
   */
  handle(state: State, task: Task, context: TaskContext): Handled<State, Result> | Promise<Handled<State, Result>>;
  /**
   * Encodes the state as bytes for its replicas (holders). Called after every task; requires `restore`. Keep the order
   * of the bytes stable, since only the part that changed is sent.
   */
  checkpoint?(state: State): Uint8Array;
  /** Decodes what `checkpoint` returned: on another node, after a failure, and when a task was refused. */
  restore?(bytes: Uint8Array, context: AgentContext): State | Promise<State>;
  /**
   * Converts the state that an older version of the code wrote: its JSON or, if this version has `restore`, its bytes.
   * Called at every start until a task or the upgrade has succeeded. If it throws, the upgrade ends. Without it, the
   * state is used as it is. Its writes to the store become durable together with the converted state.
   */
  migrate?(kept: never, versions: AgentVersions & WithStore): State | Promise<State>;
  /**
   * Converts the state back, in case this version fails: returns what the older version would keep, as JSON or bytes.
   * An agent that has done no task with this version gets its old state instead. Without `rollback`, an agent that has
   * done tasks can go back only if this version has no `migrate`, or if `restore` of the older version accepts the
   * state.
   */
  rollback?(state: State, versions: AgentVersions & WithStore): unknown;
  /**
   * Merges two states that diverged from `base` in a partition: `ours` is the majority's, `theirs` the branch's. It may
   * change `ours` in place or return a new one. Without it, or if it throws, the branch is kept beside the agent as a
   * fork.
   *
   * The merged state should be the same whichever side did a task. So store effects by the id of what caused them, and
   * use unions, maxima, or sums of what was added since `base`:
   *
   *     merge(_base, ours, theirs) {
   *       for (const [id, item] of Object.entries(theirs.orders)) ours.orders[id] ??= item;
   *       return ours;
   *     }
   *
   * A branch cancels only the timers that it began with or has set. A timer that the majority has set since still fires, so
   * its task should check in the state whether it is still wanted.
   */
  merge?(base: State, ours: State, theirs: State, context: MergeContext): State | Promise<State>;
}

/** Gives an agent module its types and returns it unchanged. */
export function defineAgent<State, Task = unknown, Result = unknown>(
  module: AgentModule<State, Task, Result>,
): AgentModule<State, Task, Result> {
  return module;
}
