import type { Context } from '../../kernel/interface/context.ts';
import type {
  AgentsAsked,
  AgentView,
  CountsView,
  ExplanationView,
  LeaderView,
  LoadView,
  NodeView,
  Page,
  StatusView,
} from '../../kernel/interface/views.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { programOf } from '../../kernel/membership/cluster-version.ts';
import type { ExitReasons } from '../../kernel/membership/dead-members.ts';
import type { Detector } from '../../kernel/membership/detector.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { VoterChanges } from '../../kernel/membership/voter-changes.ts';
import type { DrainView } from '../../kernel/model/node-status.ts';
import { nodeKey, nodesInOrder, pageOf } from '../../kernel/rpc/page.ts';
import type { AgentRecord, ClusterState, Member, TypeRecord } from '../../kernel/state/cluster-state.ts';
import { offerOf } from '../../kernel/state/member-table.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Autonomy } from '../branches/autonomy.ts';
import type { Manager } from '../controllers/manager.ts';
import { whyUnsettled } from '../controllers/replica-board.ts';
import type { Hosting } from '../hosting/hosting.ts';
import type { Migration, MigrationView } from '../model/migration.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import type { TypeView } from '../model/rollout.ts';
import { engineDownText, explanationOf, whyOnHost } from '../placement/explanation.ts';
import { countWaitingForCapacity, lacksEngine } from '../placement/placement.ts';
import { isActive, isPending, whyClusterPaused, whyPaused } from '../registry/availability.ts';
import { priorityOf } from '../registry/preemption.ts';
import { targetName } from '../registry/remote-placement.ts';
import { isOrphan } from '../registry/topics.ts';
import { versionOf } from '../registry/type-version.ts';
import { AgentCensus } from './agent-census.ts';
import { AgentOrder } from './agent-order.ts';
import { typeView, typeViews } from './type-views.ts';

/** How much of an agent's state its host has copied to the target of a move. */
export type Handed = ReturnType<Hosting['handedOver']>;

/** What a module adds to the views of the cluster and its agents. It merges its fields into their interfaces. */
export interface ViewExtension {
  status?(): Partial<StatusView>;
  counts?(): Partial<CountsView>;
  agentFields?(agent: AgentRecord): Partial<AgentView>;
  /** Answer for an agent that is away (`Federation.isAway`), and return undefined for any other name. */
  agent?(name: string): AgentView | undefined;
  explain?(name: string): ExplanationView | undefined;
}

/** The parts of the node that the views read. */
interface ViewSources {
  context: Pick<Context, 'self'>;
  log: ReplicatedLog;
  detector: Detector;
  loads: LoadBoard;
  manager: Manager;
  hosting: Pick<Hosting, 'handedOver' | 'replicasOf'>;
  autonomy: Pick<Autonomy, 'view'>;
  exits: Pick<ExitReasons, 'of'>;
  modules: Required<ViewExtension>;
}

/** The views for users, made from the cluster state and from what this node observes. */
export class Views {
  readonly #self: NodeId;
  readonly #log: ReplicatedLog;
  readonly #detector: Detector;
  readonly #loads: LoadBoard;
  readonly #manager: Manager;
  /** The agents that run on this node. */
  readonly #hosting: ViewSources['hosting'];
  /** The view of this node's side of a partition, while the node hears no majority. */
  readonly #autonomy: ViewSources['autonomy'];
  /** Why a node's process ended, as far as this node knows. */
  readonly #exits: ViewSources['exits'];
  readonly ofModules: ViewSources['modules'];
  /** Begins with the first scrape, so a node that nobody scrapes does not pay for it. */
  #census: AgentCensus | undefined;

