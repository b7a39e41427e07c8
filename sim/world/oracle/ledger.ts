import { decodeConfiguration } from '../../../consensus/configuration.ts';
import { entryKinds } from '../../../consensus/entry.ts';
import type { Effect, EffectOf, Write } from '../../../node/kernel/interface/effect.ts';
import type { TimeoutProfile } from '../../../node/kernel/model/settings.ts';
import type { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Observer } from '../../engine/checker.ts';
import { logWritesIn } from './written.ts';

type Report = EffectOf<'report'>['report'];

interface Instance {
  node: NodeId;
  agent: string;
}

export interface LedgerPlacement {
  epoch: number;
  host: NodeId;
  holders: readonly NodeId[];
  /** Version of the agent's code. */
  version?: number;
}

export interface LedgerAgent {
  type: string;
  /** Log index of the agent's creation: an earlier agent may have had the same name. */
  createdAt: number;
  /** Version of the agent's code by its last placement. */
  version?: number;
  /** The placement before the latest one. */
  before?: LedgerPlacement | undefined;
  /** The replicas before the latest placement. Unlike `before`, they outlast a preemption, as they do in the log. */
  replicasBefore?: readonly NodeId[];
  /** The latest placement; undefined before the first one, and after the agent was preempted. */
  placement: LedgerPlacement | undefined;
  /**
   * Since the latest placement the log reported that no node can take the agent: its host gave it up, or was gone.
   * `Ledger.waits` says whether that still holds.
   */
  wasPending?: boolean | undefined;
  /**
   * Placement of the last epoch that the log reported as active. After an accepted loss its only replica is the one
   * from which the agent continued.
   */
  active: LedgerPlacement | undefined;
  /** Log index of the last accepted loss of the agent. */
  wentOnAt?: number;
}

export interface LedgerMember {
  boot: number;
  membership: 'alive' | 'dead' | 'left';
  draining: boolean;
}

/**
 * Decisions of the log, as the first node that applied each entry reported them: the world's own record, independent of
 * what a node believes. The checker `anytime-same-log` verifies that all nodes report the same.
 */
export class Ledger implements Observer {
  readonly members = new Map<NodeId, LedgerMember>();
  readonly agents = new Map<string, LedgerAgent>();
  /** Desired number of agents of each group that is not deleted, by the last `groupSet` report. */
  readonly groups = new Map<string, number>();
  /** Branches of each agent that the log has yet to reconcile. */
  readonly branches = new Map<string, Set<string>>();
  /** Agent types with a rollout in progress. */
  readonly rollouts = new Set<string>();
  /** All placements ever decided, by agent and epoch. */
  readonly placements = new Map<string, LedgerPlacement>();
  /**
   * Voters of each configuration on any disk, by index and term: a leader may already use a configuration that is not
   * committed.
   */
  readonly #configurations = new Map<string, { index: number; voters: readonly NodeId[] }>();
  /** The last committed configuration. */
  #voters: { index: number; voters: readonly NodeId[] } = { index: 0, voters: [] };
  /** The leader by the last `leaderElected` report. */
  leader: NodeId | undefined;
  /** The term of that leader; 0 before the first. */
  term = 0;
  /** The timeout profile by the last `timeoutsChanged` report. */
  timeoutProfile: TimeoutProfile = 'lan';
  /** For each name, how its last agent was deleted or replaced. */
  readonly deletions = new Map<string, LedgerDeletion>();
  /** The indexes that are skipped in total after each entry that skips some. */
  readonly #skipped = new Map<number, number>();
  #index = 0;
  /** The end of the log from which the cluster was recovered; 0 if it never was. */
  #recoveredFrom = 0;
  #reporter: NodeId | undefined;
  readonly #instances: () => readonly Instance[];

  /** `instances`: those on all machines. Without them an agent waits until its next placement. */
  constructor(instances = (): readonly Instance[] => []) {
    this.#instances = instances;
  }

