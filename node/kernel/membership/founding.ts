import { type Context, reportLocally } from '../interface/context.ts';
import { keys, writeJson } from '../log/records.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import type { Peers } from './peers.ts';
import { chooseFounders } from './voter-changes.ts';

/** More requests for pledges than a process makes before it is restarted. */
const roundsPerBoot = 2 ** 24;

export interface FoundingEvents {
  /** This node founds the cluster: write the first configuration with these voters and begin. */
  foundCluster(cluster: string, voters: NodeId[]): void;
}

/**
 * Founds a cluster exactly once, even when all its nodes start at the same moment.
 *
 * A node gives its pledge, durably, to one founder: it joins only the cluster that this founder creates. Among `expect`
 * nodes that see each other, the one with the lowest id asks for the pledges and founds the cluster when it holds all
 * of them. Two founders would need a pledge from the same node, which gives only one.
 *
 * A founder gives every pledge back when it meets a lower id before it has founded, or when it meets a cluster, which
 * it then joins. That message can be lost, so a node whose founder is silent reminds it of the pledge, and gets it
 * back. A pledged node that meets a cluster asks for its pledge back, too, since its founder may not meet the cluster. A
 * founder that dies with pledges takes them up again when it restarts. Until then nothing is founded, and
 * nothing is lost because nothing existed. Nodes that found no cluster (`expect` is 0) give no pledge and do not count.
 * A pledge also ends when a cluster has removed its founder, and it does not keep a node out of a cluster that its
 * founder has joined.
 */
export class Founding {
  readonly #context: Context;
  readonly #peers: Peers;
  readonly #expect: number;
  readonly #events: FoundingEvents;
  /** The founder that this node is pledged to; empty when there is none. */
  #pledge: NodeId;
  /** Whether this node has begun to found the cluster, which cannot be undone. */
  #founds = false;
  #pledgeDurable = true;
  /** Number of this node's last request for pledges. It grows across restarts. */
  #round: number;
  /** First round of the present attempt. Earlier rounds belong to an attempt that was given up. */
  #attemptRound = Number.POSITIVE_INFINITY;
  /** The last round in which the founder that has this node's pledge asked for it. */
  #pledgeRound = 0;
  #askedMs = Number.NEGATIVE_INFINITY;
  /** When the founder that has this node's pledge last asked for it or was reminded of it, ms. */
  #pledgeHeardMs = Number.NEGATIVE_INFINITY;
  /** The cluster of the founder that has this node's pledge, if another member has told it. */
  #clusterOfFounder: string | undefined;
  readonly #grantedBy = new Set<NodeId>();

  constructor(context: Context, peers: Peers, expect: number, pledge: NodeId, events: FoundingEvents) {
    this.#context = context;
    this.#peers = peers;
    this.#expect = expect;
    this.#pledge = pledge;
    this.#events = events;
    this.#round = context.boot * roundsPerBoot;
  }

