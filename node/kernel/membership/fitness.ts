import type { Context } from '../interface/context.ts';
import type { Outcome } from '../interface/operation.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { errors, refusal } from '../model/errors.ts';
import type { RequesterLine } from '../model/requester.ts';
import { timeoutProfiles } from '../model/settings.ts';
import { areOnOneMachine } from '../state/members.ts';
import type { NodeId } from '../wire/message.ts';
import type { LoadBoard } from './load-board.ts';
import type { Peers } from './peers.ts';

/** The measurements that tell how well a node can lead. */
interface Condition {
  /** Processor use, as a share of one core. */
  cpu: number;
  /** Delay of the timers in its event loop, ms. */
  loopDelayMs: number;
  /** Share of the other living members that the node can reach, 0 to 1. */
  reach: number;
}

/** At this delay of its event loop a leader misses its heartbeats, ms: the fitness is 0. */
const loopDelayMsMax = 200;
/** Up to this delay an event loop is merely busy, ms: it does not reduce the fitness. */
const loopDelayMsCalm = 20;
/** At this processor use a node has no capacity left to lead. Up to `cpuCalm` it does not reduce the fitness. */
const cpuMax = 1.5;
const cpuCalm = 0.5;

/** A leader that has been below `unfit` for `unfitForMs` transfers the leadership to a voter with at least `fit`. */
const unfit = 0.3;
const fit = 0.7;
const unfitForMs = 5_000;
const handOverPauseMs = 60_000;
/** Interval between the transfer attempts of a leader that has to step down, ms. */
const stepDownPauseMs = 1_000;
/** Number of members by which a voter estimates the share that it reaches, so that the cost does not grow with them. */
const reachSampleMax = 64;

/** Fitness by each measurement: 0 or less, only if no other node leads; 1 or more, fully fit. */
function scores({ cpu, loopDelayMs, reach }: Condition): Record<keyof Condition, number> {
  const within = (value: number, calm: number, max: number): number => (max - value) / (max - calm);
  return {
    cpu: within(cpu, cpuCalm, cpuMax),
    loopDelayMs: within(loopDelayMs, loopDelayMsCalm, loopDelayMsMax),
    reach: reach ** 2,
  };
}

/** Fitness to lead, from 0 (only if no other node does) to 1. The worst measurement counts. */
export function fitness(condition: Condition): number {
  const { cpu, loopDelayMs, reach } = scores(condition);
  return Math.max(0, Math.min(1, cpu, loopDelayMs, reach));
}

/** The worst measurement of a node, as the end of a sentence that begins with its name. */
function weakness(condition: Condition): string {
  const { cpu, loopDelayMs, reach } = scores(condition);
  if (reach < Math.min(cpu, loopDelayMs)) return `reaches ${Math.round(100 * condition.reach)} % of the other nodes`;
  if (cpu < loopDelayMs) return `uses ${condition.cpu.toFixed(1)} cores`;
  return `runs ${Math.round(condition.loopDelayMs)} ms late`;
}

/**
 * Prefers healthy, well-connected, lightly loaded nodes as leaders: sets this node's election priority, and as a leader
 * that has been unfit for a while transfers the leadership to a fit voter, unless that gains nothing. Fitness is a
 * preference, never a condition, so the cluster has a leader even when all voters are unfit.
 */