  /** Whether an agent waits for a node. The log has no entry when it goes on because its host returns with the instance. */
  waits(agent: string): boolean {
    const { wasPending = false, placement } = this.agents.get(agent) ?? {};
    if (!wasPending || placement === undefined || this.members.get(placement.host)?.membership !== 'alive')
      return wasPending;
    return !this.#instances().some((one) => one.agent === agent && one.node === placement.host);
  }

  /** Raft's index of the entry that reports name by this index, which is higher once some are skipped. */
  raftIndexOf(index: number): number {
    return index - Math.max(0, ...this.#skipped.entries().map(([at, skipped]) => (at < index ? skipped : 0)));
  }

  get index(): number {
    return this.#index;
  }

  /** Voters of the last committed configuration; empty before the cluster is founded. */
  get voters(): readonly NodeId[] {
    return this.#voters.voters;
  }

  /** Voters of every configuration that may be in use: the last committed one and all later ones. */
  get configurations(): (readonly NodeId[])[] {
    const later = [...this.#configurations.values()].filter(({ index }) => index > this.#voters.index);
    return [this.#voters, ...later].map(({ voters }) => voters);
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      if (write.type !== 'entry') continue;
      const { index, term, kind, data } = write.entry;
      if (kind !== entryKinds.configuration) continue;
      const voters = decodeConfiguration(data)?.voters ?? [];
      this.#configurations.set(`${index}/${term}`, { index, voters });
    }
  }

  placement(agent: string, epoch: number): LedgerPlacement | undefined {
    return this.placements.get(`${agent}#${epoch}`);
  }

  /** Returns the agents, except `agent`, whose latest placement is on a node. */
  othersOn(node: NodeId, agent: string): string[] {
    const others: string[] = [];
    for (const [other, { placement }] of this.agents)
      if (other !== agent && placement?.host === node) others.push(other);
    return others;
  }

  /** Goes back to the agents of the survivor's log from which the cluster is recovered. */
  goBackTo({ agents, index }: ClusterState): void {
    this.#recoveredFrom = index;
    this.agents.clear();
    for (const { id, type, created, active } of agents.values())
      this.agents.set(id, { type, createdAt: created, placement: active, active });
  }

  /** A restarted node replays the log. Its report of the newest entry must not be recorded a second time. */
  started(node: NodeId): void {
    if (node === this.#reporter) this.#reporter = undefined;
  }

  reported(node: NodeId, report: Report): void {
    const { index, kind } = report;
    const { skipped } = report.details;
    // The index of a node in a batch is itself a skipped one.
    if (typeof skipped === 'number') this.#skipped.set(kind === 'memberJoined' ? index - 1 : index, skipped);
    if (index <= this.#recoveredFrom || (index === this.#index && node !== this.#reporter)) return;
    if (index < this.#index) {
      // The first node that applied the entry may have lost power before its report, or may have received a snapshot
      // instead of the log.
      const news = this.#newsIn(kind, report.details as unknown as LoggedDetails, index);
      if (news !== undefined) this.#enter[kind]?.(news, index);
      return;
    }
    this.#index = index;
    this.#reporter = node;
    this.#enter[kind]?.(report.details as unknown as LoggedDetails, index);
  }

  /** Returns the part of a late report that concerns existing agents and that no later report has replaced. */
  #newsIn(kind: string, details: LoggedDetails, index: number): LoggedDetails | undefined {
    const { agent, agents = [], epoch } = details;
    if (kind === 'agentsRestoring') {
      const isNew = (id: string): boolean =>
        (this.agents.get(id)?.createdAt ?? this.deletions.get(id)?.index ?? 0) < index;
      return { ...details, agents: agents.filter(isNew) };
    }
    if (kind === 'agentsCreated') {
      const unknown = agents.filter((id) => !this.agents.has(id) && (this.deletions.get(id)?.index ?? 0) < index);
      return { ...details, agents: unknown };
    }
    const record = this.agents.get(agent);
    if (record === undefined) return undefined;
    const { createdAt, placement, before, active } = record;
    const isNews =
      (kind === 'agentDeleted' && createdAt < index) ||
      (kind === 'agentPlaced' && epoch > createdAt && epoch > (placement?.epoch ?? before?.epoch ?? 0)) ||
      (kind === 'agentRestored' && index > createdAt && active === undefined) ||
      (kind === 'agentActive' && epoch > createdAt && epoch > (active?.epoch ?? 0));
    return isNews ? details : undefined;
  }

  #setMember(node: NodeId, changes: Partial<LedgerMember>): void {
    const known = this.members.get(node) ?? { boot: 0, membership: 'alive', draining: false };
    this.members.set(node, { ...known, ...changes });
  }

  /** Records a deletion. An agent without a state may have replaced another, whose replicas still have to be sealed. */
  #delete(agent: string, index: number): void {
    const holders = this.agents.get(agent)?.active?.holders;
    const before = holders === undefined ? this.deletions.get(agent) : undefined;
    const earlier = before === undefined ? [] : [...before.earlier, before.index];
    this.deletions.set(agent, { index, earlier, holders: holders ?? before?.holders ?? [] });
    this.agents.delete(agent);
  }

  /** An agent was preempted and is on no node. */
  #leave(agent: string): void {
    const record = this.agents.get(agent);
    if (record === undefined) return;
    record.before = record.placement;
    record.placement = undefined;
    record.wasPending = true;
  }

