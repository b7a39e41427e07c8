import type { Context } from '../interface/context.ts';
import type { Effect } from '../interface/effect.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { limits } from '../model/settings.ts';
import type { RemovedNode } from '../state/admissions.ts';
import type { ClusterState, Member } from '../state/cluster-state.ts';
import { namedNodes } from '../state/member-apply.ts';
import { membersMaxOf } from '../state/member-limits.ts';
import type { Message, NodeId } from '../wire/message.ts';
import type { Peers } from './peers.ts';

/** Exit code EX_NOUSER of sysexits.h: the cluster no longer has this identity. */
const exitCodeRemoved = 67;

const whyRemoved = ({ name, removedBy }: RemovedNode): string =>
  `"${removedBy}" removed ${name} from the cluster for good, and no member accepts this identity any more. The data directory ` +
  'is unchanged. To add this host again, give it an empty one and a new invitation';

/**
 * Filters out all traffic to and from the nodes that the log has removed, including what is relayed by a member that
 * has not applied the removal yet. Exits when this node itself is removed.
 */
export class RemovedNodes {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #peers: Peers;
  readonly #onOwnRemoval: (removal: RemovedNode) => void;
  /** The removed nodes in the key ring. The ring lets them connect, and outlives a store that is lost with its log. */
  readonly #inRing: ReadonlySet<NodeId>;
  #isSelfRemoved = false;

  constructor(
    context: Context,
    state: ClusterState,
    peers: Peers,
    inRing: readonly NodeId[],
    onOwnRemoval: (removal: RemovedNode) => void,
  ) {
    this.#inRing = new Set(inRing);
    this.#context = context;
    this.#state = state;
    this.#peers = peers;
    this.#onOwnRemoval = onOwnRemoval;
  }

  get isSelfRemoved(): boolean {
    return this.#isSelfRemoved;
  }

  has(node: NodeId): boolean {
    return this.#state.admissions.removals.has(node) || this.#inRing.has(node);
  }

  get #isEmpty(): boolean {
    return this.#state.admissions.removals.size === 0 && this.#inRing.size === 0;
  }

  /** Tells the host to block these removed nodes; all of them when omitted, as after a start or a snapshot. */
  shutOut(nodes: Iterable<NodeId> = this.#state.admissions.removals.keys()): void {
    const { self, out } = this.#context;
    for (const node of nodes) {
      const removal = this.#state.admissions.removals.get(node);
      if (removal === undefined) continue;
      const body = { node, ...removal };
      this.#peers.forget(node);
      if (node === self) this.#end(body);
      else out.push({ type: 'shutOut', node, message: { type: 'removed', body }, cluster: out.cluster });
    }
  }

  /** Tells a peer of the removal of another node, if that node is removed. */
  sendNotice(to: NodeId, node: NodeId): void {
    const removal = this.#state.admissions.removals.get(node);
    if (removal !== undefined) this.#context.out.send(to, { type: 'removed', body: { node, ...removal } });
  }

  /** A message without the parts that come from removed nodes; undefined when nothing of it is left. */
  filterMessage(from: NodeId, message: Message): Message | undefined {
    if (this.#isEmpty) return message;
    if (this.has(from)) return undefined;
    const stays = ({ node }: { node: NodeId }): boolean => !this.has(node);
    const { type, body } = message;
    if (type === 'join' || type === 'ended') return stays(body) ? message : undefined;
    if (type === 'routed') return this.has(body.origin ?? from) ? undefined : message;
    if (type === 'hello') return { type, body: { ...body, known: body.known.filter(stays) } };
    return type === 'view' ? { type, body: { ...body, loads: body.loads.filter(stays) } } : message;
  }

  /** The effects without messages and dials to removed nodes, which placements and Raft may name for a while. */
  filterEffects(effects: Effect[]): Effect[] {
    if (this.#isEmpty) return effects;
    return effects.filter((effect) => {
      if (effect.type === 'send' || effect.type === 'sendBeside') return !this.has(effect.to);
      return effect.type !== 'dial' || !this.has(effect.node);
    });
  }

  /**
   * Handles the notice that this node is removed, which it cannot read in the log any more. A member is believed even
   * under another cluster id, which it has after `conclave recover`. The notice is not stored, so a wrong one does no
   * lasting harm.
   */
  onNotice(from: NodeId, cluster: string, removal: RemovedNode): void {
    const { self, out } = this.#context;
    const isOwnCluster = out.cluster === '' || out.cluster === cluster || this.#state.members.has(from);
    if (removal.node === self && isOwnCluster) this.#end(removal);
  }

  #end(removal: RemovedNode): void {
    if (this.#isSelfRemoved) return;
    this.#isSelfRemoved = true;
    this.#onOwnRemoval(removal);
    this.#context.out.push({ type: 'exit', code: exitCodeRemoved, reason: whyRemoved(removal) });
  }
}

/**
 * Removes members that died or left from the log. Every new disk is a new member, so their number would only grow. A
 * member stays for a day, because a node that returns by then is still the same member. When the cluster is nearly
 * full, the members that have been gone longest are removed at once.
 */
export class GoneMembers {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  /**
   * When this node first saw each member gone. Every node records this, so that a new leader need not start counting
   * anew.
   */
  readonly #goneSince = new Map<NodeId, { since: number; atMs: number }>();

  constructor(context: Context, log: ReplicatedLog) {
    this.#context = context;
    this.#log = log;
  }

  /** Looks for members to remove. All nodes call this, but only the leader proposes. */
  look(): void {
    const gone = this.#observe();
    if (gone.length === 0 || !this.#log.isReady() || this.#log.isProposed('members', 'forget')) return;
    const members = this.#toForget(gone).map(({ node, since }) => ({ node, since }));
    if (members.length > 0) this.#log.proposeOnce('members', 'forget', { kind: 'membersForget', members });
  }

  /** The time since this node first saw the member gone, ms. */
  goneForMs({ node, since }: Member): number {
    const seen = this.#goneSince.get(node);
    return seen?.since === since ? this.#context.nowMs - seen.atMs : 0;
  }

  #observe(): readonly Member[] {
    const { members } = this.#log.state;
    const gone = members.gone();
    for (const [node, { since }] of this.#goneSince)
      if (members.get(node)?.since !== since) this.#goneSince.delete(node);
    for (const { node, since } of gone)
      if (!this.#goneSince.has(node)) this.#goneSince.set(node, { since, atMs: this.#context.nowMs });
    return gone;
  }

  #toForget(gone: readonly Member[]): Member[] {
    const { state } = this.#log;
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
