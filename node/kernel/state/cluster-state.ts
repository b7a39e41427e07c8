import { Sessions } from '../../../consensus/sessions.ts';
import { isSuperseded } from '../../agents/model/agent-loss.ts';
import type { GroupRecord } from '../../agents/model/agent-spec.ts';
import type { NamedRequest, RememberedRequest } from '../../agents/model/duplicate-requests.ts';
import { type Federation, standalone } from '../../agents/model/federation.ts';
import type { RebalanceOrders } from '../../agents/model/migration.ts';
import { noTargets, type PlacementTargets } from '../../agents/model/placement-target.ts';
import type { PlannedMove } from '../../agents/model/plan.ts';
import { type ClusterPause, neverPaused } from '../../agents/model/restored-agent.ts';
import type { Rollout, RolloutEnd, RunnableCode, TypeVersion } from '../../agents/model/rollout.ts';
import { type AgentRecord, AgentTable, NumberedNames, type Placement } from '../../agents/registry/agent-table.ts';
import { Reservations } from '../../agents/registry/reservations.ts';
import { noModules, type Registry, type Slice, type SliceOwner } from '../../kernel/registry.ts';
import { type ClusterKeys, noKeys } from '../model/keys.ts';
import { type Attributed, retryIdOf } from '../model/requester.ts';
import { type ClusterTimeouts, firstLogVersion, limits, type Quotas } from '../model/settings.ts';
import type { NodeId } from '../wire/message.ts';
import { Admissions } from './admissions.ts';
import type { Result } from './applied.ts';
import { EventHistory } from './event-history.ts';
import { type Member, MemberTable } from './member-table.ts';
import { RetriedCommands } from './retried-commands.ts';

export type { AgentRecord, Member, Placement };

/** An agent type with the present version of its code. The source is empty when a container runs. */
export interface TypeRecord extends RunnableCode {
  type: string;
  /** Time for which its agents know an id that a caller chose, ms; `chosenIdsKeptMs` if left out. */
  idsKeptMs?: number | undefined;
  /** Log index of its definition. */
  defined: number;
  /** The version of the code that new agents get; the first if left out. */
  version?: number;
  /** The highest version number given so far; the present version if left out. */
  lastVersion?: number;
  /** Other versions of the code that may still be needed. */
  others?: TypeVersion[];
  /** The version before the present one. */
  previous?: number;
  /** By version, the hashes of the code that it follows; only once code has come from another cluster. */
  follows?: Record<number, string[]>;
  rollout?: Rollout;
  rolloutEnd?: RolloutEnd;
}

/** A deleted agent whose last replicas may not all be sealed yet. */
export interface DeletedAgent {
  /** Log index of the deletion, which ends every lower epoch. */
  index: number;
  /** Replicas of the agent's last active epoch; empty if the agent never was active. */
  holders: NodeId[];
  /**
   * The agent was waiting for its former host after an accepted loss. `holders` then names only the replica that the
   * operator chose, so sealing does not fence that host.
   */
  awaitsFormerHost?: true;
}

/** A voter of the Raft configuration that was applied last. */
export interface Voter {
  /** Log index of the configuration that made the member a voter. */
  since: number;
  /** Why the member became a voter; empty if no reason was noted. */
  reason: string;
}

/**
 * The replicated state of the cluster, the same on every node at the same log index. Only applied log entries change
 * it.
 */
