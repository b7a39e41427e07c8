import type { Write } from '../../core/interface/effect.ts';
import type { DialFailure, ReturnCause } from '../../core/interface/event.ts';
import type { RemoteTarget } from '../../core/model/registrants/remote-spec.ts';
import type { StateUpdate } from '../../core/model/state-change.ts';
import type { RunnableCode, VersionChange } from '../../core/model/version-change.ts';
import type { NodeId, Topic, TraceContext } from '../../core/wire/message.ts';
import type { Precedence } from '../../core/wire/send-queue.ts';

/** Events from the network for the live host. Frames are raw bytes: the host decodes and checks them. */
export interface TransportEvents {
  /** Precedes the first frame of that node, as in the simulator, so that the frame can be answered. */
  connected(node: NodeId): void;
  /** The last connection to that node closed. */
  disconnected(node: NodeId): void;
  dialFailed(address: string, cause: DialFailure): void;
  frame(from: NodeId, bytes: Uint8Array): void;
  gossip(from: NodeId, topic: Topic, bytes: Uint8Array): void;
}

/** Direct frames and gossip between nodes. Messages are sent without waiting, and their delivery is not guaranteed. */
export interface Transport {
  readonly self: NodeId;
  /** Addresses under which others can reach this node, as multiaddrs without the peer id. */
  addresses(): string[];
  start(events: TransportEvents): Promise<void>;
  dial(node: NodeId, addresses: readonly string[]): void;
  dialAddress(address: string): void;
  hangUp(node: NodeId): void;
  /** Multiplies the time limits of handshakes and of probes of a connection, within a bound of the transport's own. */
  stretchTimeouts?(factor: number): void;
  /** Carries out the effect `shutOut`. `notice`: the frame that tells the node why. */
  shutOut(node: NodeId, notice: Uint8Array): void;
  /** `waits`: the message waits for some seconds if the node is not connected yet; otherwise it is dropped. */
  send(node: NodeId, bytes: Uint8Array, waits?: boolean, precedence?: Precedence): void;
  /**
   * Sends over every connection to the node but the one that `send` uses. Another process may have the node's identity.
   */
  sendBeside(node: NodeId, bytes: Uint8Array): void;
  /**
   * Takes the addresses at which a connected node says that it listens. Those with the IP address of its connection are
   * believed, and not dialled as join addresses.
   */
  locate(node: NodeId, addresses: readonly string[]): void;
  publish(topic: Topic, bytes: Uint8Array): void;
  stop(): Promise<void>;
}

/** Records on disk. */
export interface Store {
  /** All records that the store had when it was opened, already checked. Call it once: the store does not keep them. */
  load(): Promise<Map<string, Uint8Array>>;
  /** Resolves when the whole batch is synced to disk. A rejection is final: the process must not go on. */
  write(batch: readonly Write[]): Promise<void>;
  /** Number of the last durable batch, counted from the first one ever written to this store. */
  readonly batch: number;
  close(): Promise<void>;
}

export interface RunnerEvents {
  /** A chunk that precedes the state of the next `started` or the inserted bytes of the next `ran`. */
  chunk(agent: string, epoch: number, bytes: Uint8Array): void;
  /** `state`: checkpoint of the instance after its start. */
  started(agent: string, epoch: number, state: Uint8Array): void;
  /**
   * `state`: the whole checkpoint after the task, or its difference from the one before; undefined if nothing changed.
   */
  ran(
    agent: string,
    epoch: number,
    task: string,
    ok: boolean,
    value: Uint8Array,
    state: StateUpdate,
    /** The agent's messages and timers: JSON, not validated yet. */
    outputs?: Uint8Array,
  ): void;
  /** The instance has not begun these tasks and will not begin them. */
  returned(agent: string, epoch: number, tasks: string[], cause: ReturnCause): void;
  /** `value`: what the running task reports before it is done, JSON. */
  progress(agent: string, epoch: number, task: string, value: Uint8Array): void;
  /**
   * The instance has ended. `innocent`: the cause was not the agent, but another one in the same thread, or the
   * container engine. `atRest`: the instance had begun no task, so no task was the cause.
   */
  failed(agent: string, epoch: number, reason: string, innocent: boolean, atRest: boolean): void;
  /** The answer to `query`. It follows the events of all steps that it has seen. */
  queried?(request: string, answer: Uint8Array): void;
  /** What `prepare` asked for is ready or, if `reason` is not empty, cannot be prepared. */
  prepared(agent: string, migration: number, reason: string): void;
}

export interface RunOptions {
  /** The payload is a branch to merge, encoded by `encodeMerge`. */
  merges?: boolean | undefined;
  /** Deadline by the clock of this process (`performance.now()`), ms. A task that has not begun by then is returned. */
  deadlineMs?: number;
  /** Context for the agent's code, if the task is traced. */
  trace?: TraceContext | undefined;
}

export interface CodeFile {
  /** The path of code that is a blob, to which the source only refers. */
  file?: string | undefined;
}

/** An instance to start, with its code. */
export interface StartedInstance extends RunnableCode, CodeFile {
  agent: string;
  agentType: string;
  epoch: number;
  state: Uint8Array | undefined;
  /** Name and epoch that the agent's code is told; by default those of the instance. */
  identity?: { agent: string; epoch: number } | undefined;
  /** Set if another version of the code wrote the state. */
  change?: (VersionChange & { newer?: CodeFile | undefined }) | undefined;
  /** The rest of a large state, which follows `state`. Only for threads and processes. */
  more?: readonly Uint8Array[];
  /** Environment variables of this agent, beside those of all agents. Only for threads and processes. */
  variables?: Record<string, string> | undefined;
  /** Where a remote agent runs. */
  target?: RemoteTarget | undefined;
  /** Only for code of the node's program; see `NodeAgent.start`. */
  isPaused?: true;
}

/**
 * Runs agent instances, isolated from the node. An instance runs one task at a time. Results are reported as events.
 */
export interface Runner {
  start(instance: StartedInstance): void;
  /** Queues a task behind those that the instance already has. */
  run(agent: string, epoch: number, task: string, payload: Uint8Array, how?: RunOptions): void;
  /** Gives back the tasks that were not begun. `returned` reports them, and may report an empty list. */
  recall(agent: string, epoch: number): void;
  /** Asks the code to give up a running task. The task still ends as every task does, and may have succeeded. */
  cancel(agent: string, epoch: number, task: string): void;
  stop(agent: string, epoch: number): void;
  /**
   * Changes the epoch of a running instance from `from` to `epoch`. Its later events have the new epoch, and its code
   * is told with its next task. Does nothing if the instance has ended, since that was reported.
   */
  renew(agent: string, from: number, epoch: number): void;
  /**
   * Prepares what an agent will run in, without its state, and reports the result as `prepared`. The agent's next
   * `start` with this source uses it, unless it was released.
   */
  prepare(what: Omit<StartedInstance, 'epoch' | 'state' | 'more' | 'change'> & { migration: number }): void;
  release(agent: string, migration: number): void;
  /** Asks the code a question. Only code of the node's program answers questions. */
  query?(agent: string, epoch: number, request: string, question: string): void;
  /** Keeps this many idle threads ready, divided among the types by `weights`. Only for runners that use threads. */
  keep?(threads: number, weights: ReadonlyMap<string, number>): void;
  stopAll(): Promise<void>;
}
