import { isRaftMessage } from '../../../consensus/message.ts';
import type { CodeRows } from '../../agents/model/code-rows.ts';
import type { RemoteTarget } from '../../agents/model/placement-target.ts';
import type { RunnableCode, VersionChange } from '../../agents/model/rollout.ts';
import type { ModuleEffects } from '../declared.ts';
import type { KeyRing } from '../model/keys.ts';
import type { Precedence } from '../wire/flow-control.ts';
import type { Message, NodeId, Topic, TraceContext } from '../wire/message.ts';
import type { Outcome } from './operation.ts';
import type { Report } from './report.ts';
import type { TableWrite } from './row-store.ts';
import type { SpanNumber, SpanParent, SpanWork } from './span.ts';

export type { Report };

/** One record of the store: a text key and its bytes, or `undefined` to delete it. */
export interface Write {
  key: string;
  value: Uint8Array | undefined;
}

/**
 * An action that the node requests from its host. The host runs the effects of one `handle` call in order, and those of
 * successive calls one after the other. A `persist` holds back all effects behind it until its batch is durable.
 * Exceptions are `wakeAt` and the effects for which `passesWrites` is true: they promise nothing that this node's disk
 * must back.
 */
/** An HTTP request that travels over the connections between nodes. */
export interface CallRequest {
  method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** Path and query. */
  url: string;
  headers: Record<string, string>;
  body: Uint8Array;
  /** IP address of the client. */
  address: string;
}

