import type { Configuration } from '../../../consensus/configuration.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import type { Changes } from '../../lib/change-feed.ts';
import type { Context } from '../interface/context.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { silenceFactor } from '../log/timeouts.ts';
import type { Member } from '../state/cluster-state.ts';
import { nameOf } from '../state/members.ts';
import type { NodeId } from '../wire/message.ts';
import type { Detector } from './detector.ts';

/** A member, with everything that counts for the choice of voters. Times are in ms, as observed by this leader. */
export interface VoterCandidate {
  node: NodeId;
  name: string;
  site: string;
  membership: 'alive' | 'dead' | 'left';
  /**
   * Log index of the last change of its membership or start. Of two members, the one with the lower index is the more
   * stable.
   */
  since: number;
  suspect: boolean;
  /** Whether a single other member has suspected it, so that their link may be broken. */
  wasAccused: boolean;
  /** False for a member whose invitation gave it no vote, and for one that is being removed. */
  mayVote: boolean;
  /** Whether the member is being drained, and so is to give its vote to another one. */
  draining: boolean;
  /** Whether the member answered the leader a moment ago. */
  answers: boolean;
  /** Number of log entries that the member lacks; undefined while the leader does not know the member's log. */
  behind: number | undefined;
  /** How long the member has been alive without a restart or a suspicion; 0 when it is dead or suspected. */
  stableMs: number;
  /** How long the member has not been alive; 0 when it is. */
  deadMs: number;
  /** How long the member has been alive without an answer to this leader, ÷ `silenceFactor`; 0 when it is not alive. */
  silentMs: number;
}

/** The leader's view of the members at one moment: the input of `nextVoterChange`. */
export interface VoterView {
  /** The leader, which never removes itself. */
  self: NodeId;
  voters: readonly NodeId[];
  members: Pick<ReadonlyMap<NodeId, VoterCandidate>, 'get'>;
  /** The living members that may get a vote, by site. They are looked at only when a voter is wanted. */
  eligible: ReadonlyMap<string, readonly NodeId[]>;
  /** Time since the voters last changed, ms. */
  calmMs: number;
}

export interface VoterRules {
  votersMax: number;
  voterGraceMs: number;
  voterSettleMs: number;
  voterSwapPauseMs: number;
}

/** One voter to add or to remove, and the reason. Its text stays the same as long as the reason does. */
interface VoterChange {
  node: NodeId;
  votes: boolean;
  reason: string;
}

/** A learner has caught up when it lacks at most this many entries. */
const behindMax = 16;

/**
 * The next single step towards `votersMax` voters that are spread over the sites. Returns undefined when nothing needs
 * to change, or when a step could endanger the majority. The function is pure, and repeated steps come to an end.
 */
export function nextVoterChange(view: VoterView, rules: VoterRules): VoterChange | undefined {
  const { voters } = view;
  const barred = voters.find(
    (node) => node !== view.self && view.members.get(node)?.mayVote === false && hasMajorityWithout(view, node),
  );
  if (barred !== undefined) return { node: barred, votes: false, reason: 'it is being removed, or may not vote' };
  const lost = lostVoters(view, rules);
  const [first] = lost;
  // The replacement of a dead voter is added before that voter is removed, so for a moment there is one voter more.
  if (voters.length < rules.votersMax + (first === undefined ? 0 : 1)) {
    const vacancy =
      first === undefined
        ? `there were ${voters.length} of ${rules.votersMax} voters`
        : `voter ${nameIn(view, first)} ${howLost(view.members.get(first))}`;
    const added = addition(view, rules, vacancy);
    if (added !== undefined) return added;
  }
  if (first !== undefined) {
    if (!isGain(voters.length, lost.length, rules) || !mayRemove(view, first)) return undefined;
    const how = view.members.get(first)?.membership === 'alive' ? 'without an answer' : 'dead';
    return { node: first, votes: false, reason: `${how} for more than ${rules.voterGraceMs / 1_000} s` };
  }
  // While a voter is down, any other change could cost the majority.
  if (!voters.every((voter) => isHealthy(view.members.get(voter)))) return undefined;
  if (voters.some((voter) => view.members.get(voter)?.draining)) return handOver(view, rules);
  return voters.length > rules.votersMax ? removal(view, rules) : swap(view, rules);
}

