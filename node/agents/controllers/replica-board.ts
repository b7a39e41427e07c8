import { majorityOf } from '../../../consensus/quorum.ts';
import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import { recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { MessageOf, NodeId, ReplicaStep, ReplicasOfAgent } from '../../kernel/wire/message.ts';
import type { FailuresView, KnownStep, LaggingReplica, StateSize, StuckView } from '../model/inspection.ts';
import { isStranded } from '../placement/placement.ts';
import { hasRecoveryQuorum } from '../registry/recovery.ts';

/** The leader's observations of nodes. */
interface NodesSeen {
  /** Whether the node is a living member that is not suspected. */
  isReachable(node: NodeId): boolean;
  /** Whether the node is dead, or has been silent for longer than a host continues acknowledging. */
  hasStopped(node: NodeId): boolean;
  /** Size of the largest replica on the node, by its last report. */
  replicaBytesMax(node: NodeId): number;
  /** The space that the node has for further rows. */
  roomBytes(node: NodeId): number;
}

/** A node refused the state of an agent that was to move there. */
interface Refusal {
  stateBytes: number;
  /** The node's room by its last load report, which was outdated. */
  roomBytes: number;
  untilMs: number;
}

const none: readonly NodeId[] = [];
/** How long a refusal counts at most while the node reports no other room, ms. */
const refusalMsMax = 60_000;

/** Whether a replica has that step, or is about to get it. */
const hasStep = (replica: ReplicaStep, sequence: number): boolean =>
  replica.known && (replica.keepsPace || replica.sequence >= sequence);

/**
 * ReplicaBoard caches what hosts reported to the leader about the replicas of their agents. It is not persisted, since
 * hosts report again to a new leader.
 */
export class ReplicaBoard {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #nodes: NodesSeen;
  readonly #reports = new Map<string, { holders: ReplicasOfAgent; atMs: number }>();
  /** Agents with a replica that has no capacity for their state. */
  readonly #refusedAsFull = new Set<string>();
  /** The last refusal of each node that was the target of a move. */
  readonly #refusals = new Map<NodeId, Refusal>();
  readonly #knownSteps: KnownSteps;
  /** Agents that cannot be recovered, with the wall-clock time since when, ms. */
  readonly #stuckSinceMs = new Map<string, number>();

  constructor(context: Context, state: ClusterState, nodes: NodesSeen) {
    this.#context = context;
    this.#state = state;
    this.#nodes = nodes;
    this.#knownSteps = new KnownSteps(context, state);
  }

  onReport(from: NodeId, report: MessageOf<'holdersReport'>): void {
    const { agents } = this.#state;
    const current = report.agents.filter(({ agent, epoch }) => {
      const placement = agents.get(agent)?.placement;
      return placement?.host === from && placement.epoch === epoch;
    });
    for (const holders of current) this.#keep(holders);
    this.#knownSteps.onReport(from, report, current);
  }

  /** Forgets deleted agents. Hosts report only existing ones, so no report would show that they are gone. */
  #forgetDeleted(): void {
    const { agents } = this.#state;
    for (const agent of agents.takeChanges(this) ?? this.#reports.keys()) {
      if (agents.has(agent)) continue;
      this.#reports.delete(agent);
      this.#refusedAsFull.delete(agent);
    }
  }

  #keep(holders: ReplicasOfAgent): void {
    const { agent } = holders;
    // A host that seals the replicas of an earlier epoch does not know the size of the state: the last reported size
    // stays.
    const { movesAfter: _, copyProgress: __, learners: ___, ...before } = this.#reports.get(agent)?.holders ?? {};
    this.#reports.set(agent, { holders: { ...before, ...holders }, atMs: this.#context.nowMs });
    if (holders.holders.some(({ isFull }) => isFull)) this.#refusedAsFull.add(agent);
    else this.#refusedAsFull.delete(agent);
  }

  /** Ids of the agents with a replica that has no capacity for their state. */
  get refusedAsFull(): ReadonlySet<string> {
    return this.#refusedAsFull;
  }

  /** The replicas of an agent's current epoch that have no capacity for its state. */
  refusedAsFullBy(agent: AgentRecord): readonly NodeId[] {
    if (!this.#refusedAsFull.has(agent.id)) return none;
    const holders = this.of(agent)?.holders.holders ?? [];
    return holders.filter(({ isFull }) => isFull).map(({ node }) => node);
  }

  /** Records that the target of a move has no capacity for a state, which its load report may show only later. */
  onTargetFull(target: NodeId, stateBytes: number): void {
    const untilMs = this.#context.nowMs + refusalMsMax;
    this.#refusals.set(target, { stateBytes, roomBytes: this.#nodes.roomBytes(target), untilMs });
  }

  /**
   * All nodes without capacity for the agent's state. A node that is not a replica is judged by the room on
   * its disk, and by its last refusal; a state of at most one chunk fits there.
   */
  withoutCapacity(agent: AgentRecord): ReadonlySet<NodeId> {
    const full = new Set(this.refusedAsFullBy(agent));
    const { stateBytes = 0 } = this.#reports.get(agent.id)?.holders ?? {};
    if (stateBytes <= this.#context.settings.stateChunkBytes) return full;
    const { holders = none, learners = none } = agent.placement ?? {};
    for (const { node, isFull } of this.of(agent)?.holders.learners?.steps ?? []) if (isFull) full.add(node);
    for (const { node } of this.#state.alive()) {
      if (holders.includes(node) || learners.includes(node)) continue;
      const roomBytes = this.#nodes.roomBytes(node);
      const refusal = this.#refusals.get(node);
      const wouldRefuse = refusal?.roomBytes === roomBytes && stateBytes >= refusal.stateBytes;
      if (wouldRefuse || stateBytes > roomBytes) full.add(node);
    }
    return full;
  }

  /**
   * Living replicas of which the host of an agent that is not active has heard nothing. A replica that is still
   * receiving a large state is not among them.
   */
  unheard(agent: AgentRecord): readonly NodeId[] {
    const { holders: report } = this.of(agent) ?? {};
    if (report === undefined || agent.placement === undefined) return none;
    if (!report.sealing && (report.stateBytes ?? 0) > this.#context.settings.stateChunkBytes) return none;
    const silent = report.holders.filter(({ node, known }) => !known && this.#nodes.isReachable(node));
    return silent.map(({ node }) => node).filter((node) => node !== agent.placement?.host);
  }

  /** The last report of the host about the agent's current epoch, and the age of that report. */
  of({ id, placement }: AgentRecord): { holders: ReplicasOfAgent; ageMs: number } | undefined {
    const report = this.#reports.get(id);
    if (report === undefined || report.holders.epoch !== placement?.epoch) return undefined;
    return { holders: report.holders, ageMs: Math.round(this.#context.nowMs - report.atMs) };
  }

  /** A number that grows within the agent's current epoch for as long as a copy of its rows gets on. */
  copyProgress(agent: AgentRecord): number {
    return this.of(agent)?.holders.copyProgress ?? 0;
  }

  /**
   * About the size of the agent's rows. A leader that took over from the agent's host has no report, and takes the
   * largest replica on its replicas' nodes as the bound.
   */
  rowBytes({ id, active }: AgentRecord): number {
    const reported = this.#reports.get(id)?.holders.stateBytes;
    return reported ?? Math.max(0, ...(active?.holders ?? none).map((node) => this.#nodes.replicaBytesMax(node)));
  }

  /** The replicas of the last active epoch, without those that were last reported to need a copy. */
  upToDate({ id, active }: AgentRecord): readonly NodeId[] {
    const report = this.#reports.get(id)?.holders;
    if (active === undefined || report?.epoch !== active.epoch || report.sealing) return active?.holders ?? none;
    return report.holders.filter((step) => hasStep(step, report.sequence)).map(({ node }) => node);
  }

  /**
   * Replicas that are not known to have the whole state. The list is empty for an agent that is not active or waits for
   * a node: only a recovery finds out what its replicas have.
   */
  lacking(agent: AgentRecord): LaggingReplica[] {
    const { placement, active } = agent;
    if (placement === undefined || active?.epoch !== placement.epoch) return [];
    if (isStranded(this.#state, agent)) return [];
    const report = this.of(agent)?.holders;
    const { sequence = 0, holders = [] } = report?.sealing === false ? report : {};
    return placement.holders.flatMap((node) => {
      const step = holders.find((one) => one.node === node);
      return step !== undefined && hasStep(step, sequence) ? [] : [{ node, isFull: step?.isFull === true }];
    });
  }

  /** The task that has to end before the agent can be switched over, by the last report of its host. */
  movesAfter(agent: AgentRecord): string | undefined {
    const migration = agent.migration?.epoch === undefined ? agent.migration : undefined;
    return migration && this.of(agent)?.holders.movesAfter?.slice(0, limits.reasonLengthMax);
  }

  /** Whether the agent's move waits for something that may take minutes: a task that has to end, or lost replicas. */
  isHeldUp(agent: AgentRecord): boolean {
    return this.movesAfter(agent) !== undefined || this.stuck(agent) !== undefined;
  }

  /**
   * How many failures the agent's state can take now. `own`: the replicas as this node knows them, if it is the agent's
   * host.
   */
  failures(agent: AgentRecord, own?: ReplicasOfAgent): FailuresView | undefined {
    const { holders: report, ageMs } = own === undefined ? (this.of(agent) ?? {}) : { holders: own, ageMs: 0 };
    if (report === undefined || report.sealing || agent.active?.epoch !== report.epoch) return undefined;
    const { holders } = report;
    const reachable = holders.filter(({ node }) => this.#nodes.isReachable(node));
    const having = reachable.filter(({ known, sequence }) => known && sequence >= report.sequence).length;
    const caughtUp = reachable.filter(({ keepsPace }) => keepsPace).length;
    const full = reachable.filter(({ isFull }) => isFull).length;
    const disks = Math.max(0, Math.min(having - 1, reachable.length - recoveryQuorumOf(holders.length)));
    const unreachable = Math.max(0, caughtUp - majorityOf(holders.length));
    const counts = { holders: holders.length, reachable: reachable.length, caughtUp, disks, unreachable };
    return { ...counts, text: textOf(counts, full), ageMs: ageMs ?? 0 };
  }

  /**
   * Size of the agent's state by the last report of its host in any epoch, since a recovery continues from that state.
   * `own`: as in `failures`.
   */
  sizeOf({ id }: AgentRecord, own?: ReplicasOfAgent): StateSize | undefined {
    const { ownBytes: bytes, ownBytesMax: bytesMax } = own ?? this.#reports.get(id)?.holders ?? {};
    return bytes === undefined || bytesMax === undefined ? undefined : { bytes, bytesMax };
  }

  /** Size of one replica on disk, by the same report. */
  storedBytesOf({ id }: AgentRecord, own?: ReplicasOfAgent): number | undefined {
    return (own ?? this.#reports.get(id)?.holders)?.stateBytes;
  }

  /**
   * Why the agent cannot be recovered by itself: too many replicas of its last active epoch are missing. Undefined for
   * all other agents.
   */
  stuck(agent: AgentRecord): StuckView | undefined {
    const { id, active, placement } = agent;
    if (active === undefined || placement === undefined) return undefined;
    if (active.epoch === placement.epoch && this.#state.stands(placement)) return undefined;
    if (hasRecoveryQuorum(agent, (node) => !this.#nodes.hasStopped(node))) return undefined;
    const missing = active.holders.filter((node) => this.#nodes.hasStopped(node));
    // The report of an earlier host about these replicas is still valid: they were sealed for that host, and no host
    // has written to them since.
    const report = this.#reports.get(id);
    const isOfNow = report?.holders.sealing === true && report.holders.epoch > active.epoch;
    const known = isOfNow ? report.holders.holders.filter((step) => step.known && step.epoch > 0) : [];
    const reportAgeMs = Math.round(this.#context.nowMs - (report?.atMs ?? 0));
    const survivors = known
      .filter(({ node }) => this.#nodes.isReachable(node))
      .sort((a, b) => b.epoch - a.epoch || b.sequence - a.sequence || (a.node < b.node ? -1 : 1))
      .map(({ node, epoch, sequence, ageMs }) => ({
        ...this.#named(node),
        epoch,
        sequence,
        ageMs: ageMs + reportAgeMs,
      }));
    const sinceMs = this.#stuckSinceMs.get(id) ?? this.#context.wallMs;
    const named = missing.map((node) => this.#named(node));
    return { sinceMs, missing: named, survivors, last: this.#knownSteps.of(id, active.epoch) };
  }

  #named(node: NodeId): { node: NodeId; name: string } {
    return { node, name: nameOf(this.#state, node) };
  }

  /**
   * Reports each agent that can no longer be recovered by itself, and forgets those that can be again, and deleted
   * agents.
   */
  look(): void {
    this.#forgetDeleted();
    for (const [node, { untilMs }] of this.#refusals) if (this.#context.nowMs >= untilMs) this.#refusals.delete(node);
    this.#knownSteps.look((node) => this.#nodes.isReachable(node));
    const { agents } = this.#state;
    const unsettled = agents.unsettled().flatMap(({ id, active }) => (active === undefined ? [] : [id]));
    for (const agent of agents.named(unsettled, this.#stuckSinceMs.keys())) {
      const { id, placement, active } = agent;
      if (active === undefined || (active.epoch === placement?.epoch && !this.#stuckSinceMs.has(id))) continue;
      const stuck = this.stuck(agent);
      if ((stuck !== undefined) === this.#stuckSinceMs.has(id)) continue;
      if (stuck === undefined) {
        this.#stuckSinceMs.delete(id);
        continue;
      }
      this.#stuckSinceMs.set(id, this.#context.wallMs);
      const names = stuck.missing.map(({ name }) => name).join(', ');
      const text = `${id} cannot be recovered automatically: too many of its holders are missing (${names})`;
      reportLocally(this.#context, 'agentStuck', text, { agent: id, missing: stuck.missing.map(({ node }) => node) });
    }
    for (const id of this.#stuckSinceMs.keys()) if (!this.#state.agents.has(id)) this.#stuckSinceMs.delete(id);
  }
}

/** `full`: number of reachable replicas without capacity for the state. */
function textOf(counts: Omit<FailuresView, 'text' | 'ageMs'>, full: number): string {
  const { holders, reachable, caughtUp, disks, unreachable } = counts;
  const away = holders - reachable;
  const behind = reachable - caughtUp - full;
  const is = (count: number): string => `${count} of ${holders} holders ${count === 1 ? 'is' : 'are'}`;
  const troubles = [
    ...(away > 0 ? [`${is(away)} out of reach`] : []),
    ...(full > 0 ? [`${is(full)} without room for its state`] : []),
    ...(behind > 0 ? [`${is(behind)} catching up`] : []),
  ];
  const all = holders === 1 ? 'its only holder has everything' : `all ${holders} holders have everything`;
  const failures = Math.min(disks, unreachable);
  const more = disks > failures ? `, ${disks} with a pause` : '';
  return `${troubles.join(', ') || all}: can take ${failures} ${failures === 1 ? 'failure' : 'failures'} now${more}`;
}

interface Last {
  host: NodeId;
  epoch: number;
  sequence: number;
  /** When the host last reported this agent, and when the sequence was first reported. */
  reportedMs: number;
  sinceMs: number;
  /** When the host was first seen to be unreachable, or the agent to be in another epoch. */
  missedMs: number | undefined;
}

/** Consecutive reports of a host: a value from one report is valid until a later report changes it. */
interface ReportStreak {
  number: number | undefined;
  sinceMs: number;
  untilMs: number;
}

/**
 * KnownSteps records the newest step of each agent that its host reported as acknowledged, and the age of that report.
 */
export class KnownSteps {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #last = new Map<string, Last>();
  readonly #streaks = new Map<NodeId, ReportStreak>();
  /** Hosts that were unreachable at the last `look`. */
  #missedHosts: readonly NodeId[] = [];

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  /** `agents`: the reported agents whose host and epoch agree with the log. */
  onReport(from: NodeId, { number }: MessageOf<'holdersReport'>, agents: readonly ReplicasOfAgent[]): void {
    const { nowMs } = this.#context;
    const streak = this.#streaks.get(from);
    const isConsecutive = streak?.number !== undefined && number === streak.number + 1;
    this.#streaks.set(from, { number, sinceMs: isConsecutive ? streak.sinceMs : nowMs, untilMs: nowMs });
    for (const { agent, epoch, sequence, sealing } of agents) {
      if (sealing) continue;
      const before = this.#last.get(agent);
      const isSame = before?.epoch === epoch && before.sequence === sequence;
      const sinceMs = isSame ? before.sinceMs : nowMs;
      this.#last.set(agent, { host: from, epoch, sequence, reportedMs: nowMs, sinceMs, missedMs: undefined });
    }
    const { members } = this.#state;
    if (this.#streaks.size > members.size)
      for (const node of this.#streaks.keys()) if (!members.has(node)) this.#streaks.delete(node);
  }

  /** Records the agents whose host is unreachable, or whose epoch has changed, and forgets deleted ones. */
  look(isReachable: (node: NodeId) => boolean): void {
    const { agents } = this.#state;
    const missed = [...this.#streaks.keys()].filter((host) => !isReachable(host));
    for (const id of agents.takeChanges(this) ?? this.#last.keys()) this.#note(id, isReachable);
    for (const host of new Set([...this.#missedHosts, ...missed]))
      for (const id of agents.idsOn(host)) this.#note(id, isReachable);
    this.#missedHosts = missed;
  }

  #note(id: string, isReachable: (node: NodeId) => boolean): void {
    const last = this.#last.get(id);
    const agent = this.#state.agents.get(id);
    if (last === undefined) return;
    if (agent === undefined) this.#last.delete(id);
    else if (agent.placement?.epoch === last.epoch && isReachable(last.host)) last.missedMs = undefined;
    else last.missedMs ??= this.#context.nowMs;
  }

  of(agent: string, epoch: number): KnownStep | undefined {
    const last = this.#last.get(agent);
    if (last?.epoch !== epoch) return undefined;
    const streak = this.#streaks.get(last.host);
    const missedMs = last.missedMs ?? this.#context.nowMs;
    const knownMs =
      streak !== undefined && streak.sinceMs <= last.reportedMs
        ? Math.max(last.reportedMs, streak.untilMs)
        : last.reportedMs;
    const untilMs = Math.min(knownMs, missedMs);
    const ages = { ageMs: Math.round(missedMs - untilMs), idleMs: Math.round(untilMs - last.sinceMs) };
    return { epoch, sequence: last.sequence, ...ages };
  }
}

/**
 * What a restarted node still has to catch up on before the next node may be stopped; undefined when it has settled.
 * Only the leader can tell. Agents that wait for something else, such as a dead node or a correction of their code, do
 * not count: a readiness probe that depended on them would take healthy nodes out of service. The text names no agent,
 * as it is shown without a token.
 */
export function whyUnsettled(state: ClusterState, holders: ReplicaBoard, node: NodeId): string | undefined {
  if (!state.isAlive(node)) return 'it is no living member';
  for (const agent of state.agents.values()) {
    const why = whyWaits(state, holders, node, agent);
    if (why !== undefined) return `an agent ${why}`;
  }
  return undefined;
}

function whyWaits(state: ClusterState, holders: ReplicaBoard, node: NodeId, agent: AgentRecord): string | undefined {
  const { placement, active, crashLoop, gaveWay } = agent;
  if (placement === undefined || active === undefined || !state.stands(placement)) return undefined;
  if (crashLoop !== undefined || gaveWay !== undefined || holders.stuck(agent) !== undefined) return undefined;
  if (!placement.holders.includes(node)) {
    const living = placement.holders.filter((holder) => state.isAlive(holder)).length;
    return living < agent.holdersWanted && !state.isDraining(node) ? 'lacks a replica' : undefined;
  }
  if (active.epoch !== placement.epoch) return 'is being recovered';
  const isCopied = holders.lacking(agent).some((holder) => holder.node === node && !holder.isFull);
  return isCopied ? 'is being copied to this node' : undefined;
}
