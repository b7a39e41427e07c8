import type { Context } from '../../kernel/interface/context.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId, ReplicasOfAgent } from '../../kernel/wire/message.ts';
import { isLeftover } from '../model/agent-loss.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import type { InstanceEvents } from './assignment.ts';
import type { Instance } from './instance.ts';

const lookEveryMs = 1_000;
/** An unchanged report is repeated after this time. */
const repeatEveryMs = 15_000;
const agentsPerReportMax = 1_024;
/** With more members, a host whose agents do not change falls silent, so that the leader's work follows the changes. */
const eagerMembersMax = 64;
/** In such a cluster the pause between repetitions doubles, up to this time for each member. */
const repeatMsPerMember = 1_000;
/** There, a new leader gets all reports within this time for each member: each host needs a handshake for them. */
const newLeaderMsPerMember = 50;

interface LastReport {
  what: string;
  /** Number of times that the report was sent to this leader. */
  count: number;
  /** When the report is to be repeated, ms. */
  dueMs: number;
}

/** The state of an agent's replicas, as its instance knows it. */
export function replicasOf({ assignment, recovery, replication, handover, stateSize }: Instance): ReplicasOfAgent {
  const { agent, epoch, learners } = assignment;
  const copyProgress = (recovery?.copyProgress ?? 0) + replication.copyProgress;
  const common = { agent, epoch, ...(copyProgress > 0 && { copyProgress }) };
  if (recovery?.isInProgress) return { ...common, sequence: 0, sealing: true, holders: recovery.replicaSteps() };
  const sequence = Math.max(0, replication.durableSequence());
  const movesAfter = handover.waitsForTask;
  const { stateBytes } = replication;
  const size = { stateBytes, ownBytes: stateSize.bytes, ownBytesMax: stateSize.bytesMax };
  const learning = learners && { learners: { steps: replication.replicaSteps(learners) } };
  const report = { ...common, sequence, sealing: false, holders: replication.replicaSteps(), ...learning, ...size };
  return movesAfter === undefined ? report : { ...report, movesAfter };
}

interface Leader extends Pick<InstanceEvents, 'timeoutScale'> {
  report(report: MessageOf<'holdersReport'>): void;
}

/**
 * Reports to the leader which steps the replicas of the agents on this node have. A report is sent every second. It has
 * the agents whose replicas changed, and each of the others every 15 s. Reports are numbered, so that the leader
 * notices a lost one. In a cluster of more than 64 members, repetitions become rare and empty reports are left out.
 */
export class ReplicaReports {
  readonly #context: Context;
  readonly #instances: () => Iterable<Instance>;
  readonly #leader: Leader;
  readonly #members: ReadonlyMap<NodeId, unknown>;
  readonly #lastReports = new Map<string, LastReport>();
  /** Shifts the repetitions of this host against those of others, ms. */
  #offsetMs: number | undefined;
  #nextMs = 0;
  #number = 0;

  constructor(
    context: Context,
    instances: () => Iterable<Instance>,
    leader: Leader,
    members: ReadonlyMap<NodeId, unknown>,
  ) {
    this.#members = members;
    this.#context = context;
    this.#instances = instances;
    this.#leader = leader;
  }