/** Why a member does not vote, for people. */
export function whyNoVoter(view: VoterView, rules: VoterRules, node: NodeId): string {
  const member = view.members.get(node);
  if (member === undefined) return 'it is no member';
  if (member.membership !== 'alive') return member.membership === 'left' ? 'it left' : 'it is dead';
  if (!member.mayVote) return 'it may not vote';
  if (view.voters.length >= rules.votersMax && lostVoters(view, rules).length === 0) {
    return `${view.voters.length} voters are enough`;
  }
  return whyUnfit(member, rules) ?? 'next in turn';
}

function whyUnfit(member: VoterCandidate, { voterSettleMs }: VoterRules): string | undefined {
  const { suspect, draining, behind, answers, stableMs } = member;
  if (draining) return 'draining';
  if (suspect) return 'suspected to be down';
  if (behind === undefined) return 'has not reported its log yet';
  if (behind > behindMax) return `still catching up, ${behind} entries behind`;
  if (!answers) return 'does not answer the leader';
  if (stableMs < voterSettleMs) return `alive for ${Math.floor(stableMs / 1_000)} s only`;
  return undefined;
}

/** Chooses the founding voters of a new cluster, the founder among them: spread over sites, then by the lowest id. */
export function chooseFounders(founder: NodeId, siteOf: ReadonlyMap<NodeId, string>, count: number): NodeId[] {
  const chosen = [founder];
  const left = [...siteOf.keys()].filter((node) => node !== founder).sort();
  while (chosen.length < count && left.length > 0) {
    const held = (node: NodeId): number => chosen.filter((one) => siteOf.get(one) === siteOf.get(node)).length;
    const next = left.reduce((best, node) => (held(node) < held(best) ? node : best));
    chosen.push(next);
    left.splice(left.indexOf(next), 1);
  }
  return chosen;
}

/**
 * Voters that have been dead or silent for long enough to be replaced. The voter that died first comes first: it is the
 * least likely to come back, and removing one that does come back could cost the majority. A voter that others reach
 * but that does not answer the leader, because its disk hangs or a link is cut, is as useless to the majority as a dead
 * one.
 */
function lostVoters({ self, voters, members }: VoterView, { voterGraceMs }: VoterRules): NodeId[] {
  const isDead = ({ membership }: VoterCandidate): boolean => membership !== 'alive';
  return voters
    .flatMap((node) => members.get(node) ?? [])
    .filter(({ node, deadMs, silentMs }) => node !== self && Math.max(deadMs, silentMs) >= voterGraceMs)
    .sort((a, b) => Number(isDead(b)) - Number(isDead(a)) || (isDead(a) ? a.since - b.since : b.silentMs - a.silentMs))
    .map(({ node }) => node);
}

function howLost(member: VoterCandidate | undefined): string {
  if (member?.membership === 'alive') return 'does not answer';
  return member?.membership === 'left' ? 'left' : 'died';
}

/**
 * Whether the removal of a lost voter gains anything. A dead voter that comes back counts again, so it is removed only
 * when a replacement votes, or when the majority gets smaller, now or with the next removal.
 */
function isGain(voters: number, lost: number, { votersMax }: VoterRules): boolean {
  return voters > votersMax || (voters > 3 && (voters % 2 === 0 || lost > 1));
}

/**
 * Whether a voter can be removed safely: the others that answer are a majority without it. A voter that is dead in the
 * log but answers is back, and stays.
 */
function mayRemove(view: VoterView, node: NodeId): boolean {
  const gone = view.members.get(node);
  if (gone?.membership !== 'alive' && gone?.answers) return false;
  return hasMajorityWithout(view, node);
}

/** Whether the other voters that answer are a majority of the other voters. */
function hasMajorityWithout({ voters, members }: VoterView, node: NodeId): boolean {
  const remaining = voters.filter((voter) => voter !== node);
  const answering = remaining.filter((voter) => members.get(voter)?.answers).length;
  return answering >= majorityOf(remaining.length);
}