export class ClusterState {
  /** Last log index that was applied. */
  index = 0;
  /**
   * The indexes that restores and batches of admissions have skipped. The state, reports and users see Raft's indexes
   * plus this.
   */
  skipped = 0;
  /** The cluster version: a node needs a program that knows it to apply the log as the others do. */
  logVersion: number = firstLogVersion;
  /** Number of placements so far that put an agent on a new host; `round_robin` chooses the next node by it. */
  placementCount = 0;
  /** Log index of the last decision that outdates plans. */
  placedIndex = 0;
  /** Moves of accepted plans that have not begun yet, by agent. */
  readonly plannedMoves = new Map<string, PlannedMove>();
  readonly members = new MemberTable();
  readonly admissions = new Admissions();
  /** A snapshot replaces this table and `reservations`, so no other object may keep them beyond one event. */
  agents = new AgentTable();
  /** The resources of each node that are taken by agents; derived from the agents' records. */
  reservations = new Reservations();
  /** Deleted agents that are not gone yet, by name: their names are still taken. */
  readonly deletedAgents = new Map<string, DeletedAgent>();
  /** Agents that admit no new work while their deletion is decided, with the log index of their closure. */
  readonly closedAgents = new Map<string, number>();
  readonly names = new NumberedNames((name) => this.isNameTaken(name));
  readonly types = new Map<string, TypeRecord>();
  readonly groups = new Map<string, GroupRecord>();
  voters = new Map<NodeId, Voter>();
  /** Why the next Raft configuration adds or removes a voter. */
  voterNote: { node: NodeId; votes: boolean; reason: string } | undefined;
  /**
   * The sessions of members, with the results of the commands that they sent for their users. A session lasts from the
   * entry that makes a node a member to the entry that ends the membership. It never expires by its age in the log, so
   * an idle member keeps its session.
   */
  readonly sessions = new Sessions<Result>({
    sessionsMax: limits.membersMax,
    resultsMax: limits.resultsOfSessionMax,
    idleEntriesMax: Number.MAX_SAFE_INTEGER,
  });
  /**
   * Named requests of users that took effect, with the agents that they created; oldest first, at most
   * `limits.requestsRememberedMax`.
   */
  readonly requests = new Map<string, RememberedRequest>();
  readonly retried = new RetriedCommands();
  readonly history: EventHistory;
  keys: ClusterKeys = noKeys;
  /** The operators' orders about rebalancing; the defaults apply if undefined. */
  rebalance: RebalanceOrders | undefined;
  /** Undefined until a timeout profile is chosen. */
  timeouts: ClusterTimeouts | undefined;
  /** The modules' parts of the state, by the names of the modules. */
  readonly slices: Record<string, Slice> = {};
  /** What agents see of the slices. */
  readonly placementTargets: PlacementTargets;
  readonly federation: Federation;
  /** The modules and the limits of the program; not part of a snapshot. */
  readonly modules: Registry;
  quotas: Quotas;
  /** A view of a slice. */
  readonly pause: ClusterPause;

  constructor(modules = noModules, quotas: Quotas = limits) {
    this.modules = modules;
    this.quotas = quotas;
    this.history = new EventHistory(modules);
    for (const [name, module] of modules.slices) this.slices[name] = module.state(quotas);
    const pausing = modules.list.find(({ pause }) => pause !== undefined);
    this.pause = pausing?.pause?.(this.slices[pausing.name] as never) ?? neverPaused;
    this.placementTargets =
      modules.list.flatMap((module) => module.placementTargets?.(this as never) ?? [])[0] ?? noTargets;
    this.federation = modules.list.flatMap((module) => module.federation?.(this as never) ?? [])[0] ?? standalone;
  }

  /** The slice of a module that this state was made with. */
  of<State extends Slice>({ name }: SliceOwner<State>): State {
    return this.slices[name] as State;
  }

  /** Raft's index of the last entry that was applied. */
  get raftIndex(): number {
    return this.index - this.skipped;
  }

  set raftIndex(index: number) {
    this.index = index + this.skipped;
  }

  /** Counts the entry that is being applied as the last of all indexes up to this one. */
  skipTo(index: number): void {
    this.skipped += index - this.index;
    this.index = index;
  }

  alive(): readonly Member[] {
    return this.members.alive();
  }

  isAlive(node: NodeId): boolean {
    return this.members.get(node)?.membership === 'alive';
  }

  /** Whether the node is drained, and so takes no new agents or replicas. */
  isDraining(node: NodeId): boolean {
    return this.members.get(node)?.drain !== undefined;
  }

  /** The session of a living node's start: the log index at which it became a member, which is never used again. */
  sessionOf(node: NodeId, start: string): string | undefined {
    const member = this.members.get(node);
    return member?.membership === 'alive' && member.start === start ? String(member.since) : undefined;
  }