  readonly #enter: { [kind: string]: (details: LoggedDetails, index: number) => void } = {
    leaderElected: ({ leader, term }) => {
      this.leader = leader;
      this.term = term;
    },
    memberJoined: ({ node, boot, draining = false }) => this.#setMember(node, { boot, membership: 'alive', draining }),
    memberDead: ({ node, boot }) => this.#setMember(node, { boot, membership: 'dead' }),
    memberLeft: ({ node, boot }) => this.#setMember(node, { boot, membership: 'left' }),
    memberRemoved: ({ node }) => {
      if (this.members.has(node)) this.#setMember(node, { membership: 'left', draining: false });
    },
    membersForgotten: ({ nodes = [] }) => {
      for (const node of nodes) this.members.delete(node);
    },
    drainBegun: ({ node }) => this.#setMember(node, { draining: true }),
    drainUndone: ({ node }) => this.#setMember(node, { draining: false }),
    timeoutsChanged: ({ profile }) => {
      this.timeoutProfile = profile;
    },
    votersChanged: ({ voters }) => {
      this.#voters = { index: this.raftIndexOf(this.#index), voters };
    },
    agentsCreated: ({ agents = [], type, version = 1 }, index) => {
      for (const agent of agents)
        this.agents.set(agent, {
          type,
          version,
          createdAt: index,
          before: undefined,
          placement: undefined,
          active: undefined,
        });
    },
    agentsRestoring: (details, index) => {
      for (const agent of details.replaced ?? []) if (details.agents?.includes(agent)) this.#delete(agent, index);
      this.#enter['agentsCreated']?.(details, index);
    },
    agentRestored: ({ agent, epoch, holders }) => {
      const record = this.agents.get(agent);
      if (record !== undefined) record.active = { epoch, host: holders[0] ?? '', holders };
    },
    agentPlaced: ({ agent, host, epoch, holders, version: turned, gaveWay = [] }) => {
      for (const other of gaveWay) this.#leave(other);
      const record = this.agents.get(agent);
      const version = turned ?? record?.version ?? 1;
      const placement = { epoch, host, holders, version };
      this.placements.set(`${agent}#${epoch}`, placement);
      if (record === undefined) return;
      record.version = version;
      record.replicasBefore = (record.placement ?? record.before)?.holders ?? [];
      record.before = record.placement;
      record.placement = placement;
      record.wasPending = undefined;
    },
    agentPending: ({ agent }) => {
      const record = this.agents.get(agent);
      if (record !== undefined) record.wasPending = true;
    },
    agentActive: ({ agent, epoch }) => {
      const record = this.agents.get(agent);
      if (record !== undefined) record.active = this.placement(agent, epoch);
    },
    agentRecovered: ({ agent, from }) => {
      const record = this.agents.get(agent);
      if (record === undefined) return;
      record.wentOnAt = this.#index;
      if (record.active !== undefined) record.active = { ...record.active, holders: [from] };
    },
    branchFound: ({ agent, branch }) => {
      this.branches.set(agent, (this.branches.get(agent) ?? new Set()).add(branch));
    },
    branchEnded: ({ agent, branch }) => void this.branches.get(agent)?.delete(branch),
    groupSet: ({ group, replicas }) => void this.groups.set(group, replicas),
    groupDeleted: ({ group }) => void this.groups.delete(group),
    rolloutBegun: ({ type, since }) => {
      if (since !== undefined) this.rollouts.add(type);
    },
    rolloutEnded: ({ type }) => void this.rollouts.delete(type),
    agentDeleted: ({ agent }, index) => this.#delete(agent, index),
    agentGone: ({ agent }) => {
      const deletion = this.deletions.get(agent);
      if (deletion !== undefined) deletion.isGone = true;
    },
  };
}