const isHealthy = (member: VoterCandidate | undefined): boolean =>
  member?.membership === 'alive' && member.answers && !member.suspect;

/** The change that adds the best learner, if the voters that answer are a majority with it. */
function addition(view: VoterView, rules: VoterRules, reason: string): VoterChange | undefined {
  const best = bestLearner(view, rules);
  if (best === undefined) return undefined;
  const answering = view.voters.filter((voter) => view.members.get(voter)?.answers).length;
  if (answering + 1 < majorityOf(view.voters.length + 1)) return undefined;
  return { node: best.node, votes: true, reason };
}

/** The living members that may vote and do not. */
function learnersIn({ voters, members, eligible }: VoterView): VoterCandidate[] {
  return [...eligible.values()]
    .flat()
    .flatMap((node) => members.get(node) ?? [])
    .filter(({ node, membership, mayVote }) => !voters.includes(node) && membership === 'alive' && mayVote);
}

const byStability = (a: VoterCandidate, b: VoterCandidate): number =>
  Number(a.wasAccused) - Number(b.wasAccused) || a.since - b.since;

/** The learner of the site with the fewest living voters, then the most stable one, then the one with the lowest id. */
function bestLearner(view: VoterView, rules: VoterRules): VoterCandidate | undefined {
  const held = votersBySite(view);
  const of = ({ site }: VoterCandidate): number => held.get(site) ?? 0;
  return learnersIn(view)
    .filter((member) => whyUnfit(member, rules) === undefined)
    .sort((a, b) => of(a) - of(b) || byStability(a, b) || (a.node < b.node ? -1 : 1))[0];
}

/**
 * The next change for voters that drain. A draining voter is removed at once where that makes the majority smaller;
 * otherwise a replacement is added first. Without a replacement, and when no other voter drains, it keeps its vote. A
 * leader that drains transfers the leadership first.
 */
function handOver(view: VoterView, rules: VoterRules): VoterChange | undefined {
  const { voters, members, self } = view;
  const draining = voters.filter((voter) => members.get(voter)?.draining);
  if (draining.length === voters.length && bestLearner(view, rules) === undefined) return undefined;
  if (voters.length % 2 === 1 && voters.length <= rules.votersMax) {
    const more = addition(view, rules, `voter ${nameIn(view, draining[0] ?? '')} is drained`);
    // Removing a single voter would leave an even number. Two are removed one after the other, and the majority gets
    // smaller.
    const mayShrink = draining.length > 1 && voters.length - draining.length > 1 && !hasSpare(view, rules);
    if (more !== undefined || !mayShrink) return more;
  }
  const gone = draining.find((voter) => voter !== self);
  return gone !== undefined && mayRemove(view, gone)
    ? { node: gone, votes: false, reason: 'it is drained' }
    : undefined;
}

/** Whether another member could become a voter, even if not at this moment. */
const hasSpare = (view: VoterView, { voterGraceMs }: VoterRules): boolean =>
  learnersIn(view).some(({ draining, suspect, silentMs }) => !draining && !suspect && silentMs < voterGraceMs);

/**
 * The change that removes a surplus voter: of the site with the most voters, the least stable one, then the highest id;
 * never the leader.
 */
function removal(view: VoterView, { votersMax }: VoterRules): VoterChange | undefined {
  const [least] = crowded(view);
  if (least === undefined || !mayRemove(view, least.node)) return undefined;
  const count = votersBySite(view).get(least.site) ?? 0;
  const reason = `there were ${view.voters.length} voters, ${votersMax} are enough, and site ${least.site} had ${count}`;
  return { node: least.node, votes: false, reason };
}

function crowded(view: VoterView): VoterCandidate[] {
  const held = votersBySite(view);
  const of = ({ site }: VoterCandidate): number => held.get(site) ?? 0;
  return view.voters
    .filter((voter) => voter !== view.self)
    .flatMap((voter) => view.members.get(voter) ?? [])
    .sort((a, b) => of(b) - of(a) || b.since - a.since || (a.node > b.node ? -1 : 1));
}

/**
 * The change that adds a voter as the first half of a swap that evens out the sites; `removal` is the second half.
 * Swaps are at least `voterSwapPauseMs` apart.
 */
