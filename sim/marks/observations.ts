import type { EffectOf, EffectType, Write } from '../../node/kernel/interface/effect.ts';
import type { EventOf, EventType } from '../../node/kernel/interface/event.ts';
import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { EventCode } from '../../node/kernel/model/event-codes.ts';
import type { MessageOf, MessageType, NodeId } from '../../node/kernel/wire/message.ts';
import type { WorldAct } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import type { LoggedDetails } from '../world/oracle/ledger.ts';

/** Details of the reports of nodes; each kind of report has some of them. */
export interface Details extends LoggedDetails {
  acting: NodeId;
  busy: boolean;
  keepers: readonly NodeId[];
  lacks: number;
  migration?: number;
  outcome: string;
  reason: string;
  stays: readonly string[];
  stopping: boolean;
  tries: number;
}

/** All that can be observed of a simulated cluster, by name, with what a predicate gets of it. */
export type Observations = {
  /** A message left a node for `scene.peer` or, if that is undefined, by gossip. */
  [K in MessageType as `sent ${K}`]: MessageOf<K>;
} & {
  /** A message from `scene.peer`, direct or gossiped, is about to be passed to a node. */
  [K in MessageType as `received ${K}`]: MessageOf<K>;
} & {
  [K in EventType as `event ${K}`]: EventOf<K>;
} & {
  [K in EffectType as `effect ${K}`]: EffectOf<K>;
} & {
  /** A report of a node. A decision in the log is observed once, when the first node applies it. */
  [K in EventCode]: Details;
} & {
  /** A learner passed an append request of the leader on. */
  relayed: MessageOf<'appendRequest'>;
  /** A leader sent entries to `scene.peer`, and now waits for the replies to this many such requests. */
  'in flight': number;
  durable: readonly Write[];
  'replica changed': ReplicaChange;
  /** A process started. `wiped`: its disk was empty. */
  started: { wiped: boolean };
  /** The process of this node ended. */
  ended: NodeId;
  /** The same if that node led. */
  'leader ended': NodeId;
  acted: WorldAct;
  /** A fault hit the leader. */
  'leader struck': WorldAct;
  asked: { operation: Operation };
  answered: { operation: Operation; outcome: Outcome };
};

export type Observation = keyof Observations;

/** The action of the world has such a description. */
export const described =
  (what: RegExp) =>
  ({ text }: Observations['acted']) =>
    what.test(text);

/** The report gives such a reason. */
export const because =
  (why: RegExp) =>
  ({ reason }: Details) =>
    why.test(reason);

/** The user who asked for such an operation got this error. */
export const refused =
  (type: Operation['type'], code: string) =>
  ({ operation, outcome }: Observations['answered']) =>
    operation.type === type && !outcome.ok && outcome.error.code === code;

export const epochOf = ({ agent, epoch }: { agent: string; epoch: number }): string => `${agent}#${epoch}`;
