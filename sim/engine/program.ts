import type { CodeRows } from '../../node/agents/model/code-rows.ts';
import type { VersionChange } from '../../node/agents/model/rollout.ts';
import type { StateChange } from '../../node/agents/model/state-change.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';

/** Context of an agent instance: the production context, and the clock and random numbers of the simulated world. */
export interface ProgramContext {
  agent: string;
  type: string;
  /** Fencing token. */
  epoch: number;
  /** Version of the type's code; 1 when omitted. */
  version?: number;
  /** Only for code of the node's binary; see `NodeAgent.start`. */
  isPaused?: true;
  /** Only for code of the node's binary. */
  rows?: CodeRows | undefined;
  /** Wall clock at the start of the instance, ms; read from `wallMs` when omitted. */
  startedMs?: number;
  /** Wall clock of the instance's machine, ms since 1970, in virtual time. */
  wallMs(): number;
  /** Random number of the instance's own generator, [0, 1). */
  random(): number;
}

/** The process around code that is part of the node's binary. */
export interface ProgramHost {
  node: NodeId;
  /** Schedules a callback. It runs only if the process is still alive, and not while the process is paused. */
  later(delayMs: number, run: () => void): void;
}

export interface Answer {
  ok: boolean;
  /** The result as JSON; for a refused task `{"reason": …}`. */
  value: Uint8Array;
  /** The checkpoint after the task; for a refused task the checkpoint before it. */
  state: Uint8Array;
  /** The change of the state, from code that reports it itself. Such code leaves `state` as it was at its start. */
  change?: StateChange | undefined;
  /** The writes to the agent's own rows that the node lacks, as a batch. */
  rows?: Uint8Array | undefined;
  /** Messages sent and timers set by the task: JSON, unchecked. */
  outputs?: Uint8Array | undefined;
  /** Progress values that the task reported, in order; none when omitted. */
  progress?: Uint8Array[];
}

/** A task has not ended, but waits for the node's answer to a read of its store. */
export interface StoreWait {
  call: Uint8Array;
  /** Continues the task. Throws like `handle`. */
  resume(answer: Uint8Array): Answer | StoreWait;
}

/** One running instance of an agent's code, with its own memory. Returned values are never modified later. */
export interface Running {
  /** The checkpoint right after the start. */
  readonly state: Uint8Array;
  /**
   * Runs one task to its end. `cancelled`: the task is cancelled while it runs; `task`: its id. Throws only when the
   * instance has crashed and its state is lost.
   */
  handle(payload: Uint8Array, cancelled?: boolean, task?: string): Answer;
  /** In place of `handle`, for code that may read its store. */
  begin?(payload: Uint8Array, cancelled: boolean, task: string): Answer | StoreWait;
  /** What the start has written to the store, as a batch. */
  readonly firstRows?: Uint8Array | undefined;
  /** Returns whether the task with this payload never ends. */
  hangs?(payload: Uint8Array): boolean;
  /** The fencing token that the code passes to external systems; not checked when omitted. */
  readonly token?: number;
  /** The code completes every task that it has begun, even a cancelled one. */
  readonly endures?: boolean;
  /** Continues the instance under another epoch. */
  renew?(epoch: number): void;
  /** Merges a branch, encoded by `encodeMerge`; refused when omitted. */
  merge?(payload: Uint8Array): Answer;
  /** These three are those of `NodeAgent`: only code of the node's binary has them. */
  query?(question: string, answer: (bytes: Uint8Array) => void): void;
  stepped?(): void;
  stop?(): void;
}

/** An agent's code in the simulated world: the production contract, but synchronous. */
export interface Program {
  /**
   * Starts an instance from a checkpoint or, without one, with an initial state. Throws when the instance cannot start.
   */
  start(context: ProgramContext, state: Uint8Array | undefined, change?: VersionChange, host?: ProgramHost): Running;
  /** Returns the program for a version's source; this program when omitted. */
  version?(source: string): Program;
  /** The start of an instance never ends and reports no error. */
  stalls?: boolean;
  /**
   * The code migrates the state of other versions to its own format: without `rollback` the change cannot be undone.
   */
  migrates?: boolean;
  /** Converts a state to the format of an older version. Throws when that is impossible. */
  rollback?(state: Uint8Array, change: VersionChange): Uint8Array;
}
