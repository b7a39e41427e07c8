import { type Context, reportLocally } from '../interface/context.ts';
import type { NodeId } from '../wire/message.ts';

/** Limit of the message `unreached`. A node that misses more members has a fault of its own, rather than broken links. */
const unreachedMax = 16;

/**
 * The members of a large cluster to which two dials on demand in a row opened no connection. Most pairs of nodes do not
 * watch each other, so the failure detector never suspects such a link. This node reports it to the leader instead, in a
 * message that counts towards no member's death.
 */
export class UnreachedMembers {
  readonly #context: Context;
  /** By member: from when on it counts as unreached, ms, and whether the operator was told. */
  readonly #members = new Map<NodeId, { sinceMs: number; isReported: boolean }>();
  #reportedMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** The member counts as unreached after this time, ms, unless it is deleted before. */
  add(node: NodeId, afterMs: number): void {
    if (this.#members.has(node) || this.#members.size >= unreachedMax) return;
    this.#members.set(node, { sinceMs: this.#context.nowMs + afterMs, isReported: false });
  }

  delete(node: NodeId): void {
    this.#members.delete(node);
  }

  has(node: NodeId): boolean {
    return this.#context.nowMs >= (this.#members.get(node)?.sinceMs ?? Number.POSITIVE_INFINITY);
  }

  nodes(): NodeId[] {
    return [...this.#members.keys()].filter((node) => this.has(node));
  }

  /** Forgets the members whose failed dials say nothing about their link. */
  retain(isKept: (node: NodeId) => boolean): void {
    for (const node of this.#members.keys()) if (!isKept(node)) this.#members.delete(node);
  }

  /** Tells the operator of each member once, and the leader again and again: it forgets a link that nobody reports. */
  report(leader: NodeId, nameOf: (node: NodeId) => string): void {
    const { self, nowMs, settings, profile, out } = this.#context;
    if (this.#members.size === 0 || nowMs - this.#reportedMs < settings.rumorRepeatMs) return;
    const nodes = this.nodes();
    if (nodes.length === 0) return;
    this.#reportedMs = nowMs;
    for (const [node, member] of this.#members) {
      if (member.isReported || !this.has(node)) continue;
      member.isReported = true;
      const [name, reason] = [nameOf(node), 'no connection opens'];
      const text = `${profile.name} cannot reach ${name}: ${reason}`;
      reportLocally(this.#context, 'nodeSuspected', text, { node, name, reason });
    }
    if (leader !== '' && leader !== self && !this.has(leader))
      out.sendUrgent(leader, { type: 'unreached', body: { nodes } });
  }
}