  /** Whether a start of a node comes from an older disk than the one with which the node was last seen. */
  isOutdated(node: NodeId, boot: number, start: string): boolean {
    const member = this.members.get(node);
    return member !== undefined && (member.boot > boot || (member.boot === boot && member.start !== start));
  }

  /** Changes the membership of a node that comes back or is gone, and ends its session. */
  changeMembership(member: Member, membership: Member['membership'], index: number): void {
    this.sessions.close(String(member.since));
    this.members.change(member, { membership, since: index });
  }

  changeAgent(agent: AgentRecord, changes: Partial<Omit<AgentRecord, 'id'>>): void {
    const changed = { ...agent, ...changes };
    this.reservations.change(this.agents.get(agent.id), changed);
    this.agents.set(agent.id, changed);
  }

  removeAgent(agent: AgentRecord): void {
    this.reservations.change(agent, undefined);
    this.agents.delete(agent.id);
    this.closedAgents.delete(agent.id);
    this.names.onReleased(agent.id);
  }

  /** Deletes an agent. One that never had a state may have replaced another, whose replicas are still to be fenced. */
  deleteAgent(agent: AgentRecord, index: number): void {
    this.removeAgent(agent);
    const replaced = agent.active === undefined ? this.deletedAgents.get(agent.id) : undefined;
    const holders = agent.active?.holders ?? [];
    const own = isSuperseded(agent) ? { holders, awaitsFormerHost: true as const } : { holders };
    this.deletedAgents.set(agent.id, { ...(replaced ?? own), index });
  }

  /** Whether the placement's host is alive and has not restarted since, and a remote agent has its target. */
  stands(placement: Placement): boolean {
    const host = this.members.get(placement.host);
    return host?.membership === 'alive' && host.boot === placement.boot && placement.lost === undefined;
  }

  /** Whether an agent of that name exists, or was deleted and is not gone yet. */
  hasRecord(agent: string): boolean {
    return this.agents.has(agent) || this.deletedAgents.has(agent);
  }

  /** Whether the name is that of an agent here or in another cluster. */
  isNameTaken(agent: string): boolean {
    return this.hasRecord(agent) || this.federation.reservesName(agent);
  }

  /**
   * Whether an epoch of an agent was ended by the agent's deletion, or by an operator's decision to go on without it,
   * as far as this node has applied the log.
   */
  isOver(agent: string, epoch: number): boolean {
    const end = this.deletedAgents.get(agent);
    if (end !== undefined) return epoch < end.index;
    const record = this.agents.get(agent);
    return record === undefined ? epoch <= this.index : epoch < Math.max(record.created, record.loss?.index ?? 0);
  }

  /** Applies a Raft configuration; returns the reason for the change, if one was noted. */
  configure(voters: readonly NodeId[], index: number): string | undefined {
    const before = this.voters;
    const changed = [
      ...voters.filter((node) => !before.has(node)),
      ...[...before.keys()].filter((node) => !voters.includes(node)),
    ];
    const note = changed.length > 0 ? this.voterNote : undefined;
    const reasonOf = (node: NodeId): string => {
      if (before.size === 0) return 'founder';
      return note?.node === node && note.votes ? note.reason : '';
    };
    this.voters = new Map(voters.map((node) => [node, before.get(node) ?? { since: index, reason: reasonOf(node) }]));
    if (changed.length > 0) this.voterNote = undefined;
    return note?.reason;
  }

  /** Whether the log has decided an earlier attempt of the command, whose result every further attempt gets. */
  isDecided(by: Attributed): boolean {
    return this.sessions.isDone(by) || this.retried.resultOf(retryIdOf(by.requester)) !== undefined;
  }

  /** Remembers the agents that a named request created. Requests without a name are not remembered. */
  rememberRequest({ request, contentHash }: NamedRequest, agents: string[]): void {
    if (request === undefined) return;
    this.requests.set(request, { agents, contentHash });
    for (const oldest of this.requests.keys()) {
      if (this.requests.size <= limits.requestsRememberedMax) break;
      this.requests.delete(oldest);
    }
  }
}