export interface LedgerDeletion {
  index: number;
  /** The replicas of the name's last active epoch. */
  holders: readonly NodeId[];
  /** The indexes of earlier deletions since that epoch. */
  earlier: readonly number[];
  /** Whether the log has freed the name. */
  isGone?: true;
}

/** Fields of the reports about log entries; each kind of report has some of them. */
export interface LoggedDetails {
  node: NodeId;
  boot: number;
  draining?: boolean;
  voters: NodeId[];
  nodes?: NodeId[];
  agents?: string[];
  replaced?: string[];
  gaveWay?: string[];
  group: string;
  replicas: number;
  version?: number;
  since?: number;
  type: string;
  agent: string;
  host: NodeId;
  epoch: number;
  holders: NodeId[];
  from: NodeId;
  leader: NodeId;
  term: number;
  profile: TimeoutProfile;
  branch: string;
}

/** Tracks the epochs in which each node runs or starts an agent since its last start, by the effects for its runner. */
export class HostedEpochs {
  readonly #epochs = new Map<string, Set<number>>();
  /** Also the epochs that ended since the node's process started. */
  readonly #all = new Map<string, Set<number>>();

  of(node: NodeId, agent: string): number[] {
    return [...(this.#epochs.get(`${node} ${agent}`) ?? [])];
  }

  /** All epochs in which the node has run the agent since its process started. */
  allOf(node: NodeId, agent: string): number[] {
    return [...(this.#all.get(`${node} ${agent}`) ?? [])];
  }

  /** Forgets the epochs of a node whose process starts again. */
  started(node: NodeId): void {
    for (const epochs of [this.#epochs, this.#all])
      for (const key of epochs.keys()) if (key.startsWith(`${node} `)) epochs.delete(key);
  }

  did(node: NodeId, effect: Effect): void {
    const isOne = effect.type === 'startAgent' || effect.type === 'stopAgent' || effect.type === 'renewAgent';
    if (!isOne) return;
    const key = `${node} ${effect.agent}`;
    const epochs = this.#epochs.get(key) ?? new Set();
    this.#epochs.set(key, epochs);
    if (effect.type === 'renewAgent') epochs.delete(effect.from);
    if (effect.type === 'stopAgent') epochs.delete(effect.epoch);
    else {
      epochs.add(effect.epoch);
      this.#all.set(key, (this.#all.get(key) ?? new Set<number>()).add(effect.epoch));
    }
  }
}

/** Records when each entry of the log was proposed: it may be committed much later, by another leader. */
export class ProposalTimes implements Observer {
  readonly #nowMs: () => number;
  readonly #raftIndexOf: (index: number) => number;
  readonly #entries = new Map<number, { term: number; atMs: number }>();

  /** `raftIndexOf`: translates the index that a report names. */
  constructor(nowMs: () => number, raftIndexOf = (index: number) => index) {
    this.#raftIndexOf = raftIndexOf;
    this.#nowMs = nowMs;
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      if (write.type !== 'entry') continue;
      const { index, term } = write.entry;
      if (term > (this.#entries.get(index)?.term ?? 0)) this.#entries.set(index, { term, atMs: this.#nowMs() });
    }
  }

  /** Time at which the last entry with this index was first on a disk, ms. */
  of(index: number): number {
    return this.#entries.get(this.#raftIndexOf(index))?.atMs ?? this.#nowMs();
  }
}
