import { isLearner } from './configuration.ts';
import { Failover, failoverRank } from './failover.ts';
import type { RaftMessage, VoteReply, VoteRequest } from './message.ts';
import { majorityOf } from './quorum.ts';
import type { State } from './state.ts';

/** Role changes that an election requests from the node. */
export interface Transitions {
  /** Become a follower in this term; `leader` is '' when it is unknown. */
  follow(term: number, leader: string): void;
  /**
   * Become the leader: `granters` gave their votes, which were requested at `sinceMs`. `reason`: why there was an
   * election.
   */
  lead(granters: ReadonlySet<string>, sinceMs: number, reason: string): void;
}

/** Maximum length of a reason from another node that this one writes into the log. */
const reasonLengthMax = 300;

/** The part of a node that votes, detects that there is no leader, and campaigns. */
export class Election {
  readonly #state: State;
  readonly #transitions: Transitions;
  #deadlineMs = 0;
  #sinceMs = 0;
  #granters = new Set<string>();
  #refusers = new Set<string>();
  #transfer = false;
  #leaderLost = false;
  #hasRefusedTransfer = false;
  /** Why this node campaigns, for people. */
  #reason = '';
  #failover: Failover | undefined;
  /** The rank of this node after the last leader that was asked about: every heartbeat asks. */
  #ranked: { leader: string; voters: readonly string[]; rank: number } = { leader: '', voters: [], rank: 0 };

  constructor(state: State, transitions: Transitions) {
    this.#state = state;
    this.#transitions = transitions;
    this.#waitForLeader();
  }

