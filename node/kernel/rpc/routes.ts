import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Peers } from '../membership/peers.ts';
import type { Message, MessageOf, NodeId } from '../wire/message.ts';

/** A node that is out of reach for a shorter time has probably died or restarted, and the leader would not reach it either. */
const brokenAfterMs = 1_000;

/** This node while it may lead, or else the leader that it knows. */
export const leaderOf = ({ self }: Context, log: Decisions): NodeId | undefined =>
  log.mayLead() ? self : log.leader || undefined;

type Routable = Extract<Message, { type: 'forward' | 'answer' }>;

/** The message that carries a request or an answer to `target`, if it is sent to `hop`. */
export function routedMessage(message: Routable, target: NodeId, hop: NodeId): Message {
  return hop === target ? message : { type: 'routed', body: { target, [message.type]: message.body } };
}

/**
 * Routes requests around a broken link between two followers. The leader passes each message on and keeps nothing, so the
 * entry node learns of no loss behind the leader: it repeats the request after a timeout.
 */
export class Routes {
  readonly #context: Context;
  readonly #decisions: Pick<Decisions, 'leader' | 'state'>;
  readonly #peers: Pick<Peers, 'canReach' | 'lostForMs' | 'unreached'>;

  constructor(context: Context, decisions: Decisions, peers: Peers) {
    this.#context = context;
    this.#decisions = decisions;
    this.#peers = peers;
  }

  /** The next hop to a node: that node if it is in reach, or else the leader. Undefined if there is no route. */
  hopTo(node: NodeId): NodeId | undefined {
    const { self } = this.#context;
    if (node === self || this.#peers.canReach(node)) return node;
    this.#peers.unreached.onNeeded(node);
    const { leader, state } = this.#decisions;
    if (leader === self || !this.#peers.canReach(leader)) return undefined;
    return state.isAlive(node) && this.#peers.lostForMs(node) >= brokenAfterMs ? leader : undefined;
  }

  /** Passes a message of another node on to its target. */
  passOn(origin: NodeId, routed: MessageOf<'routed'>): void {
    if (this.#peers.canReach(routed.target))
      this.#context.out.sendUrgent(routed.target, { type: 'routed', body: { ...routed, origin } });
  }
}
