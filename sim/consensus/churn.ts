import { entryKinds } from '../../consensus/entry.ts';
import { majorityOf } from '../../consensus/quorum.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import { between, type Cut, Reach } from '../engine/reach.ts';
import { logWritesIn } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';
import type { Clients } from './clients.ts';
import { LateMessages } from './late-messages.ts';
import type { Members } from './members.ts';
import type { ChurnSettings } from './plan.ts';

/** The steps of a term: its candidate asks for votes, sends its first entry, and announces that entry as committed. */
type Step = 'campaign' | 'election' | 'commit';

interface Term {
  number: number;
  /** The candidate, and later the leader. */
  node: NodeId;
  /** The step at which the node begins to lose its followers. */
  weakensAt: Step;
  /** The index of the leader's first entry; undefined before the election. */
  firstIndex?: number;
  hasCommitted?: true;
  isWeak?: true;
  /** The leader was asked for a change of voters when it was weak already. */
  hasLateChange?: boolean;
  /** The term before had such a change, and this one begins with another. */
  inheritsChange?: boolean;
}

const steps: readonly Step[] = ['campaign', 'election', 'election', 'commit', 'commit', 'commit'];
/** Times for which a leader reaches only some nodes. With 0 it falls while its write is under way. */
const weakMs = [0, 5, 20, 60, 60, 150];
/** Times from a write to the crash, and from a crash to the restart. */
const crashDelaysMs = [0, 0, 0.3, 1, 3];
const downMs = [2, 20, 300];
/** Duration of a write on the stalled disk of a weak leader: longer than the leader has left. */
const stalledWriteMs = 200;
const formerLeadersMax = 3;

/**
 * Ends one term after the other within a fraction of a second, since many mistakes in Raft show only after three or four
 * elections in a row, each of which leaves a different log on a few nodes (paper, figures 7 and 8). In every term:
 *
 * 1. The new leader may get a burst of commands, and a change of voters.
 * 2. From a drawn `Step` on, the leader is weak: it reaches only some nodes, and hears only some of these. Its disk
 *    may stall, so that followers get entries which a crash then takes from the leader.
 * 3. The leader falls: it crashes, or is isolated until its successor is elected or falls too.
 * 4. A former leader, or a node with a shorter log, gets a head start in the next election.
 *
 * Messages that cross a cut are lost or become `LateMessages`. Any node may crash right after an important write.
 */
export class Churn implements Observer {
  readonly #world: World;
  readonly #settings: ChurnSettings;
  readonly #members: Members;
  readonly #clients: Clients;
  /** The longest election timeout of the nodes. */
  readonly #electionTimeoutMs: number;
  readonly #random: Random;
  readonly #late: LateMessages;
  /** Cuts that stop messages but no dials: a cut of the network would delay the next connection by seconds. */
  readonly #reach = new Reach();
  #term: Term | undefined;
  /** The latest leader first. */
  #formerLeaders: NodeId[] = [];
  #isolation: { cut: Cut; endsAtElection: boolean } | undefined;
  #headStart: { node: NodeId; untilMs: number } | undefined;
  #isOn = false;

  constructor(world: World, settings: ChurnSettings, members: Members, clients: Clients, electionTimeoutMs: number) {
    this.#world = world;
    this.#settings = settings;
    this.#members = members;
    this.#clients = clients;
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#random = world.random.fork('churn');
    this.#late = new LateMessages(world, world.random.fork('late messages'));
  }

  begin(): void {
    this.#isOn = true;
    this.#world.watch(this);
    this.#world.watch(this.#late);
    this.#world.network.intercept = (...given) => this.#intercept(...given);
  }