function swap(view: VoterView, rules: VoterRules): VoterChange | undefined {
  if (view.voters.length < rules.votersMax || view.calmMs < rules.voterSwapPauseMs) return undefined;
  const held = votersBySite(view);
  const [most] = crowded(view);
  if (most === undefined) return undefined;
  const many = held.get(most.site) ?? 0;
  const eligible = new Map([...view.eligible].filter(([site]) => many - (held.get(site) ?? 0) >= 2));
  const best = bestLearner({ ...view, eligible }, rules);
  if (best === undefined) return undefined;
  const few = held.get(best.site) ?? 0;
  return addition(view, rules, `site ${best.site} had ${few} of the voters, site ${most.site} ${many}`);
}

/** Living voters by site. Dead voters do not count, because they are to be replaced. */
function votersBySite({ voters, members }: VoterView): Map<string, number> {
  const held = new Map<string, number>();
  for (const voter of voters) {
    const member = members.get(voter);
    if (member?.membership === 'alive') held.set(member.site, (held.get(member.site) ?? 0) + 1);
  }
  return held;
}

function nameIn({ members }: VoterView, node: NodeId): string {
  return members.get(node)?.name ?? node.slice(-8);
}

/** A voter answers if its last heartbeat response is younger than this, ms. */
const answeringMs = 400;
/** The same for a learner, ms: some are served by a relay, which reports their answers with its next one. */
const learnerAnsweringMs = 600;
/**
 * Pause between two changes of learners, ms per learner. Every node gets each configuration, with the ids of all
 * members: where many nodes join together, one configuration admits several.
 */
const pauseMsPerLearner = 2;
/** A node that has left stays a learner for several heartbeats, ms. */
const leftLearnerMs = 2_000;
/** This many new learners at once are a mass join. Their handshakes will keep a machine busy that they share. */
const massJoinNodes = 4;

/** Since when a node has been alive and unsuspected, ms, and with which boot number. */
interface Stability {
  boot: number;
  sinceMs: number;
  /** The one member that has suspected the node since then. */
  accuser?: NodeId | undefined;
}

/**
 * Keeps the Raft configuration up to date while this node leads. New members become learners, and as many of them as
 * needed become voters, one change at a time. The reason for a change of voters goes into the log right before it.
 */
export class VoterChanges {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #detector: Detector;
  /** For how long this leader has known that a node is not alive, ms; 0 for one that is. */
  readonly #deadForMs: (node: NodeId) => number;
  readonly #stable = new Map<NodeId, Stability>();
  /** Nodes that were suspected at the last pass. */
  #suspected: readonly NodeId[] = [];
  readonly #changes: Changes;
  readonly #eligible: () => VoterView['eligible'];
  /** The members and the configuration of the last time that these agreed. */
  #agreed: { version: number; configuration: Configuration } | undefined;
  #changedMs: number | undefined;
  #learnersChangedMs = Number.NEGATIVE_INFINITY;
  #lastVoters: readonly NodeId[] = [];
  #ledSinceMs: number | undefined;
  /** Nodes whose removal an operator has asked for: they lose their vote at once, and get none. */
  beingRemoved: ReadonlySet<NodeId> = new Set();