  constructor({ context, log, detector, loads, manager, hosting, autonomy, exits, modules }: ViewSources) {
    this.#self = context.self;
    this.#hosting = hosting;
    this.#autonomy = autonomy;
    this.#exits = exits;
    this.ofModules = modules;
    this.#manager = manager;
    this.#log = log;
    this.#detector = detector;
    this.#loads = loads;
    // The order follows the agents from now on: sorting a million for the first page would stall the node for seconds.
    log.state.agents.view(AgentOrder);
  }

  status(cluster: string): StatusView {
    return { ...this.#summary(cluster), agents: this.agents(), autonomy: this.#autonomy.view() };
  }

  counts(cluster: string): CountsView {
    const { state, raft, counter } = this.#log;
    this.#census ??= new AgentCensus(state);
    return {
      ...this.#summary(cluster),
      agents: this.#census.byStatus((agent) => {
        const status = statusOfAgent(state, agent);
        return status === 'active' ? (this.#withoutEngine(agent)?.status ?? status) : status;
      }),
      replicasMissing: this.#census.missingReplicas(),
      waitingForRoom: countWaitingForCapacity(state),
      log: counter.counts(raft),
      ...this.ofModules.counts(),
    };
  }

  #summary(cluster: string): Omit<StatusView, 'agents' | 'autonomy'> {
    const paused = whyClusterPaused(this.#log.state);
    return {
      cluster,
      mode: this.#log.hearsQuorum() ? 'quorum' : 'autonomous',
      self: this.#self,
      leader: this.leader(),
      nodes: this.nodes(),
      index: this.#log.state.index,
      ...this.ofModules.status(),
      ...(paused !== undefined && { paused }),
      logVersion: this.#log.state.logVersion,
    };
  }

  leader(): LeaderView | undefined {
    const id = this.#log.leader;
    if (id === '') return undefined;
    const profile = this.#log.state.members.get(id)?.profile;
    return { id, name: profile?.name ?? '', admin: profile?.admin ?? '', term: this.#log.raft.term };
  }

  whyUnsettled(node: NodeId): string | undefined {
    return whyUnsettled(this.#log.state, this.#manager.term.holders, node);
  }

  nodes(page: Page = {}): NodeView[] {
    const placed = this.#log.state.agents.countsByHost;
    const { voters } = this.#log.raft.configuration();
    const whyNot = this.#manager.term.voters.whyNot();
    const members = pageOf(
      this.#log.state.members.values(),
      ({ node, profile }) => nodeKey({ id: node, name: profile.name }),
      page,
      nodesInOrder,
    );
    const drains = this.#manager.term.drains.progress(
      members.filter(({ drain }) => drain !== undefined).map(({ node }) => node),
    );
    return members.map((member) =>
      this.#node(member, placed.get(member.node) ?? 0, voters, whyNot, drains.get(member.node)),
    );
  }

  #node(
    member: Member,
    agents: number,
    voters: readonly NodeId[],
    whyNot: ReturnType<VoterChanges['whyNot']>,
    drain: DrainView | undefined,
  ): NodeView {
    const { node, profile, membership } = member;
    const reachable = node === this.#self || (membership === 'alive' && !this.#detector.isSuspect(node));
    return {
      id: node,
      name: profile.name,
      admin: profile.admin,
      plainApi: profile.plainApi,
      confinement: profile.confinement,
      apiFingerprint: this.#log.state.admissions.removals.has(node) ? undefined : profile.apiFingerprint,
      program: programOf(member),
      addresses: profile.addresses,
      site: profile.site,
      machine: profile.machine ?? '',
      capabilities: profile.capabilities,
      membership,
      reachable,
      status: statusOf(membership, reachable, drain !== undefined),
      voter: voters.includes(node),
      voterReason: voters.includes(node) ? this.#whyVoter(node) : whyNot?.(node),
      leader: node === this.#log.leader,
      agents,
      agentsMax: profile.agentsMax,
      ...offerOf(profile),
      reserved: this.#log.state.reservations.on(node).used,
      drain,
      load: this.#load(node),
      health: this.#manager.term.health.view(node),
      exit: this.#exits.of(node),
      removed: this.#log.state.admissions.removals.has(node),
    };
  }