export type Effect =
  | ModuleEffects[keyof ModuleEffects]
  /** Writes one atomic batch and syncs it to disk. The host feeds `persisted` with the id before it goes on. */
  | { type: 'persist'; id: number; writes: Write[] }
  /**
   * Writes to tables of rows, atomically and after all earlier such effects. The host feeds `rowsWritten` when they are
   * durable. No other effect waits for that.
   */
  | { type: 'writeRows'; writes: TableWrite[] }
  /**
   * `cluster`: the cluster that the sender belonged to when it created the message; it goes into the envelope. `waits`:
   * the receiver is being dialled, and the message waits until it is connected. Other messages to a node without a
   * connection are dropped. `announces`: the large message for which a `transfer` stands, for observers.
   */
  | {
      type: 'send';
      to: NodeId;
      message: Message;
      urgent: boolean;
      cluster: string;
      waits?: boolean;
      announces?: Message;
    }
  /**
   * Sends a message to every other process with that node's identity: over all connections to the node except the one
   * in use.
   */
  | { type: 'sendBeside'; to: NodeId; message: Message; cluster: string }
  | { type: 'publish'; topic: Topic; message: Message; cluster: string }
  /** Connects to a known node; does nothing when a connection exists. */
  | { type: 'dial'; node: NodeId; addresses: string[] }
  /** Connects to an address whose node id is not known. */
  | { type: 'dialAddress'; address: string }
  /** Closes all connections to a node that is suspected to be dead. */
  | { type: 'hangUp'; node: NodeId }
  /**
   * Closes all connections to a removed node, now and whenever it connects again, and drops its frames and its gossip.
   * Each connection carries `message` first. The effect does not wait for writes, since the removal is committed.
   */
  | { type: 'shutOut'; node: NodeId; message: Message; cluster: string }
  | ({
      type: 'startAgent';
      agent: string;
      agentType: string;
      epoch: number;
      /**
       * Checkpoint to start from. For an agent in a thread, a state that is too large for one turn of the event loop is
       * split: `state` is its beginning, and `more` has the rest.
       */
      state: Uint8Array | undefined;
      /**
       * Name and epoch that the agent's code sees, where the instance runs under another name because it is a branch.
       */
      identity?: { agent: string; epoch: number } | undefined;
      /** Version of the type's code in `source`; the first version when omitted. */
      version?: number | undefined;
      /** Present when another version of the code wrote the state. */
      change?: VersionChange | undefined;
      more?: readonly Uint8Array[];
      /** Only for code of the node's program: the instance answers queries, and does nothing else. */
      isPaused?: true;
      /** Only for code of the node's program: its rows, which it reads and writes in the node's thread. */
      rows?: CodeRows;
      /** Where a remote agent runs. */
      target?: RemoteTarget | undefined;
    } & RunnableCode)
  | { type: 'stopAgent'; agent: string; epoch: number }
  /** Lets a running instance continue under a later epoch. Its code sees the new epoch from its next task on. */
  | { type: 'renewAgent'; agent: string; from: number; epoch: number }
  /** Prepares the environment of an agent that is about to move to this node: loads its code without running it. */
  | ({ type: 'prepareAgent'; agent: string; agentType: string; migration: number } & RunnableCode)
  /** Releases the environment that was prepared for a migration, unless the agent was started in it. */
  | { type: 'releaseAgent'; agent: string; migration: number }
  /**
   * Number of idle threads to keep ready for agents that need a thread of their own. `weights` has every type of
   * `worker` agents, and divides the threads among their processes. The effect also starts a spare process, even with 0.
   */
  | { type: 'keepThreads'; threads: number; weights: ReadonlyMap<string, number> }
  /**
   * Runs a task on an agent that has started. The effect does not wait for writes: the task's result is answered only
   * when a majority of disks has it, and the next task continues from the new state meanwhile. A task that arrives
   * while the code runs another one begins after that one.
   */
  | {
      type: 'runTask';
      agent: string;
      epoch: number;
      task: string;
      payload: Uint8Array;
      /** Deadline on this node's own clock, ms. A task that has not begun by then is returned instead. */
      deadlineMs: number;
      /** The task merges a branch: its payload was made by `merge-payload.ts`. */
      merges?: boolean;
      /** For a traced task: the context that it came with, and its span on this node. */
      trace?: TraceContext;
      span?: SpanNumber | undefined;
    }
  /** Passes a question to code of the node's program. The host feeds `agentQueried`, unless the instance ends before. */
  | { type: 'queryAgent'; agent: string; epoch: number; request: string; question: string }
  /** Answers a `storeCall`. The effect does not wait for writes, for the same reason as `runTask`. */
  | { type: 'storeAnswer'; agent: string; epoch: number; task: string; answer: Uint8Array }
  /** Takes back those tasks of an instance that its code has not begun. */
  | { type: 'recallTasks'; agent: string; epoch: number }
  /** Asks the code to give up a running task. The effect does not wait for writes, since it promises nothing. */
  | { type: 'cancelTask'; agent: string; epoch: number; task: string }
  /** Intermediate output of a request's task. The effect does not wait for writes, since it promises nothing. */
  | { type: 'progress'; request: string; number: number; value: Uint8Array }
  /**
   * `urgent`: the outcome is committed, or on a majority of replicas, so the reply need not wait for this node's disk.
   */
  | { type: 'reply'; request: string; outcome: Outcome; urgent?: boolean }
  | { type: 'report'; report: Report }
  /** Gives another node's request to this node's HTTP API. The host feeds `callServed` within `ttlMs`. */
  | { type: 'serveCall'; request: string; call: CallRequest; ttlMs: number }
  /** Traced work begins. A host that records no traces ignores this effect and the next one. */
  | { type: 'startSpan'; span: SpanNumber; parent: SpanParent; work: SpanWork }
  /** `error`: an error code, or `interrupted`; undefined if the work succeeded. */
  | { type: 'endSpan'; span: SpanNumber; error: string | undefined }
  /**
   * Uses these keys from now on, and closes the connections that were made with an older network key, except those to
   * `members`. The host feeds `keysKept` when the ring is on disk.
   */
  | { type: 'keepKeys'; ring: KeyRing; members: NodeId[] }
  /** Requests a `wake` event at this time at the latest; replaces the previous request. */
  | { type: 'wakeAt'; atMs: number }
  /**
   * Ends the process with this exit code: the node has left the cluster, or cannot continue. `urgent`: without waiting
   * for pending writes. Once it is carried out, no other effect is.
   */
  | { type: 'exit'; code: number; reason: string; urgent?: boolean };

export type EffectType = Effect['type'];
export type EffectOf<T extends EffectType> = Extract<Effect, { type: T }>;

const promiseNothing: ReadonlySet<EffectType> = new Set([
  'shutOut',
  'prepareAgent',
  'releaseAgent',
  'startAgent',
  'stopAgent',
  'renewAgent',
  'keepThreads',
  'runTask',
  'queryAgent',
  'storeAnswer',
  'recallTasks',
  'cancelTask',
  'progress',
  'serveCall',
  'startSpan',
  'endSpan',
]);

/** Whether the host runs an effect at once, even while a write is pending. */
export function passesWrites(effect: Effect): boolean {
  return 'urgent' in effect ? effect.urgent === true : promiseNothing.has(effect.type);
}

/**
 * Heartbeats and probes overtake the backlog of their connection: nodes take their delay for a failure, so a burst of large
 * answers would cost a healthy node its lead or its agents. Progress is expendable, since nothing slows its sender down.
 */
export function precedenceOf(message: Message): Precedence {
  const { type } = message;
  if (type === 'taskProgress') return 'expendable';
  return type === 'probe' || type === 'probeAck' || type === 'probeAsk' || isRaftMessage(message)
    ? 'passing'
    : 'normal';
}

/** The effects that the host's part of a feature carries out. */
export type ModuleEffectType = ModuleEffects[keyof ModuleEffects]['type'] | 'serveCall';