  constructor(context: Context, log: ReplicatedLog, detector: Detector, deadForMs: (node: NodeId) => number) {
    this.#context = context;
    this.#log = log;
    this.#detector = detector;
    this.#deadForMs = deadForMs;
    const { members, admissions } = log.state;
    this.#changes = members.watch();
    this.#eligible = members.derive(() => {
      const nodes = members.alive().flatMap(({ node }) => (admissions.mayVote(node) ? node : []));
      return Map.groupBy(nodes, (node) => members.get(node)?.profile.site ?? '');
    });
  }

  /** Makes the next change, if one is due and the previous one is done. */
  tick(): void {
    this.#observe();
    if (this.#changeLearners()) return;
    const change = nextVoterChange(this.#view(), this.#context.settings);
    if (change !== undefined) this.#make(change);
    else this.#replaceStaleNote();
  }

  /**
   * Returns a function that says why a member does not vote; undefined when this node does not lead, and so does not
   * know.
   */
  whyNot(): ((node: NodeId) => string) | undefined {
    if (!this.#log.isReady()) return undefined;
    const view = this.#view();
    return (node) => whyNoVoter(view, this.#context.settings, node);
  }

  /** The other voters that do not answer, if the rest would be no majority without this node; undefined otherwise. */
  silentWithout(node: NodeId): NodeId[] | undefined {
    const view = this.#view();
    if (hasMajorityWithout(view, node)) return undefined;
    return view.voters.filter((voter) => voter !== node && !view.members.get(voter)?.answers);
  }

  #observe(): void {
    const { nowMs } = this.#context;
    const { state, raft } = this.#log;
    this.#ledSinceMs ??= nowMs;
    const before = this.#suspected;
    this.#suspected = this.#detector.suspected();
    for (const node of [...this.#changes.take(this.#stable), ...before, ...this.#suspected]) {
      const { boot = 0, membership } = state.members.get(node) ?? {};
      const known = this.#stable.get(node);
      const stability: Stability = known?.boot === boot ? known : { boot, sinceMs: nowMs };
      stability.accuser ??= this.#detector.accusers(node)[0];
      if (membership !== 'alive' || this.#isSuspect(node)) this.#stable.delete(node);
      else this.#stable.set(node, stability);
    }
    const { voters } = raft.configuration();
    const isSame =
      voters.length === this.#lastVoters.length && voters.every((voter) => this.#lastVoters.includes(voter));
    if (isSame && this.#changedMs !== undefined) return;
    this.#lastVoters = voters;
    this.#changedMs = nowMs;
  }

  /** Adds new members as learners, and removes learners that left or were forgotten. Returns whether there were any. */
  #changeLearners(): boolean {
    const { raft, state } = this.#log;
    const { nowMs } = this.#context;
    const configuration = raft.configuration();
    const { voters, learners } = configuration;
    const { version } = state.members;
    if (this.#agreed?.version === version && this.#agreed.configuration === configuration) return false;
    if (nowMs - this.#learnersChangedMs < learners.length * pauseMsPerLearner) return false;
    const known = new Set([...voters, ...learners]);
    const unknown = state.alive().filter(({ node }) => !known.has(node));
    const left = learners.filter((node) => (state.members.get(node)?.membership ?? 'left') === 'left');
    const gone = left.filter((node) => !this.#hasJustLeft(node));
    if (unknown.length === 0 && gone.length === 0) {
      if (left.length === 0) this.#agreed = { version, configuration };
      return false;
    }
    this.#learnersChangedMs = nowMs;
    const kept = learners.filter((node) => !gone.includes(node));
    this.#log.changeConfiguration({ voters, learners: [...kept, ...unknown.map(({ node }) => node)] });
    if (unknown.length >= massJoinNodes) raft.expectLoad(nowMs);
    return true;
  }

  /** A node that has just left stays a learner: it exits only when it has applied the entry of its departure. */
  #hasJustLeft(node: NodeId): boolean {
    const { members, admissions } = this.#log.state;
    return members.has(node) && !admissions.removals.has(node) && this.#deadForMs(node) < leftLearnerMs;
  }

  /**
   * Writes the reason to the log first and makes the change after that, so that every reader finds both, also under the
   * next leader.
   */
  #make({ node, votes, reason }: VoterChange): void {
    const { raft, state } = this.#log;
    const noted = state.voterNote;
    if (noted?.node === node && noted.votes === votes && noted.reason === reason) {
      const { voters, learners } = raft.configuration();
      const others = learners.filter((learner) => learner !== node);
      this.#log.changeConfiguration(
        votes
          ? { voters: [...voters, node], learners: others }
          : { voters: voters.filter((voter) => voter !== node), learners: [...others, node] },
      );
    } else this.#log.proposeOnce('voters', 'note', { kind: 'voterNote', node, votes, reason });
  }

  /**
   * The member named in `state.voterNote` is never forgotten, so a node that died before its promotion would stay until
   * the next change of voters. No command clears `voterNote`, so the leader overwrites it with one about itself.
   */
  #replaceStaleNote(): void {
    const { raft, state } = this.#log;
    const { self } = this.#context;
    const { node } = state.voterNote ?? {};
    if (node === undefined || state.isAlive(node) || state.voters.has(node) || !state.isAlive(self)) return;
    // The node's promotion is in the log already, and applying it clears `voterNote`.
    if (raft.configuration().voters.includes(node)) return;
    const reason = `${nameOf(state, node)} is gone and gets no vote`;
    this.#log.proposeOnce('voters', 'note', { kind: 'voterNote', node: self, votes: true, reason });
  }

  #view(): VoterView {
    const { raft, state } = this.#log;
    const { self, nowMs } = this.#context;
    const { voters } = raft.configuration();
    const get = (node: NodeId): VoterCandidate | undefined => {
      const member = state.members.get(node);
      if (member !== undefined) return this.#candidate(member);
      return voters.includes(node) ? this.#stranger(node) : undefined;
    };
    const calmMs = nowMs - (this.#changedMs ?? nowMs);
    return { self, voters, members: { get }, eligible: this.#eligible(), calmMs };
  }

  /**
   * A founding voter that is not a member yet. If it lost its disk before it joined, it never becomes one, and its vote
   * goes to another node.
   */
  #stranger(node: NodeId): VoterCandidate {
    const { lastAckMs } = this.#log.raft.progress().get(node) ?? {};
    return {
      node,
      name: nameOf(this.#log.state, node),
      site: '',
      membership: 'dead',
      since: 0,
      suspect: true,
      wasAccused: false,
      mayVote: this.#mayVote(node),
      draining: false,
      answers: this.#answers(node, answeringMs),
      behind: undefined,
      stableMs: 0,
      deadMs: this.#silentForMs(lastAckMs),
      silentMs: 0,
    };
  }

  #candidate({ node, boot, profile, membership, since, drain }: Member): VoterCandidate {
    const { raft } = this.#log;
    const { self, nowMs } = this.#context;
    const progress = raft.progress().get(node);
    const stable = this.#stable.get(node);
    const matched = node === self ? raft.lastIndex : (progress?.matchIndex ?? 0);
    const answersWithinMs = raft.configuration().voters.includes(node)
      ? answeringMs
      : learnerAnsweringMs + raft.learnerReplyDelayMs;
    return {
      node,
      name: profile.name,
      site: profile.site,
      membership,
      since,
      suspect: this.#isSuspect(node),
      wasAccused: stable?.accuser !== undefined,
      mayVote: this.#mayVote(node),
      draining: drain !== undefined,
      answers: this.#answers(node, answersWithinMs),
      behind: matched > 0 ? raft.lastIndex - matched : undefined,
      stableMs: stable?.boot === boot ? nowMs - stable.sinceMs : 0,
      deadMs: this.#deadForMs(node),
      silentMs:
        membership === 'alive' && node !== self ? this.#silentForMs(progress?.lastAckMs) / silenceFactor(raft) : 0,
    };
  }

  #answers(node: NodeId, withinMs: number): boolean {
    const { self, nowMs } = this.#context;
    const lastAckMs = this.#log.raft.progress().get(node)?.lastAckMs ?? Number.NEGATIVE_INFINITY;
    return node === self || nowMs - lastAckMs < withinMs;
  }

  /** Time since a node last answered this leader, ms; since the beginning of the leadership if it never did. */
  #silentForMs(lastAckMs = Number.NEGATIVE_INFINITY): number {
    const { nowMs } = this.#context;
    return nowMs - Math.max(lastAckMs, this.#ledSinceMs ?? nowMs);
  }

  #mayVote(node: NodeId): boolean {
    return this.#log.state.admissions.mayVote(node) && !this.beingRemoved.has(node);
  }

  /**
   * The suspicion of a single other member does not count. The link between the two may be broken for good, and a voter
   * with one broken link is better than a dead one. A node refutes each suspicion, so the first accuser is remembered.
   */
  #isSuspect(node: NodeId): boolean {
    const accusers = this.#detector.accusers(node);
    const first = this.#stable.get(node)?.accuser ?? accusers[0];
    return this.#detector.isSuspect(node) || accusers.some((accuser) => accuser !== first);
  }
}