  get #isEager(): boolean {
    return this.#members.size <= eagerMembersMax;
  }

  /** Reports everything again, since a new leader has none of it. */
  onLeadershipChanged(): void {
    const { nowMs, random } = this.#context;
    const dueMs = this.#isEager ? nowMs : nowMs + random() * this.#members.size * newLeaderMsPerMember;
    for (const last of this.#lastReports.values())
      Object.assign(last, { count: 0, dueMs: Math.min(last.dueMs, dueMs) });
    this.#nextMs = 0;
    this.#number = 0;
  }

  /**
   * Sends the next report at once. An epoch became active, and the user who deployed the agent is probably looking at
   * it. A leader that is late gets no extra reports.
   */
  hurry(): void {
    if (this.#leader.timeoutScale() === 1) this.#nextMs = 0;
  }

  #sendReport(agents: ReplicasOfAgent[]): void {
    this.#number += 1;
    this.#leader.report({ agents, number: this.#number });
  }

  /** Pauses of different length end at the same moments, so that one message repeats the reports of many agents. */
  #repeatAtMs(count: number): number {
    const { nowMs, random } = this.#context;
    if (this.#isEager) return nowMs + repeatEveryMs;
    const doublingsMax = Math.floor(Math.log2((this.#members.size * repeatMsPerMember) / repeatEveryMs));
    const pauseMs = repeatEveryMs * 2 ** Math.min(count - 1, doublingsMax);
    this.#offsetMs ??= random() * limits.membersMax * repeatMsPerMember;
    return nowMs + pauseMs - ((nowMs + this.#offsetMs) % pauseMs);
  }

  tick(): void {
    const { nowMs } = this.#context;
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + lookEveryMs * this.#leader.timeoutScale();
    const there = new Set<string>();
    let agents: ReplicasOfAgent[] = [];
    for (const instance of this.#instances()) {
      const holders = replicasOf(instance);
      there.add(holders.agent);
      const what = essenceOf(holders);
      const last = this.#lastReports.get(holders.agent);
      if (last?.what === what && nowMs < last.dueMs) continue;
      const count = last?.what === what ? last.count + 1 : 1;
      this.#lastReports.set(holders.agent, { what, count, dueMs: this.#repeatAtMs(count) });
      agents.push(holders);
      if (agents.length < agentsPerReportMax) continue;
      this.#sendReport(agents);
      agents = [];
    }
    // A report is sent even without changes: it confirms the earlier ones.
    if (agents.length > 0 || (there.size > 0 && this.#isEager)) this.#sendReport(agents);
    for (const agent of this.#lastReports.keys()) if (!there.has(agent)) this.#lastReports.delete(agent);
  }
}

/**
 * The parts of a report whose change is worth a new one: the acknowledged step, the size, which replicas have the
 * step, and the progress of copies.
 */
function essenceOf(report: ReplicasOfAgent): string {
  const { epoch, sequence, sealing, holders, learners, movesAfter = '', ownBytes = 0, copyProgress = 0 } = report;
  const each = [...holders, ...(learners?.steps ?? [])].map(({ node, known, keepsPace, isFull = false, ...step }) => {
    const has = sealing ? `${step.epoch} ${step.sequence}` : step.sequence >= sequence;
    return `${node} ${known} ${keepsPace} ${isFull} ${has}`;
  });
  return [epoch, sequence, sealing, movesAfter, ownBytes, copyProgress, ...each].join();
}

const releaseEveryMs = 1_000;

/**
 * Whether a node may delete its replica of an agent: a later epoch is active without it, and no placement or move can
 * still ask for the state. A state that an operator gave up is kept.
 */
export function mayDropReplica(agent: AgentRecord, kept: { epoch: number; sequence: number }, node: NodeId): boolean {
  const { active, placement, migration, loss } = agent;
  // While another epoch is being started, this node, the new host or an operator may still need the replica.
  if (active === undefined || placement?.epoch !== active.epoch || kept.epoch > active.epoch) return false;
  if (active.holders.includes(node) || placement.host === node || migration?.target === node) return false;
  if (placement.learners?.includes(node)) return false;
  if (loss !== undefined && active.epoch < loss.index) return false;
  return !isLeftover(loss, kept);
}

/** A replica that may be deleted, as it was when this was first noticed. */
interface Candidate {
  epoch: number;
  sequence: number;
  sealedEpoch: number;
  /** The last index of this node's log at that time. */
  lastIndex: number;
}

/**
 * Deletes the replicas that the log no longer assigns to this node. Only the sealed epoch stays, so that older epochs
 * are still refused.
 */
export class ReplicaCollector {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #replicaStore: ReplicaStore;
  readonly #lastIndex: () => number;
  readonly #candidates = new Map<string, Candidate>();
  #nextMs = 0;

  /** `lastIndex` is that of this node's own log, entries that are not applied yet included. */
  constructor(context: Context, state: ClusterState, replicaStore: ReplicaStore, lastIndex: () => number) {
    this.#context = context;
    this.#state = state;
    this.#replicaStore = replicaStore;
    this.#lastIndex = lastIndex;
  }

  tick(): void {
    const { nowMs, self } = this.#context;
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + releaseEveryMs;
    for (const id of this.#replicaStore.agents()) {
      const agent = this.#state.agents.get(id);
      const kept = this.#replicaStore.stepOf(id);
      const isEmpty = kept?.epoch === 0 && this.#replicaStore.get(id)?.needsCopy === false;
      if (agent?.active === undefined || kept === undefined || isEmpty || !mayDropReplica(agent, kept, self)) {
        this.#candidates.delete(id);
        continue;
      }
      // This node stored the replica after the log entries that asked for it were on its disk. Until it has applied
      // these entries, it cannot know whether the replica is still needed.
      if (this.#state.raftIndex < this.#noted(id, kept).lastIndex) continue;
      this.#candidates.delete(id);
      this.#replicaStore.dropState(id, agent.active.epoch);
    }
    for (const id of this.#candidates.keys())
      if (this.#replicaStore.stepOf(id) === undefined) this.#candidates.delete(id);
  }

  #noted(id: string, { epoch, sequence, sealedEpoch }: Omit<Candidate, 'lastIndex'>): Candidate {
    const noted = this.#candidates.get(id);
    const isSame = noted?.epoch === epoch && noted.sequence === sequence && noted.sealedEpoch === sealedEpoch;
    if (noted !== undefined && isSame) return noted;
    const candidate = { epoch, sequence, sealedEpoch, lastIndex: this.#lastIndex() };
    this.#candidates.set(id, candidate);
    return candidate;
  }
}
