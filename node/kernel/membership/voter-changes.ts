import type { Configuration } from '../../../consensus/configuration.ts';
import type { Changes } from '../../lib/change-feed.ts';
import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import { silenceFactor } from '../log/timeouts.ts';
import type { Member } from '../state/cluster-state.ts';
import { nameOf } from '../state/member-name.ts';
import type { NodeId } from '../wire/message.ts';
import type { Detector } from './detector.ts';
import {
  hasMajorityWithout,
  nextVoterChange,
  type VoterCandidate,
  type VoterChange,
  type VoterPicture,
  whyNoVoter,
} from './voters.ts';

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
/** So many new learners at once are a mass join. Their handshakes will keep a machine busy that they share. */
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
  readonly #decisions: Decisions;
  readonly #detector: Detector;
  /** For how long this leader has known that a node is not alive, ms; 0 for one that is. */
  readonly #deadForMs: (node: NodeId) => number;
  readonly #stable = new Map<NodeId, Stability>();
  /** Nodes that were suspected at the last pass. */
  #suspected: readonly NodeId[] = [];
  readonly #changes: Changes;
  readonly #eligible: () => VoterPicture['eligible'];
  /** The members and the configuration of the last time that these agreed. */
  #agreed: { version: number; configuration: Configuration } | undefined;
  #changedMs: number | undefined;
  #learnersChangedMs = Number.NEGATIVE_INFINITY;
  #lastVoters: readonly NodeId[] = [];
  #ledSinceMs: number | undefined;
  /** Nodes whose removal an operator has asked for: they lose their vote at once, and get none. */
  beingRemoved: ReadonlySet<NodeId> = new Set();

  constructor(context: Context, decisions: Decisions, detector: Detector, deadForMs: (node: NodeId) => number) {
    this.#context = context;
    this.#decisions = decisions;
    this.#detector = detector;
    this.#deadForMs = deadForMs;
    const { members, admissions } = decisions.state;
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
    const change = nextVoterChange(this.#picture(), this.#context.settings);
    if (change !== undefined) this.#make(change);
    else this.#replaceStaleNote();
  }

  /**
   * Returns a function that says why a member does not vote; undefined when this node does not lead, and so does not
   * know.
   */
  whyNot(): ((node: NodeId) => string) | undefined {
    if (!this.#decisions.isReady()) return undefined;
    const picture = this.#picture();
    return (node) => whyNoVoter(picture, this.#context.settings, node);
  }

  /** The other voters that do not answer, if the rest would be no majority without this node; undefined otherwise. */
  silentWithout(node: NodeId): NodeId[] | undefined {
    const picture = this.#picture();
    if (hasMajorityWithout(picture, node)) return undefined;
    return picture.voters.filter((voter) => voter !== node && !picture.members.get(voter)?.answers);
  }

  #observe(): void {
    const { nowMs } = this.#context;
    const { state, raft } = this.#decisions;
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
    const { raft, state } = this.#decisions;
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
    this.#decisions.changeConfiguration({ voters, learners: [...kept, ...unknown.map(({ node }) => node)] });
    if (unknown.length >= massJoinNodes) raft.expectLoad(nowMs);
    return true;
  }

  /** A node that has just left stays a learner: it exits only when it has applied the entry of its departure. */
  #hasJustLeft(node: NodeId): boolean {
    const { members, admissions } = this.#decisions.state;
    return members.has(node) && !admissions.removals.has(node) && this.#deadForMs(node) < leftLearnerMs;
  }

  /**
   * Writes the reason to the log first and makes the change after that, so that every reader finds both, also under the
   * next leader.
   */
  #make({ node, votes, reason }: VoterChange): void {
    const { raft, state } = this.#decisions;
    const noted = state.voterNote;
    if (noted?.node === node && noted.votes === votes && noted.reason === reason) {
      const { voters, learners } = raft.configuration();
      const others = learners.filter((learner) => learner !== node);
      this.#decisions.changeConfiguration(
        votes
          ? { voters: [...voters, node], learners: others }
          : { voters: voters.filter((voter) => voter !== node), learners: [...others, node] },
      );
    } else this.#decisions.proposeOnce('voters', 'note', { kind: 'voterNote', node, votes, reason });
  }

  /**
   * The cluster does not forget the member that the last note names, so a node that died before its vote would stay until
   * the next change of voters. No command deletes a note, so the leader
   * replaces the note with one about its own vote.
   */
  #replaceStaleNote(): void {
    const { raft, state } = this.#decisions;
    const { self } = this.#context;
    const { node } = state.voterNote ?? {};
    if (node === undefined || state.isAlive(node) || state.voters.has(node) || !state.isAlive(self)) return;
    // The node's promotion is in the log already, and applying it deletes the note.
    if (raft.configuration().voters.includes(node)) return;
    const reason = `${nameOf(state, node)} is gone and gets no vote`;
    this.#decisions.proposeOnce('voters', 'note', { kind: 'voterNote', node: self, votes: true, reason });
  }

  #picture(): VoterPicture {
    const { raft, state } = this.#decisions;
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
    const { lastAckMs } = this.#decisions.raft.progress().get(node) ?? {};
    return {
      node,
      name: nameOf(this.#decisions.state, node),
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
    const { raft } = this.#decisions;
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
    const lastAckMs = this.#decisions.raft.progress().get(node)?.lastAckMs ?? Number.NEGATIVE_INFINITY;
    return node === self || nowMs - lastAckMs < withinMs;
  }

  /** Time since a node last answered this leader, ms; since the beginning of the leadership if it never did. */
  #silentForMs(lastAckMs = Number.NEGATIVE_INFINITY): number {
    const { nowMs } = this.#context;
    return nowMs - Math.max(lastAckMs, this.#ledSinceMs ?? nowMs);
  }

  #mayVote(node: NodeId): boolean {
    return this.#decisions.state.admissions.mayVote(node) && !this.beingRemoved.has(node);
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