  /**
   * Whether this node may join a cluster that `member` belongs to. A pledged node may join the cluster of its founder.
   * It may also join any cluster that its founder is a member of: that founder creates no other one any more, and may
   * have joined before it could give the pledge back.
   */
  mayJoin(cluster: string, member: NodeId): boolean {
    if (cluster === this.#clusterOfFounder) return true;
    return this.#pledge === '' || this.#pledge === member || cluster.endsWith(founderMark(this.#pledge));
  }

  /** What this node lacks for a cluster, for its log. */
  waitsFor(): string {
    const { self } = this.#context;
    if (this.#expect === 0) return 'a member of a cluster (CONCLAVE_EXPECT is 0, so it founds none)';
    if (this.#pledge !== '' && this.#pledge !== self)
      return `${this.#peers.nameOf(this.#pledge)}, which began to found the cluster`;
    const met = this.#unfounded();
    const lacks = this.#expect - 1 - met.length;
    if (lacks <= 0) return 'the other founders to agree (all need the same CONCLAVE_EXPECT)';
    const names = met.length === 0 ? 'none' : this.#peers.namesOf(met);
    return `${lacks} more of the ${this.#expect} founders (CONCLAVE_EXPECT), or a member of a cluster; it has met ${names}`;
  }

  tick(): void {
    if (this.#founds) return;
    const { nowMs, self, settings, out } = this.#context;
    const others = this.#unfounded();
    if (this.#pledge !== '' && this.#pledge !== self) this.#remind();
    if (this.#expect === 0) {
      // This node was a founder before it was restarted with `expect` 0.
      if (this.#pledge === self) this.#giveUp();
      return;
    }
    const isFounder = others.every((node) => self < node) && !this.#knowsCluster;
    if (this.#pledge === self && !isFounder) this.#giveUp();
    if (!isFounder || others.length < this.#expect - 1) return;
    if (this.#pledge !== '' && this.#pledge !== self) return;
    if (nowMs - this.#askedMs < settings.retryIntervalMs) return;
    this.#askedMs = nowMs;
    this.#round += 1;
    if (this.#pledge === '') this.#keep(self);
    if (this.#attemptRound > this.#round) this.#attemptRound = this.#round;
    this.#foundIfPledged();
    for (const node of others) out.send(node, { type: 'foundAsk', body: { round: this.#round } });
  }

  onAsk(from: NodeId, { round }: MessageOf<'foundAsk'>): void {
    const lower = [this.#context.self, ...this.#unfounded()].find((node) => node < from);
    const free = this.#pledge === '' && lower === undefined && this.#expect > 0 && !this.#knowsCluster;
    if (free) this.#keep(from);
    const granted = this.#pledge === from && !this.#knowsCluster;
    if (granted) {
      this.#pledgeRound = Math.max(this.#pledgeRound, round);
      this.#pledgeHeardMs = this.#context.nowMs;
    }
    const body = { round, granted, pledgedTo: this.#pledge };
    this.#context.out.send(from, { type: 'foundPledge', body });
  }

  /** Reminds the founder of this node's pledge. A founder that gave up may not know that it still has it. */
  #remind(): void {
    const { nowMs, settings, out } = this.#context;
    const isThere = this.#peers.peer(this.#pledge)?.cluster === '';
    if (nowMs - this.#pledgeHeardMs < settings.rejoinIntervalMs || !isThere) return;
    this.#pledgeHeardMs = nowMs;
    const body = { round: this.#pledgeRound, granted: !this.#knowsCluster, pledgedTo: this.#pledge };
    out.send(this.#pledge, { type: 'foundPledge', body });
  }

  /**
   * Handles a pledge. A node that is not founding gives it back. A late answer to an attempt that was given up does not
   * count, because its pledges were given back with that attempt.
   */
  onPledge(from: NodeId, { round, granted, pledgedTo }: MessageOf<'foundPledge'>): void {
    const { self } = this.#context;
    if (this.#founds || pledgedTo !== self) return;
    if (!granted) this.#grantedBy.delete(from);
    if (!granted || this.#pledge !== self) return this.#release(from);
    if (round < this.#attemptRound) return;
    this.#grantedBy.add(from);
    this.#foundIfPledged();
  }

  /** Takes the pledge back from a founder that gave up, or notes which cluster that founder has joined. */
  onRelease(from: NodeId, { round, founder }: MessageOf<'foundRelease'>): void {
    if (founder === this.#pledge) this.#clusterOfFounder = this.#peers.peer(from)?.cluster;
    if (founder === undefined && this.#pledge === from && round >= this.#pledgeRound) this.#keep('');
  }

  /** Asks a member whether its cluster has admitted or removed this node's founder. The member replies only if it has. */
  askAboutFounder(member: NodeId): void {
    const { self, out } = this.#context;
    if (this.#pledge === self) return;
    const body = { round: this.#pledgeRound, granted: false, pledgedTo: this.#pledge };
    out.send(member, { type: 'foundPledge', body });
  }

  /** Answers that question for a member, which may be dead. */
  answerFor(member: NodeId, to: NodeId): void {
    const { out } = this.#context;
    out.send(to, { type: 'foundRelease', body: { round: 0, founder: member } });
  }

  /** Takes the pledge back from a founder that an operator has removed, since that founder exits before it answers. */
  onRemoved(node: NodeId): void {
    if (node === this.#pledge && node !== this.#context.self) this.#keep('');
  }

  #release(node: NodeId): void {
    this.#context.out.send(node, { type: 'foundRelease', body: { round: this.#round } });
  }

  #foundIfPledged(): void {
    const { self, random } = this.#context;
    const founders = [self, ...[...this.#grantedBy].sort().filter((node) => node !== self)].slice(0, this.#expect);
    if (founders.length < this.#expect || !this.#pledgeDurable) return;
    const nonce = Math.floor(random() * 2 ** 32)
      .toString(16)
      .padStart(8, '0');
    this.#founds = true;
    // All other nodes join the new cluster in the same way as nodes that start later.
    const { profile, settings } = this.#context;
    const sites = founders.map((node) => (node === self ? profile : this.#peers.peer(node)?.profile)?.site ?? '');
    const siteOf = new Map(founders.map((node, at) => [node, sites[at] ?? '']));
    this.#events.foundCluster(nonce + founderMark(self), chooseFounders(self, siteOf, settings.votersMax));
  }

  #giveUp(): void {
    reportLocally(
      this.#context,
      'foundingYielded',
      'another node founds the cluster, or has founded it: this node joins it',
    );
    this.#keep('');
    this.#grantedBy.clear();
    this.#attemptRound = Number.POSITIVE_INFINITY;
    for (const node of this.#unfounded()) this.#release(node);
  }

  /** Stores a pledge, or with `''` its end. A node that counted for two founders could found two clusters. */
  #keep(pledge: NodeId): void {
    if (pledge !== '' && this.#pledge !== '') throw new Error(`a pledge to ${pledge} beside that to ${this.#pledge}`);
    this.#pledge = pledge;
    this.#pledgeRound = 0;
    this.#clusterOfFounder = undefined;
    this.#pledgeDurable = false;
    this.#context.out.persist([writeJson(keys.pledge, pledge)], () => {
      this.#pledgeDurable = true;
    });
  }

  /** Whether a connected node belongs to a cluster. */
  get #knowsCluster(): boolean {
    return this.#peers.peers().some(({ cluster }) => cluster !== '');
  }

  /** Connected nodes without a cluster that may found one. */
  #unfounded(): NodeId[] {
    return this.#peers
      .peers()
      .filter((peer) => peer.cluster === '' && !peer.joinsOnly)
      .map((peer) => peer.node);
  }
}

/** The end of a cluster id, which tells the founder. */
export function founderMark(founder: NodeId): string {
  return `.${founder.slice(-12)}`;
}