  /** Ends all cuts. Nodes that are down stay down, as after any other fault. */
  end(): void {
    this.#isOn = false;
    this.#late.clear();
    this.#world.network.intercept = undefined;
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (!this.#isOn) return;
    if (type === 'snapshotReply' && body.installed) this.#mayCrash(node);
    if (type === 'voteRequest' && !body.pre && body.term > (this.#term?.number ?? 0)) {
      // Two changes of voters can be in force at once only if neither leader has reached a majority.
      const inheritsChange = this.#term?.hasLateChange === true && this.#random.chance(0.7);
      const weakensAt = inheritsChange ? 'election' : this.#random.pick(steps);
      this.#term = { number: body.term, node, weakensAt, inheritsChange };
      if (this.#term.weakensAt === 'campaign') this.#weaken(this.#term);
    }
    if (type !== 'appendRequest' || body.leader !== '' || body.term < (this.#term?.number ?? 0)) return;
    // Another candidate has won the term, or the leader was elected before the churn began.
    if (this.#term?.number !== body.term || this.#term.node !== node) {
      this.#term = { number: body.term, node, weakensAt: 'commit' };
    }
    const term = this.#term;
    if (term.firstIndex === undefined) {
      term.firstIndex = body.previousIndex + 1;
      this.#onElection(term);
    } else if (!term.hasCommitted && body.commitIndex >= term.firstIndex) {
      term.hasCommitted = true;
      this.#onFirstCommit(term);
    }
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    if (!this.#isOn) return;
    const written = logWritesIn(writes);
    // Compactions are too frequent to count, and installed snapshots count by their reply.
    const isTruncation =
      written.some(({ type }) => type === 'removal') && !written.some(({ type }) => type === 'snapshot');
    const changesRole = written.some(
      (write) => write.type === 'term' || (write.type === 'entry' && write.entry.kind === entryKinds.configuration),
    );
    if (isTruncation || changesRole) this.#mayCrash(node);
  }

  #intercept(from: NodeId, to: NodeId, bytes: Uint8Array, type: string): boolean {
    const { lateChance } = this.#settings;
    if (this.#reach.blocked(from, to)) {
      if (this.#random.chance(lateChance)) this.#late.hold(from, to, bytes);
      return true;
    }
    const isToWeakLeader = this.#term?.isWeak && this.#term.node === to;
    if (type === 'appendRequest' || (type === 'appendReply' && !isToWeakLeader)) return false;
    const { node, untilMs = 0 } = this.#headStart ?? {};
    if (type === 'voteRequest' && from !== node && this.#world.nowMs < untilMs) return true;
    // Votes, snapshots and transfers are so few that cuts seldom catch one.
    if (!this.#random.chance(lateChance / (isToWeakLeader ? 3 : 8))) return false;
    this.#late.hold(from, to, bytes);
    return true;
  }

  #onElection(term: Term): void {
    const others = this.#formerLeaders.filter((node) => node !== term.node);
    this.#formerLeaders = [term.node, ...others].slice(0, formerLeadersMax);
    this.#headStart = undefined;
    if (this.#isolation?.endsAtElection) this.#endIsolation();
    if (term.weakensAt === 'election') this.#weaken(term);
    else this.#keepBusy(term, 0.3);
  }

  #onFirstCommit(term: Term): void {
    if (term.weakensAt !== 'commit') return;
    const random = this.#random;
    this.#after(random.chance(0.5) ? 0 : random.between(0, this.#settings.termMsMax), () => {
      if (term !== this.#term) return;
      if (!random.chance(0.2)) return this.#weaken(term);
      this.#members.transfer(term.node, random.pick(this.#formerLeaders));
      this.#after(random.pick(weakMs), () => term === this.#term && this.#weaken(term));
    });
  }

  /** `unreached`: the nodes that the leader has lost. */
  #keepBusy(term: Term, burstChance: number, unreached: readonly NodeId[] = []): void {
    const { changeChance, burstMax } = this.#settings;
    if (term.inheritsChange || this.#random.chance(changeChance)) {
      this.#members.changeVoters(term.node, unreached, this.#random);
      term.hasLateChange = term.isWeak === true && !term.inheritsChange;
    }
    if (this.#random.chance(burstChance)) this.#clients.burst(term.node, 1 + this.#random.below(burstMax));
  }

  /**
   * Draws some learners, and mostly as many voters as leave a majority without the leader's new entries. The previous
   * leader is often among them, so that its own last entries are replaced.
   */
  #drawReached(others: readonly NodeId[]): NodeId[] {
    const random = this.#random;
    const { voters } = this.#members.configuration;
    const minority = Math.max(1, voters.length - majorityOf(voters.length) - 1);
    const count = random.pick([0, minority, minority, minority, random.below(voters.length)]);
    const previous = this.#formerLeaders.filter((node) => others.includes(node)).slice(0, random.below(2));
    const order = new Set([...previous, ...random.shuffle(others)]);
    const reachedVoters = [...order].filter((other) => voters.includes(other)).slice(0, count);
    return [...reachedVoters, ...others.filter((other) => !voters.includes(other) && random.chance(0.5))];
  }

  /** Takes effect at once, so that the cut catches the messages that the node is sending in this step. */
  #weaken(term: Term): void {
    const { node } = term;
    const world = this.#world;
    const random = this.#random;
    const others = world.nodes.filter((other) => other !== node);
    const reached = this.#drawReached(others);
    const heard = reached.filter(() => random.chance(0.7));
    const unreached = others.filter((other) => !reached.includes(other));
    const cut: Cut = [
      ...unreached.map((to) => [node, to] as const),
      ...others.filter((other) => !heard.includes(other)).map((from) => [from, node] as const),
    ];
    this.#reach.cut(cut);
    term.isWeak = true;
    const links = `reaches ${reached.join(', ') || 'nobody'}, and hears ${heard.join(', ') || 'nobody'}`;
    world.act('fault', node, `after the ${term.weakensAt} in term ${term.number} it ${links}`);
    const isLeader = term.firstIndex !== undefined;
    if (isLeader) this.#keepBusy(term, term.hasCommitted ? 0.8 : 0.5, unreached);
    const { disk } = world.host(node);
    const stalls = isLeader && random.chance(0.2);
    if (stalls) {
      world.act('fault', node, 'its disk stalls');
      disk.syncMsLeast = stalledWriteMs;
    }
    world.timeline.after(random.pick(weakMs), () => {
      this.#reach.mend(cut);
      if (disk.syncMsLeast === stalledWriteMs) disk.syncMsLeast = 0;
      if (!this.#isOn || term !== this.#term) return;
      this.#drawHeadStart(node, unreached, stalls);
      this.#depose(node, stalls || random.chance(0.1));
    });
  }

  /**
   * Chooses the only node that may ask for votes at first: the previous leader, or a node that lacks the last entries of
   * this one, as the leader itself does after its disk has stalled. Else the longest log would nearly always win.
   */
  #drawHeadStart(leader: NodeId, unreached: readonly NodeId[], hasStalled: boolean): void {
    const random = this.#random;
    const lacking = hasStalled ? [leader, ...unreached] : unreached;
    const voters = lacking.filter((node) => this.#members.configuration.voters.includes(node));
    const former = this.#formerLeaders.find((node) => node !== leader || hasStalled);
    const node = random.chance(this.#settings.returnChance) ? former : random.shuffle(voters)[0];
    this.#headStart = node === undefined ? undefined : { node, untilMs: this.#world.nowMs + this.#electionTimeoutMs };
  }

  #depose(node: NodeId, crashes: boolean): void {
    const world = this.#world;
    const random = this.#random;
    this.#endIsolation();
    if (crashes) return this.#crash(node);
    const isolation = { cut: between([[node]], world.nodes), endsAtElection: random.chance(0.7) };
    this.#isolation = isolation;
    this.#reach.cut(isolation.cut);
    world.act('fault', node, `isolated until the next leader ${isolation.endsAtElection ? 'is elected' : 'falls'}`);
    // Closed connections start a fast election.
    if (random.chance(0.85)) for (const other of world.nodes) world.network.reset(node, other);
    // The other nodes may be unable to elect a leader.
    this.#after(1.25 * this.#electionTimeoutMs, () => {
      if (isolation !== this.#isolation) return;
      this.#endIsolation();
      // The node may still lead, and its term would then never end.
      if (this.#term?.node === node) this.#term = undefined;
    });
  }

  #endIsolation(): void {
    if (this.#isolation === undefined) return;
    this.#reach.mend(this.#isolation.cut);
    this.#isolation = undefined;
    this.#world.act('mend', 'world', 'the isolation of the former leader ends');
  }

  #mayCrash(node: NodeId): void {
    if (!this.#random.chance(this.#settings.crashChance)) return;
    this.#after(this.#random.pick(crashDelaysMs), () => this.#crash(node));
  }

  #crash(node: NodeId): void {
    const world = this.#world;
    if (world.host(node).state === 'off') return;
    world.crash(node);
    this.#after(this.#random.pick(downMs), () => world.host(node).state === 'off' && world.restart(node));
  }

  #after(delayMs: number, run: () => void): void {
    this.#world.timeline.after(delayMs, () => this.#isOn && run());
  }
}