  deadlineMs(): number {
    if (this.#state.role === 'leader' || !this.#state.mayStand) return Number.POSITIVE_INFINITY;
    const dueMs = Math.min(this.#deadlineMs, this.#failover?.atMs ?? Number.POSITIVE_INFINITY);
    return Math.max(dueMs, this.#state.grantedUntilMs);
  }

  tick(): void {
    const { role, mayStand, nowMs, grantedUntilMs } = this.#state;
    if (role === 'leader' || !mayStand) return;
    // A candidate votes for itself, which a lease rules out like any other vote.
    if (nowMs < grantedUntilMs) return;
    if (this.#state.isDiskStalled) {
      // The node's vote for itself would not become durable, so it leaves the election to other voters.
      this.#failover = undefined;
      if (nowMs < this.#deadlineMs) return;
      this.#resetDeadline();
      // A pre-vote must not outlast its timeout: the others may have elected a leader by the time the write ends.
      if (role === 'preCandidate') this.#transitions.follow(this.#state.term, '');
    } else if (nowMs >= this.#deadlineMs) {
      // The ordinary election timeout takes over from the fast failover.
      this.#failover = undefined;
      this.askForVotes();
    } else if (this.#failover !== undefined && nowMs >= this.#failover.atMs) {
      this.#failOver(this.#failover);
    }
  }

  /** Called when the node became a follower. One that had another role restarts its election timeout. */
  following(wasFollower: boolean): void {
    this.#forgetBallots();
    if (!wasFollower) this.#waitForLeader();
  }

  leading(): void {
    this.#forgetBallots();
    this.#heardFromLeader();
  }

  /**
   * Gives the leader some more time after this node ran late, since its heartbeats may have arrived meanwhile. A node that
   * is always late still campaigns within the maximum election timeout.
   */
  ranLate(lateMs: number, nowMs: number): void {
    const { options, leader, heardLeaderMs, electionTimeoutMsMax } = this.#state;
    if (leader === '' || lateMs <= options.heartbeatIntervalMs) return;
    const untilMs = nowMs + Math.min(lateMs, options.electionTimeoutMsMin);
    this.#deadlineMs = Math.max(this.#deadlineMs, Math.min(untilMs, heardLeaderMs + electionTimeoutMsMax));
  }

  /** Records a heartbeat of the current leader, received `ageMs` ago. */
  leaderHeard(ageMs = 0): void {
    const { nowMs, heardLeaderMs } = this.#state;
    this.#state.heardLeaderMs = Math.max(heardLeaderMs, nowMs - ageMs);
    this.#heardFromLeader();
    this.#awaitSilence();
  }

  /**
   * Handles a closed connection to a peer. If the peer is the leader, or the candidate that got this node's vote and
   * has not been heard since, the node no longer holds on to it and plans a fast election.
   */
  peerLost(peer: string): void {
    const { role, leader, vote, isVoter, nowMs, options } = this.#state;
    if (role !== 'follower' || peer === '' || peer !== (leader || vote)) return;
    this.#leaderLost = true;
    if (!isVoter || options.leaseReads) return;
    this.#failover = new Failover(nowMs + this.#turnMs(this.#rankAfter(peer)), options.fastElectionTriesMax);
  }

  /** Starts a pre-vote, which does not disturb the current leader (thesis, 9.6). */
  askForVotes(): void {
    this.#resetDeadline();
    this.#forgetBallots();
    this.#reason = this.#whyNoLeader();
    this.#state.role = 'preCandidate';
    this.#state.leader = '';
    this.#sinceMs = this.#state.nowMs;
    this.#granters.add(this.#state.id);
    if (this.#won()) this.#stand(false);
    else this.#sendRequests();
  }

  /** Starts an election at the request of the leader, which transfers its leadership to this node. */
  transferred(reason = ''): void {
    this.#reason = `leadership transferred${reason === '' ? '' : `: ${reason.slice(0, reasonLengthMax)}`}`;
    this.#stand(true);
  }

  /**
   * Starts the election after a successful pre-vote, once no write is pending. The node's vote would wait behind that write
   * anyway. If the disk hangs, a term raised now would later depose the leader that the others elect meanwhile.
   */
  standIfReady(): void {
    const { role, writes } = this.#state;
    if (role === 'preCandidate' && writes.isEmpty && this.#won()) this.#stand(false);
  }

  /** Starts an election in a new term. The node's own vote counts once it is durable, see `ownVoteDurable`. */
  #stand(transfer: boolean): void {
    this.#resetDeadline();
    this.#forgetBallots();
    this.#state.setHardState(this.#state.term + 1, this.#state.id);
    this.#state.role = 'candidate';
    this.#state.leader = '';
    this.#sinceMs = this.#state.nowMs;
    this.#transfer = transfer;
    if (this.#failover) this.#failover.atMs = this.#state.nowMs + this.#state.options.fastElectionRetryMs;
    this.#sendRequests();
  }

  /** Counts a candidate's vote for itself, now that the hard state of this term is on disk. */
  ownVoteDurable(term: number): void {
    if (this.#state.role !== 'candidate' || this.#state.term !== term) return;
    this.#granters.add(this.#state.id);
    this.#count();
  }

  voteRequested(from: string, request: VoteRequest): void {
    const state = this.#state;
    const sticky = !request.transfer && this.#holdsOnToLeader();
    if (!sticky && !request.pre && request.term > state.term) this.#transitions.follow(request.term, '');
    const free = request.term > state.term || state.vote === '' || state.vote === from;
    const granted =
      !sticky && free && request.term >= state.term && state.log.isCoveredBy(request.lastIndex, request.lastTerm);
    if (!sticky && this.#isBlockedByLearner(request)) {
      state.blocksCandidate = true;
      // The voters get one more election timeout to elect one of their own.
      this.#resetDeadline();
    }
    if (request.pre) {
      const body = { term: granted ? request.term : state.term, pre: true, granted, ...this.#committedFor(from) };
      state.sendEarly(from, { type: 'voteReply', body });
      return;
    }
    if (granted) this.#give(from);
    else if (request.transfer && request.term === state.term) this.#transferRefused(from);
    const body = { term: state.term, pre: false, granted, ...this.#committedFor(from) };
    state.sendLate(from, { type: 'voteReply', body });
  }

  /**
   * Whether this node is a learner whose newer log may keep a candidate from ever winning. A candidate asks a learner
   * when its own log promotes the learner, in an uncommitted entry that a later leader did not have. If that leader
   * reached only the learner before it failed, the learner refuses the candidate, and the candidate refuses all other
   * voters. The learner then has to campaign itself: it needs a majority of the voters in its own log, like any
   * candidate, and hands over after its first commit. Granting the vote instead could elect a leader that lacks a
   * committed entry.
   */
  #isBlockedByLearner({ lastIndex, lastTerm }: VoteRequest): boolean {
    const { id, configuration, log, commitIndex, mayStand } = this.#state;
    if (mayStand || this.#state.blocksCandidate || !isLearner(configuration, id)) return false;
    const hasDiverged = lastIndex > commitIndex && log.termAt(lastIndex) !== lastTerm;
    return hasDiverged && !log.isCoveredBy(lastIndex, lastTerm);
  }

  /**
   * The commit index for the reply to a removed node. No leader sends to this node any more, so it learns of its
   * removal from the voters that it asks for votes.
   */
  #committedFor(candidate: string): Pick<VoteReply, 'committedIndex' | 'committedTerm'> {
    const { commitIndex, configurations, log } = this.#state;
    if (commitIndex === 0 || configurations.mayCount(candidate, commitIndex)) return {};
    return { committedIndex: commitIndex, committedTerm: log.termAt(commitIndex) as number };
  }

  voteAnswered(from: string, reply: VoteReply): void {
    const state = this.#state;
    if (!state.otherVoters.includes(from)) return;
    const { committedIndex, committedTerm } = reply;
    if (committedIndex !== undefined && committedTerm !== undefined && state.role !== 'leader') {
      state.committedAt({ index: committedIndex, term: committedTerm });
      if (!state.mayStand) {
        this.#transitions.follow(state.term, '');
        return;
      }
    }
    if (reply.term > state.term && !(reply.pre && reply.granted)) {
      this.#transitions.follow(reply.term, '');
      return;
    }
    const role = reply.pre ? 'preCandidate' : 'candidate';
    const termAsked = reply.pre && reply.granted ? state.term + 1 : state.term;
    if (state.role !== role || reply.term !== termAsked) return;
    if (reply.granted) this.#granters.add(from);
    else this.#refusers.add(from);
    this.#count();
  }

  #give(candidate: string): void {
    const { term, vote, nowMs, options } = this.#state;
    if (vote === '') this.#state.setHardState(term, candidate);
    this.#resetDeadline();
    // The candidate may have failed as well: give it time to win, then continue the fast failover.
    if (this.#failover) this.#failover.atMs = nowMs + options.electionTimeoutMsMin / 2 + this.#smallDelayMs();
  }

  /**
   * A transfer that arrives late deposes a leader that has appended entries since, so its target may be unable to win.
   * The target gets some time, then a fast election follows: overload may have made the election timeout seconds long.
   */
  #transferRefused(target: string): void {
    const { role, leader, vote, isVoter, nowMs, options } = this.#state;
    if (role !== 'follower' || leader !== '' || vote !== '' || !isVoter) return;
    this.#hasRefusedTransfer = true;
    // With leases, the other voters hold on to the deposed leader for a whole election timeout.
    const waitMs = options.electionTimeoutMsMin / (options.leaseReads ? 1 : 2);
    this.#failover ??= new Failover(
      nowMs + waitMs + this.#turnMs(this.#rankAfter(target)),
      options.fastElectionTriesMax,
    );
  }

  /**
   * Whether a voter considers its leader alive and refuses to elect another one (thesis, 4.2.3). Otherwise a node that
   * was partitioned or removed could depose a leader that the other voters still hear.
   */
  #holdsOnToLeader(): boolean {
    const { role, leader, nowMs, heardLeaderMs, grantedUntilMs, options } = this.#state;
    if (role === 'leader' || nowMs < grantedUntilMs) return true;
    return leader !== '' && !this.#leaderLost && nowMs - heardLeaderMs < options.electionTimeoutMsMin;
  }

  #failOver(failover: Failover): void {
    const { role, term, nowMs, options } = this.#state;
    if (!failover.try(nowMs + options.fastElectionRetryMs)) {
      this.#failover = undefined;
      return;
    }
    if (role === 'follower') {
      this.askForVotes();
    } else if (role === 'candidate' && this.#refusers.size > 0) {
      // Another candidate split the vote: a random delay decides which one tries first next time.
      this.#transitions.follow(term, '');
      failover.atMs = nowMs + this.#smallDelayMs();
    } else {
      this.#refusers.clear();
      this.#sendRequests();
    }
  }

  #count(): void {
    if (this.#state.role === 'preCandidate') this.standIfReady();
    else if (this.#won()) this.#transitions.lead(new Set(this.#granters), this.#sinceMs, this.#reason);
  }

  #won(): boolean {
    const { voters } = this.#state.configuration;
    return voters.filter((voter) => this.#granters.has(voter)).length >= majorityOf(voters.length);
  }

  /**
   * Sends vote requests to all voters that have not granted a vote yet. Real votes wait until the hard state is on
   * disk, pre-votes do not.
   */
  #sendRequests(): void {
    const { term, role, log, otherVoters } = this.#state;
    const pre = role === 'preCandidate';
    for (const voter of otherVoters) {
      if (this.#granters.has(voter)) continue;
      const message: RaftMessage = {
        type: 'voteRequest',
        body: {
          term: pre ? term + 1 : term,
          pre,
          lastIndex: log.lastIndex,
          lastTerm: log.lastTerm,
          transfer: this.#transfer,
        },
      };
      if (pre) this.#state.sendEarly(voter, message);
      else this.#state.sendLate(voter, message);
    }
  }

  #whyNoLeader(): string {
    const { nowMs, heardLeaderMs } = this.#state;
    if (this.#hasRefusedTransfer) return 'a leadership transfer failed';
    if (this.#leaderLost) return 'the connection to the leader closed';
    if (heardLeaderMs === Number.NEGATIVE_INFINITY) return "no leader heard since the node's start";
    return `no heartbeat from a leader for ${Math.round(nowMs - heardLeaderMs)} ms`;
  }

  #forgetBallots(): void {
    this.#granters = new Set();
    this.#refusers = new Set();
    this.#transfer = false;
  }

  #heardFromLeader(): void {
    this.#leaderLost = false;
    this.#hasRefusedTransfer = false;
    this.#failover = undefined;
    this.#state.blocksCandidate = false;
  }

  #waitForLeader(): void {
    const { nowMs, isVoter, otherVoters } = this.#state;
    this.#resetDeadline();
    // A single voter has no leader to wait for.
    if (isVoter && otherVoters.length === 0) this.#deadlineMs = nowMs;
  }

  /**
   * Restarts the election timeout after a heartbeat. If the leader falls silent, the voters start a pre-vote one after
   * the other, in the order of their rank, as soon as the minimum election timeout has passed. A pre-vote disturbs
   * nobody, so the first voter needs no random head start. After a failed attempt, a voter waits for a random time.
   */
  #awaitSilence(): void {
    const { nowMs, leader, electionTimeoutMsMin, electionTimeoutMsMax, random, timeoutScale } = this.#state;
    const turnMs = this.#turnMs(this.#rankAfter(leader) + random() / 4) * timeoutScale.at(nowMs);
    this.#deadlineMs = nowMs + Math.min(electionTimeoutMsMin + turnMs, electionTimeoutMsMax);
  }

  #rankAfter(leader: string): number {
    const { id, configuration } = this.#state;
    const { voters } = configuration;
    if (leader !== this.#ranked.leader || voters !== this.#ranked.voters) {
      this.#ranked = { leader, voters, rank: failoverRank(leader, voters, id) };
    }
    return this.#ranked.rank;
  }

  /** Delay before a voter tries to replace a leader, ms. A voter with a low priority lets all others go first. */
  #turnMs(rank: number): number {
    const { options, configuration, priority } = this.#state;
    return (rank + (1 - priority) * configuration.voters.length) * options.fastElectionStaggerMs;
  }

  #resetDeadline(): void {
    const { nowMs, options, electionTimeoutMsMax, random, priority } = this.#state;
    // Without a leader, timeout scale only makes the range of the random times wider.
    const { electionTimeoutMsMin } = options;
    // The minimum stays below the full range: voters that all have a low priority must not campaign at the same moment.
    const least = (1 - priority) * 0.7;
    const share = least + (1 - least) * random();
    this.#deadlineMs = nowMs + electionTimeoutMsMin + share * (electionTimeoutMsMax - electionTimeoutMsMin);
  }

  #smallDelayMs(): number {
    const { options, random, configuration } = this.#state;
    return random() * options.fastElectionStaggerMs * configuration.voters.length;
  }
}
