import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import { limits } from '../model/settings.ts';
import { membersMaxOf } from '../state/cluster-limits.ts';
import type { Member } from '../state/cluster-state.ts';
import { namedNodes } from '../state/gone-members-apply.ts';
import type { NodeId } from '../wire/message.ts';

/**
 * Removes members that died or left from the log. Every new disk is a new member, so their number would only grow. A
 * member stays for a day, because a node that returns by then is still the same member. When the cluster is nearly
 * full, the members that have been gone longest are removed at once.
 */
export class GoneMembers {
  readonly #context: Context;
  readonly #decisions: Decisions;
  /**
   * When this node first saw each member gone. Every node records this, so that a new leader need not start counting
   * anew.
   */
  readonly #goneSince = new Map<NodeId, { since: number; atMs: number }>();

  constructor(context: Context, decisions: Decisions) {
    this.#context = context;
    this.#decisions = decisions;
  }

  /** Looks for members to remove. All nodes call this, but only the leader proposes. */
  look(): void {
    const gone = this.#observe();
    if (gone.length === 0 || !this.#decisions.isReady() || this.#decisions.isProposed('members', 'forget')) return;
    const members = this.#toForget(gone).map(({ node, since }) => ({ node, since }));
    if (members.length > 0) this.#decisions.proposeOnce('members', 'forget', { kind: 'membersForget', members });
  }

  /** The time since this node first saw the member gone, ms. */
  goneForMs({ node, since }: Member): number {
    const seen = this.#goneSince.get(node);
    return seen?.since === since ? this.#context.nowMs - seen.atMs : 0;
  }

  #observe(): readonly Member[] {
    const { members } = this.#decisions.state;
    const gone = members.gone();
    for (const [node, { since }] of this.#goneSince)
      if (members.get(node)?.since !== since) this.#goneSince.delete(node);
    for (const { node, since } of gone)
      if (!this.#goneSince.has(node)) this.#goneSince.set(node, { since, atMs: this.#context.nowMs });
    return gone;
  }

  #toForget(gone: readonly Member[]): Member[] {
    const { state } = this.#decisions;
    const lacking = state.members.size + limits.membersSpare - membersMaxOf(state);
    const isLongGone = (member: Member): boolean => this.goneForMs(member) >= this.#context.settings.memberForgetMs;
    // The index rules out most members that have to stay, without a pass over all agents.
    const unused = gone.filter(({ node }) => state.agents.idsOn(node).size === 0);
    if (!unused.some((member) => lacking > 0 || isLongGone(member))) return [];
    const named = namedNodes(state);
    return unused
      .filter(({ node }) => !named.has(node))
      .sort((a, b) => a.since - b.since)
      .filter((member, at) => at < lacking || isLongGone(member))
      .slice(0, limits.membersSpare);
  }
}
