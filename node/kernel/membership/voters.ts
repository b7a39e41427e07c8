import { majorityOf } from '../../../consensus/quorum.ts';
import type { NodeId } from '../wire/message.ts';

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

/** What the leader knows at one moment. */
export interface VoterPicture {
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
export interface VoterChange {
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
export function nextVoterChange(picture: VoterPicture, rules: VoterRules): VoterChange | undefined {
  const { voters } = picture;
  const barred = voters.find(
    (node) =>
      node !== picture.self && picture.members.get(node)?.mayVote === false && hasMajorityWithout(picture, node),
  );
  if (barred !== undefined) return { node: barred, votes: false, reason: 'it is being removed, or may not vote' };
  const lost = lostVoters(picture, rules);
  const [first] = lost;
  // The replacement of a dead voter is added before that voter is removed, so for a moment there is one voter more.
  if (voters.length < rules.votersMax + (first === undefined ? 0 : 1)) {
    const vacancy =
      first === undefined
        ? `there were ${voters.length} of ${rules.votersMax} voters`
        : `voter ${nameIn(picture, first)} ${howLost(picture.members.get(first))}`;
    const added = addition(picture, rules, vacancy);
    if (added !== undefined) return added;
  }
  if (first !== undefined) {
    if (!isGain(voters.length, lost.length, rules) || !mayGo(picture, first)) return undefined;
    const how = picture.members.get(first)?.membership === 'alive' ? 'without an answer' : 'dead';
    return { node: first, votes: false, reason: `${how} for more than ${rules.voterGraceMs / 1_000} s` };
  }
  // While a voter is down, any other change could cost the majority.
  if (!voters.every((voter) => isWell(picture.members.get(voter)))) return undefined;
  if (voters.some((voter) => picture.members.get(voter)?.draining)) return handOver(picture, rules);
  return voters.length > rules.votersMax ? removal(picture, rules) : swap(picture, rules);
}

/** Why a member does not vote, for people. */
export function whyNoVoter(picture: VoterPicture, rules: VoterRules, node: NodeId): string {
  const member = picture.members.get(node);
  if (member === undefined) return 'it is no member';
  if (member.membership !== 'alive') return member.membership === 'left' ? 'it left' : 'it is dead';
  if (!member.mayVote) return 'it may not vote';
  if (picture.voters.length >= rules.votersMax && lostVoters(picture, rules).length === 0) {
    return `${picture.voters.length} voters are enough`;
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
function lostVoters({ self, voters, members }: VoterPicture, { voterGraceMs }: VoterRules): NodeId[] {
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
function mayGo(picture: VoterPicture, node: NodeId): boolean {
  const gone = picture.members.get(node);
  if (gone?.membership !== 'alive' && gone?.answers) return false;
  return hasMajorityWithout(picture, node);
}

/** Whether the other voters that answer are a majority of the other voters. */
export function hasMajorityWithout({ voters, members }: VoterPicture, node: NodeId): boolean {
  const remaining = voters.filter((voter) => voter !== node);
  const answering = remaining.filter((voter) => members.get(voter)?.answers).length;
  return answering >= majorityOf(remaining.length);
}

const isWell = (member: VoterCandidate | undefined): boolean =>
  member?.membership === 'alive' && member.answers && !member.suspect;

/** The change that adds the best learner, if the voters that answer are a majority with it. */
function addition(picture: VoterPicture, rules: VoterRules, reason: string): VoterChange | undefined {
  const best = bestLearner(picture, rules);
  if (best === undefined) return undefined;
  const answering = picture.voters.filter((voter) => picture.members.get(voter)?.answers).length;
  if (answering + 1 < majorityOf(picture.voters.length + 1)) return undefined;
  return { node: best.node, votes: true, reason };
}

/** The living members that may vote and do not. */
function learnersIn({ voters, members, eligible }: VoterPicture): VoterCandidate[] {
  return [...eligible.values()]
    .flat()
    .flatMap((node) => members.get(node) ?? [])
    .filter(({ node, membership, mayVote }) => !voters.includes(node) && membership === 'alive' && mayVote);
}

const byStability = (a: VoterCandidate, b: VoterCandidate): number =>
  Number(a.wasAccused) - Number(b.wasAccused) || a.since - b.since;

/** The learner of the site with the fewest living voters, then the most stable one, then the one with the lowest id. */
function bestLearner(picture: VoterPicture, rules: VoterRules): VoterCandidate | undefined {
  const held = votersBySite(picture);
  const of = ({ site }: VoterCandidate): number => held.get(site) ?? 0;
  return learnersIn(picture)
    .filter((member) => whyUnfit(member, rules) === undefined)
    .sort((a, b) => of(a) - of(b) || byStability(a, b) || (a.node < b.node ? -1 : 1))[0];
}

/**
 * The next change for voters that drain. A draining voter is removed at once where that makes the majority smaller;
 * otherwise a replacement is added first. Without a replacement, and when no other voter drains, it keeps its vote. A
 * leader that drains transfers the leadership first.
 */
function handOver(picture: VoterPicture, rules: VoterRules): VoterChange | undefined {
  const { voters, members, self } = picture;
  const draining = voters.filter((voter) => members.get(voter)?.draining);
  if (draining.length === voters.length && bestLearner(picture, rules) === undefined) return undefined;
  if (voters.length % 2 === 1 && voters.length <= rules.votersMax) {
    const more = addition(picture, rules, `voter ${nameIn(picture, draining[0] ?? '')} is drained`);
    // Removing a single voter would leave an even number. Two are removed one after the other, and the majority gets
    // smaller.
    const mayShrink = draining.length > 1 && voters.length - draining.length > 1 && !hasSpare(picture, rules);
    if (more !== undefined || !mayShrink) return more;
  }
  const gone = draining.find((voter) => voter !== self);
  return gone !== undefined && mayGo(picture, gone) ? { node: gone, votes: false, reason: 'it is drained' } : undefined;
}

/** Whether another member could become a voter, even if not at this moment. */
const hasSpare = (picture: VoterPicture, { voterGraceMs }: VoterRules): boolean =>
  learnersIn(picture).some(({ draining, suspect, silentMs }) => !draining && !suspect && silentMs < voterGraceMs);

/**
 * The change that removes a surplus voter: of the site with the most voters, the least stable one, then the highest id;
 * never the leader.
 */
function removal(picture: VoterPicture, { votersMax }: VoterRules): VoterChange | undefined {
  const [least] = crowded(picture);
  if (least === undefined || !mayGo(picture, least.node)) return undefined;
  const count = votersBySite(picture).get(least.site) ?? 0;
  const reason = `there were ${picture.voters.length} voters, ${votersMax} are enough, and site ${least.site} had ${count}`;
  return { node: least.node, votes: false, reason };
}

function crowded(picture: VoterPicture): VoterCandidate[] {
  const held = votersBySite(picture);
  const of = ({ site }: VoterCandidate): number => held.get(site) ?? 0;
  return picture.voters
    .filter((voter) => voter !== picture.self)
    .flatMap((voter) => picture.members.get(voter) ?? [])
    .sort((a, b) => of(b) - of(a) || b.since - a.since || (a.node > b.node ? -1 : 1));
}

/**
 * The change that adds a voter as the first half of a swap that evens out the sites; `removal` is the second half.
 * Swaps are at least `voterSwapPauseMs` apart.
 */
function swap(picture: VoterPicture, rules: VoterRules): VoterChange | undefined {
  if (picture.voters.length < rules.votersMax || picture.calmMs < rules.voterSwapPauseMs) return undefined;
  const held = votersBySite(picture);
  const [most] = crowded(picture);
  if (most === undefined) return undefined;
  const many = held.get(most.site) ?? 0;
  const eligible = new Map([...picture.eligible].filter(([site]) => many - (held.get(site) ?? 0) >= 2));
  const best = bestLearner({ ...picture, eligible }, rules);
  if (best === undefined) return undefined;
  const few = held.get(best.site) ?? 0;
  return addition(picture, rules, `site ${best.site} had ${few} of the voters, site ${most.site} ${many}`);
}

/** Living voters by site. Dead voters do not count, because they are to be replaced. */
function votersBySite({ voters, members }: VoterPicture): Map<string, number> {
  const held = new Map<string, number>();
  for (const voter of voters) {
    const member = members.get(voter);
    if (member?.membership === 'alive') held.set(member.site, (held.get(member.site) ?? 0) + 1);
  }
  return held;
}

function nameIn({ members }: VoterPicture, node: NodeId): string {
  return members.get(node)?.name ?? node.slice(-8);
}