  #whyVoter(node: NodeId): string | undefined {
    const voter = this.#log.state.voters.get(node);
    if (voter === undefined || voter.reason === '') return undefined;
    return voter.reason === 'founder' ? 'founder' : `made a voter at index ${voter.since} because ${voter.reason}`;
  }

  #load(node: NodeId): LoadView | undefined {
    const load = this.#loads.of(node);
    if (load === undefined) return undefined;
    const { cpu, memoryBytes, loopDelayMs, tasksPerS, queueDepth } = load;
    return { cpu, memoryBytes, loopDelayMs, tasksPerS, queueDepth };
  }

  agents(asked: AgentsAsked = {}): AgentView[] {
    const pendingOf = this.#manager.term.scheduler.pendingNow();
    return this.#agentsOf(asked).map((agent) => this.#agent(agent, pendingOf));
  }

  #agentsOf({ topic, ...page }: AgentsAsked): AgentRecord[] {
    const { agents } = this.#log.state;
    const { limit } = page;
    if (topic !== undefined) {
      const subscribers = agents.ofTopic(topic).filter(({ id }) => !isOrphan(this.#log.state, id));
      return pageOf(subscribers, ({ id }) => id, page);
    }
    if (limit === undefined) return pageOf(agents.values(), ({ id }) => id, page);
    const ids = agents.view(AgentOrder).page({ ...page, limit });
    return ids.map((id) => agents.get(id) as AgentRecord);
  }

  agent(id: string): AgentView | undefined {
    const agent = this.#log.state.agents.get(id);
    return agent && this.#agent(agent);
  }

  types(): TypeView[] {
    return typeViews(this.#log.state, this.#waitsFor);
  }

  type(type: TypeRecord): TypeView {
    return typeView(this.#log.state, type, this.#waitsFor);
  }

  /** The task for which a rollout waits; only the leader knows it. */
  readonly #waitsFor = (agent: AgentRecord): string | undefined =>
    this.#log.isReady() ? this.#manager.term.rollouts.waitsFor(agent) : undefined;

  /** Explains the placement of an agent. To be asked of the leader: other nodes cannot know what it is about to do. */
  explain(id: string): ExplanationView | undefined {
    const agent = this.#log.state.agents.get(id);
    if (agent === undefined) return undefined;
    const balance = this.#manager.term.rebalancer.moveCosts()(id).stays?.why;
    return explanationOf(
      this.#log.state,
      agent,
      this.#agent(agent),
      this.#manager.term.scheduler.explain(agent),
      balance,
    );
  }

  /** Why an agent has no node: the present reason if this node knows it, otherwise the one in the log. */
  reasonOf(): (agent: AgentRecord) => string {
    const pendingOf = this.#manager.term.scheduler.pendingNow();
    return (agent) => pendingOf(agent)?.reason ?? agent.reason;
  }

  /** Status and reason of an agent in a container whose host has no container engine that answers. */
  #withoutEngine(agent: AgentRecord): Pick<AgentView, 'status' | 'reason'> | undefined {
    if (!lacksEngine(this.#loads, agent)) return undefined;
    return { status: 'recovering', reason: engineDownText(this.#log.state, agent.placement?.host ?? '') };
  }

  #agent(agent: AgentRecord, pendingOf = this.#manager.term.scheduler.pendingNow()): AgentView {
    const handed = agent.migration && this.#hosting.handedOver(agent.id);
    const own = this.#hosting.replicasOf(agent.id);
    const ownNow = own?.epoch === agent.placement?.epoch ? own : undefined;
    const { holders, lossDelay } = this.#manager.term;
    const failures = holders.failures(agent, ownNow);
    const waits = this.#log.isReady() ? lossDelay.of(agent) : undefined;
    const task = handed?.task ?? holders.movesAfter(agent);
    const view = agentView(this.#log.state, agent, handed, task);
    return {
      ...view,
      ...(view.status !== 'paused' && pendingOf(agent)),
      ...(view.status === 'active' && this.#withoutEngine(agent)),
      failures,
      size: holders.sizeOf(agent, ownNow),
      storedBytes: holders.storedBytesOf(agent, ownNow),
      stuck: holders.stuck(agent),
      waits,
      ...this.ofModules.agentFields(agent),
    };
  }
}

function statusOf(membership: Member['membership'], reachable: boolean, isDraining: boolean): NodeView['status'] {
  if (membership === 'left') return 'left';
  if (membership !== 'alive' || !reachable) return 'inactive';
  return isDraining ? 'draining' : 'active';
}

function migrationView(state: ClusterState, migration: Migration, progress: Handed, task?: string): MigrationView {
  const { target, reason, since, sinceMs, preparedBytes, epoch } = migration;
  return {
    phase: epoch === undefined ? 'preparing' : 'switching',
    target,
    targetName: state.members.get(target)?.profile.name,
    ...(migration.registrant !== undefined && { containerName: targetName(state, migration.registrant) }),
    reason,
    since,
    sinceMs,
    bytesCopied: preparedBytes ?? progress?.copied,
    bytes: preparedBytes ?? progress?.bytes,
    waitsForTask: epoch === undefined ? task : undefined,
  };
}

/** `AgentCensus` has to know each field of the record that is read here. */
function statusOfAgent(state: ClusterState, agent: AgentRecord): AgentView['status'] {
  const isReadyToRun = isActive(state, agent) || (agent.active ?? agent.arrival) === undefined;
  if (isReadyToRun && agent.gaveWay === undefined && whyPaused(state, agent) !== undefined) return 'paused';
  if (isPending(state, agent)) return 'pending';
  if (agent.crashLoop !== undefined) return 'crash_looping';
  return isActive(state, agent) ? 'active' : 'recovering';
}

function agentView(
  state: ClusterState,
  agent: AgentRecord,
  progress: Handed,
  task: string | undefined,
): Omit<AgentView, 'failures' | 'size' | 'stuck'> {
  const { placement } = agent;
  const host = agent.gaveWay === undefined ? placement?.host : undefined;
  const runtime = nodeCodeOf(state.types.get(agent.type)?.source ?? '');
  const status = statusOfAgent(state, agent);
  return {
    id: agent.id,
    type: agent.type,
    strategy: agent.strategy,
    status,
    host,
    hostName: host && state.members.get(host)?.profile.name,
    epoch: placement?.epoch ?? 0,
    holders: placement?.holders ?? [],
    holdersWanted: agent.holdersWanted,
    topics: agent.topics ?? [],
    capabilities: (agent.remote ?? agent).capabilities,
    constraints: (agent.remote ?? agent).constraints,
    decision: agent.decision,
    reason:
      (status === 'active' && whyOnHost(agent)) || (status === 'paused' && whyPaused(state, agent)) || agent.reason,
    migration: agent.migration && migrationView(state, agent.migration, progress, task),
    migrationEnd: agent.migrationEnd,
    partition: agent.partition ?? 'fenced',
    branches: agent.branches ?? [],
    crashLoop: agent.crashLoop,
    version: versionOf(agent),
    loss: agent.loss,
    priority: priorityOf(agent),
    preempts: agent.preempts === true,
    ...(runtime && { runtime }),
    ...(agent.remote && { remote: remoteView(state, agent) }),
  };
}

function remoteView(state: ClusterState, { remote, placement, gaveWay }: AgentRecord) {
  const container = placement?.lost === undefined && gaveWay === undefined ? placement?.registrant : undefined;
  const containerName = container && targetName(state, container);
  return { container, containerName, preferred: remote?.preferredContainer, protocol: remote?.protocol };
}