export class Fitness {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #loads: LoadBoard;
  readonly #peers: Peers;
  #unfitSinceMs: number | undefined;
  #handedOverMs = Number.NEGATIVE_INFINITY;
  /** When this leader last asked the voters for a heartbeat, to find a successor. */
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, log: ReplicatedLog, loads: LoadBoard, peers: Peers) {
    this.#context = context;
    this.#log = log;
    this.#loads = loads;
    this.#peers = peers;
  }

  tick(): void {
    const { self, nowMs } = this.#context;
    const { raft, state } = this.#log;
    // Only a voter can lead.
    if (!raft.configuration().voters.includes(self)) return;
    const condition = this.#ownCondition();
    const own = fitness(condition);
    const isDraining = state.isDraining(self);
    raft.setPriority(isDraining ? 0 : own);
    if (raft.role === 'leader' && isDraining) return this.stepDown('is being drained');
    // Only `conclave recover` makes such a node a voter.
    if (raft.role === 'leader' && !state.admissions.mayVote(self)) return this.stepDown('may not vote');
    if (raft.role !== 'leader' || own >= unfit) {
      this.#unfitSinceMs = undefined;
      return;
    }
    this.#unfitSinceMs ??= nowMs;
    const isOnlyLoad = fitness({ cpu: 0, loopDelayMs: 0, reach: condition.reach }) >= unfit;
    // A member that has crashed lowers the reach until it is declared dead, which takes longer in a slow profile.
    const forMs = isOnlyLoad ? unfitForMs : unfitForMs * timeoutProfiles[this.#log.timeouts.profile].host;
    if (nowMs - this.#unfitSinceMs < forMs || nowMs - this.#handedOverMs < handOverPauseMs) return;
    // All nodes of a machine share its load, so another one there would lead no better.
    this.#transferToFittest(fit, (node) => !isOnlyLoad || !areOnOneMachine(state, [self, node]), weakness(condition));
  }

  /** Transfers the leadership to any voter that can lead, however unfit. `why` follows the name of this node. */
  stepDown(why: string): void {
    if (this.#context.nowMs - this.#handedOverMs >= stepDownPauseMs) this.#transferToFittest(0, () => true, why);
  }

  /**
   * Transfers the leadership to the node that an operator chose. That node starts an election when it has the whole
   * log.
   */
  handOver(node: NodeId, requester?: RequesterLine): Outcome<'lead'> {
    const { self, nowMs } = this.#context;
    const member = this.#log.state.members.get(node);
    if (member === undefined) return refusal(errors.nodeUnknown({ node }));
    if (node === self) return { ok: true, result: { node, from: self } };
    const begun = (reason: string | undefined): boolean =>
      reason === undefined && this.#log.raft.transferLeadership(node, nowMs, 'chosen by an operator');
    const reason = this.#whyNotLead(node);
    const { name } = member.profile;
    // The entry comes first, since a leader that hands over takes no proposals.
    if (reason === undefined && requester !== undefined)
      this.#log.audit({ kind: 'leaderRequested', text: `${name} is asked to lead` }, requester);
    if (begun(reason)) return { ok: true, result: { node, from: self } };
    const why = reason ?? 'cannot take over while the leader hands over to another node';
    return refusal(errors.cannotLead({ node: name, reason: why }));
  }

  #whyNotLead(node: NodeId): string | undefined {
    const { raft, state } = this.#log;
    if (!raft.configuration().voters.includes(node)) return 'does not vote';
    if (!state.isAlive(node)) return 'is dead';
    if (state.isDraining(node)) return 'is being drained';
    const progress = raft.progress().get(node);
    if (progress === undefined || this.#context.nowMs - progress.lastAckMs >= this.#answerWithinMs)
      return 'does not answer';
    return progress.state === 'replicate' ? undefined : 'is still far behind in the log';
  }

  /** A leader that is late reads every answer late, and is the one that has to hand over. */
  get #answerWithinMs(): number {
    return this.#context.settings.probeIntervalMs * this.#log.raft.sharedTimeoutScale;
  }

  /**
   * This node's own condition, by its latest measurement: in a large cluster its last load report may be from a single
   * bad moment long ago.
   */
  #ownCondition(): Condition {
    const { cpu = 0, loopDelayMs = 0 } = this.#loads.latest ?? {};
    return { cpu, loopDelayMs, reach: this.#ownReach() };
  }

  #ownReach(): number {
    const alive = this.#log.state.alive();
    const count = Math.min(alive.length, reachSampleMax);
    let others = 0;
    let reached = 0;
    for (let at = 0; at < count; at++) {
      const node = alive[Math.floor((at * alive.length) / count)]?.node ?? '';
      if (node === this.#context.self) continue;
      others += 1;
      if (this.#peers.canReach(node)) reached += 1;
    }
    return others === 0 ? 1 : reached / others;
  }

  /** Fitness of another node by its last load report. It answers this node, so it counts as connected. */
  #of(node: NodeId): number {
    const { cpu = 0, loopDelayMs = 0 } = this.#loads.of(node) ?? {};
    return fitness({ cpu, loopDelayMs, reach: 1 });
  }

  /** Transfers the leadership to the fittest voter that may lead and has at least a fitness of `fitMin`, once it answers. */
  #transferToFittest(fitMin: number, mayLead: (node: NodeId) => boolean, why: string): void {
    const { raft } = this.#log;
    const { self, profile, nowMs } = this.#context;
    const isCandidate = (node: NodeId): boolean =>
      node !== self && mayLead(node) && this.#whyNotLead(node) === undefined && this.#of(node) >= fitMin;
    const candidates = raft.configuration().voters.filter(isCandidate);
    if (candidates.length === 0) return;
    const best = Math.max(...candidates.map((node) => this.#of(node)));
    const successor = this.#firstToAnswer(candidates.filter((node) => this.#of(node) === best));
    if (successor !== undefined && raft.transferLeadership(successor, nowMs, `${profile.name} ${why}`))
      this.#handedOverMs = nowMs;
  }

  /**
   * Asks the voters for a heartbeat, and returns one of these that has answered it. A leader takes no proposals during a
   * transfer, so one to a voter that has just been cut off would stop the cluster for an election timeout.
   */
  #firstToAnswer(nodes: readonly NodeId[]): NodeId | undefined {
    const { nowMs } = this.#context;
    // A silent voter stops being a candidate after `answerWithinMs`. The request stays valid for the next one's answer.
    if (nowMs - this.#askedMs >= 2 * this.#answerWithinMs) {
      this.#askedMs = nowMs;
      // Most often the successor is among the majority that confirms the read, and need not wait for the next tick. A read
      // under a lease sends nothing: then the next regular heartbeat counts.
      this.#log.read((isLeader) => isLeader && this.tick());
    }
    const progress = this.#log.raft.progress();
    return nodes.find((node) => (progress.get(node)?.lastAckMs ?? Number.NEGATIVE_INFINITY) >= this.#askedMs);
  }
}
