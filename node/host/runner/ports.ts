import type { VersionChange } from '../../agents/model/rollout.ts';
import type { EffectOf, Write } from '../../kernel/interface/effect.ts';
import type { DialFailure, EventOf } from '../../kernel/interface/event.ts';
import type { RowStore, TableWrite, TableWritten } from '../../kernel/interface/row-store.ts';
import type { Precedence } from '../../kernel/wire/flow-control.ts';
import type { NodeId, Topic } from '../../kernel/wire/message.ts';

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

/** The tables of rows on disk. */
export interface RowDisk extends RowStore {
  /** Resolves when the writes are durable; they take effect in the order of the calls. A rejection is final. */
  write(writes: readonly TableWrite[]): Promise<TableWritten[]>;
  close(): Promise<void>;
}

export interface CodeFile {
  /** The path of code that is a blob, to which the source only refers. */
  file?: string | undefined;
}

/** What the middleware adds to the code of an order. */
interface Completed extends CodeFile {
  /** Environment variables of this agent, beside those of all agents. Only for threads and processes. */
  variables?: Record<string, string> | undefined;
}

/** An instance to start, with its code. */
export interface StartedInstance extends Omit<EffectOf<'startAgent'>, 'type' | 'change'>, Completed {
  change?: (VersionChange & { newer?: CodeFile | undefined }) | undefined;
}

/**
 * An effect of the node for a runner; `effect.ts` describes each. A runner ignores an order for an instance that has
 * ended, since it has reported that end, and an order that its kind of agents has no use for.
 */
export type Order =
  | ({ type: 'startAgent' } & StartedInstance)
  | (EffectOf<'prepareAgent'> & Completed)
  | EffectOf<'releaseAgent' | 'keepThreads' | 'renewAgent' | 'stopAgent'>
  | (Omit<EffectOf<'runTask'>, 'deadlineMs'> & { deadlineMs?: number | undefined })
  | EffectOf<'queryAgent' | 'storeAnswer' | 'recallTasks' | 'cancelTask'>;
export type OrderOf<T extends Order['type']> = Extract<Order, { type: T }>;

/** An event of a runner for the node; `event.ts` describes each. */
export type RunnerReport =
  | EventOf<'agentPrepared' | 'agentStarted' | 'agentQueried' | 'agentFailed'>
  | EventOf<'stateChunk' | 'storeCall' | 'taskRan' | 'taskProgress' | 'tasksReturned'>;
export type OnReport = (report: RunnerReport) => void;

/** Runs agent instances, isolated from the node. An instance runs one task at a time, in the order of the orders. */
export interface Runner {
  send(order: Order): void;
  stopAll(): Promise<void>;
}

/** Creates a runner that reports to `onReport`. Middleware takes such a function, and so sees orders and reports. */
export type CreateRunner = (onReport: OnReport) => Runner;

/** Chunk size of a large state or change on its way to or from a thread, bytes. Each turn handles one chunk. */
export const chunkBytes = 128 * 1024;
