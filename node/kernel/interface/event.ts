import type { StateUpdate } from '../../agents/model/state-change.ts';
import type { ModuleEvents } from '../declared.ts';
import type { KeyRing } from '../model/keys.ts';
import type { RequesterLine } from '../model/requester.ts';
import type { Message, NodeId, Topic, TraceContext } from '../wire/message.ts';
import type { DiskMark } from './codec.ts';
import type { Report } from './effect.ts';
import type { Operation, Outcome } from './operation.ts';
import type { TableWritten } from './row-store.ts';

/** The space on the disk of the data directory. */
export interface DiskSample {
  freeBytes: number;
  /** New work is refused while less is free. */
  reserveBytes: number;
}

/** Load that the host measured on itself, for gossip and for the node's own health report. */
export interface LoadSample {
  /** CPU time since the last sample, as a share of one core. */
  cpu: number;
  memoryBytes: number;
  loopDelayMs: number;
  /** Whether the container engine, for agents in containers, has not answered for a while. */
  engineDown?: boolean | undefined;
  disk?: DiskSample | undefined;
}

/**
 * Why a dial by address alone reached no other node: nothing answered, the address is this node's own, or its DNS name
 * has no address.
 */
export type DialFailure = 'unreachable' | 'self' | 'unresolved';

/** Why an agent's code returns tasks. Each recall gets one answer, which may have no task. */
export type ReturnCause = 'recall' | 'deadline';

/** An event that the host feeds to the node. The host stamps the time on each: `node.handle(event, at)`. */
export type Event =
  | ModuleEvents[keyof ModuleEvents]
  /** The time that `wakeAt` requested has come; the event may also come early. */
  | { type: 'wake' }
  | { type: 'connected'; node: NodeId }
  /** The last connection to a node was closed. */
  | { type: 'disconnected'; node: NodeId }
  /** A dial by address alone reached no other node. Without `cause`, nothing answered. */
  | { type: 'dialFailed'; address: string; cause?: DialFailure }
  /** `disk`: progress of the sender's disk when it sent the message. */
  | { type: 'message'; from: NodeId; cluster: string; message: Message; disk?: DiskMark | undefined }
  | { type: 'gossip'; from: NodeId; cluster: string; topic: Topic; message: Message }
  /**
   * The `persist` effect with this id and all earlier ones are durable; `batch` is the number of the last durable
   * batch.
   */
  | { type: 'persisted'; id: number; batch?: number }
  /** The oldest unconfirmed `writeRows` effect is durable. `tables` has the outcome of each of its writes. */
  | { type: 'rowsWritten'; tables: TableWritten[] }
  | {
      type: 'request';
      request: string;
      operation: Operation;
      trace?: TraceContext | undefined;
      requester?: RequesterLine | undefined;
      /** The fields of the operation that the HTTP API has checked already. */
      checked?: readonly string[] | undefined;
    }
  | { type: 'agentQueried'; request: string; answer: Uint8Array }
  | { type: 'callServed'; request: string; outcome: Outcome<'nodeCall'> }
  /** The ring of a `keepKeys` effect is on disk. */
  | { type: 'keysKept'; ring: KeyRing }
  | { type: 'load'; sample: LoadSample }
  /** The process was asked to end: the node hands over its agents, leaves the cluster, then emits `exit`. */
  | { type: 'stop' }
  /**
   * A chunk of a large state. It precedes the bytes of the next `agentStarted`, or the bytes that the change in the
   * next `taskRan` inserts.
   */
  | { type: 'stateChunk'; agent: string; epoch: number; bytes: Uint8Array }
  /** `rows`: as in `taskRan`, of `init`, `migrate` or `rollback`. */
  | { type: 'agentStarted'; agent: string; epoch: number; state: Uint8Array; rows?: Uint8Array | undefined }
  /** A running task reads its store, or the start does if `task` is empty. `call`: see `store-calls.ts`; not validated. */
  | { type: 'storeCall'; agent: string; epoch: number; task: string; call: Uint8Array }
  | {
      type: 'taskRan';
      agent: string;
      epoch: number;
      task: string;
      ok: boolean;
      value: Uint8Array;
      state: StateUpdate;
      /** Messages that the task sends and timers that it sets, as its code returned them: JSON, not validated. */
      outputs?: Uint8Array | undefined;
      /** The task's writes to the agent's own rows since its last `storeCall`, as a batch; not validated. */
      rows?: Uint8Array | undefined;
      /** Context of the span in which the code ran; the task's messages and timers carry it on. */
      trace?: TraceContext | undefined;
    }
  /** Tasks that were passed to the code and will not begin. */
  | { type: 'tasksReturned'; agent: string; epoch: number; tasks: string[]; cause: ReturnCause }
  /** Intermediate output of a running task, JSON. */
  | { type: 'taskProgress'; agent: string; epoch: number; task: string; value: Uint8Array }
  /** A line that an agent printed. `atMs`: wall clock, since the host may pass the event on later. */
  | { type: 'agentPrinted'; agent: string; atMs: number; line: string }
  /** The environment for a migration is ready; with a non-empty `reason`, preparing it failed. */
  | { type: 'agentPrepared'; agent: string; migration: number; reason: string }
  /** The host saw an event that all nodes should know, and has reported it to its own users. */
  | { type: 'seen'; report: Report }
  /**
   * An instance ended: it crashed, hung, ran out of memory or could not start. `innocent`: the cause was not the agent,
   * but another one in the same thread, or the container engine. `atRest`: the instance had begun none of its tasks, so
   * no task caused it.
   */
  | { type: 'agentFailed'; agent: string; epoch: number; reason: string; innocent?: boolean; atRest?: boolean };

export type EventType = Event['type'];
export type EventOf<T extends EventType> = Extract<Event, { type: T }>;

/** The events that the kernel passes on to modules. */
export type ModuleEventType = ModuleEvents[keyof ModuleEvents]['type'] | 'callServed' | 'keysKept';
