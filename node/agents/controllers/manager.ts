import { type Controller, PerTerm } from '../../kernel/controller.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { ClusterVersion } from '../../kernel/membership/cluster-version.ts';
import { DeadMembers } from '../../kernel/membership/dead-members.ts';
import type { Detector } from '../../kernel/membership/detector.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { VoterChanges } from '../../kernel/membership/voter-changes.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import type { AutonomyBoard } from '../branches/acting-manager.ts';
import type { TargetLoad } from '../model/placement-target.ts';
import { GangScheduler } from '../placement/first-reservations.ts';
import { Health, Restarts } from '../placement/health.ts';
import { LastResort } from '../placement/last-resort.ts';
import { Placer } from '../placement/placer.ts';
import { RemotePlacer } from '../placement/remote-placer.ts';
import type { StartConditions } from '../placement/start-limiter.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import { BrokenLinks } from './broken-links.ts';
import { ClusterStability } from './cluster-stability.ts';
import { CrashLoopController } from './crash-loop-controller.ts';
import { AgentDeletion } from './deletion-guard.ts';
import { DegradedNodeEvacuation, DrainController, DrainStarts } from './drain-controller.ts';
import type { BarredFor } from './drain-progress.ts';
import { GroupController } from './group-controller.ts';
import { MigrationController } from './migration-controller.ts';
import { PlanController } from './plan-controller.ts';
import { Rebalancer } from './rebalancer.ts';
import { ReplicaBoard } from './replica-board.ts';
import { ReplicaNeeds } from './replica-needs.ts';
import { RolloutController } from './rollout-controller.ts';
import { Scheduler } from './scheduler.ts';
import { LossDelay, WorkQueue } from './work-queue.ts';

/** Interval at which a node that does not lead follows the members, ms. It needs only the approximate times of changes. */
const followEveryMs = 1_000;
/** Pause between two passes while nothing changes, ms. */
const passEveryMs = 200;

/** The parts of the node that the manager reads or directs. */
interface ManagerInit {
  context: Context;
  log: ReplicatedLog;
  detector: Detector;
  loads: LoadBoard;
  replicaStore: ReplicaStore;
  branches: Pick<AutonomyBoard, 'branchesAt'>;
  loadOfTarget(id: string): TargetLoad | undefined;
}

/** What the controllers of a term get besides: the parts that outlive terms. */
interface TermInit extends ManagerInit {
  restarts: Restarts;
  drainStarts: DrainStarts;
  stability: ClusterStability;
  /** Requests another pass. */
  touch(): void;
}

/**
 * Manager runs the control loops while this node leads. The loops live for one term, so a new leader begins with the
 * replicated state alone. The exceptions are the times of restarts, drains and joins, which the log does not have:
 * every node observes them.
 */
export class Manager {
  readonly #init: TermInit;
  readonly #term: PerTerm<Controllers>;
  #dirty = true;
  #followMs = Number.NEGATIVE_INFINITY;
  #nextMs = 0;
  #index = -1;

  constructor(init: ManagerInit) {
    const { context, log } = init;
    this.#init = {
      ...init,
      restarts: new Restarts(context, log.state),
      drainStarts: new DrainStarts(context, log.state),
      stability: new ClusterStability(context, log.state),
      touch: () => this.touch(),
    };
    this.#term = new PerTerm(() => new Controllers(this.#init));
  }

  /**
   * The controllers of the current term; callers must not keep them. On a node that does not lead they never run, and
   * answer views from the replicated state.
   */
  get term(): Controllers {
    return this.#term.current;
  }

  /** Drops the controllers, and with them everything that is not in the log. */
  endTerm(): void {
    this.#term.end();
    this.#dirty = true;
  }

  /** Requests another pass, because something changed on which a decision may depend. */
  touch(): void {
    this.#dirty = true;
  }

  /** Runs one pass of the control loops if it is due and this node leads. Other nodes only observe. Returns whether it ran. */
  reconcile(): boolean {
    const { context, log, stability } = this.#init;
    if (!log.isReady()) {
      this.#follow();
      return false;
    }
    const { term } = this;
    term.scheduler.repeatActivations();
    stability.observe();
    term.health.observe();
    if (!this.#dirty && log.decidedIndex === this.#index && context.nowMs < this.#nextMs) return false;
    this.#dirty = false;
    this.#index = log.decidedIndex;
    this.#nextMs = context.nowMs + passEveryMs;
    term.reconcile();
    return true;
  }

  /** Follows, on a node that does not lead, what it could not find out later if it became the leader. */
  #follow(): void {
    const { context, stability, restarts, drainStarts } = this.#init;
    if (context.nowMs < this.#followMs) return;
    this.#followMs = context.nowMs + followEveryMs;
    stability.observe();
    restarts.observe();
    drainStarts.observe();
  }
}

/** The parts that observe nodes and replicas for the leader, and what most controllers ask them. */
interface Observers {
  deadMembers: DeadMembers;
  health: Health;
  /** What the replicas of agents have, by the reports of hosts. */
  holders: ReplicaBoard;
  links: BrokenLinks;
  deadForMs(node: NodeId): number;
  isSilent(node: NodeId): boolean;
  /** The living members of which `isSilent` is true. */
  silent(): NodeId[];
  /** Whether a node is degraded, so that it gets no agents. */
  isAvoided(node: NodeId): boolean;
  /** Whether a degraded node still gets the agents that no other node can take. */
  isLastResort(node: NodeId): boolean;
  /** Whether too few replicas are left to recover an agent. */
  isStuck(agent: AgentRecord): boolean;
  /** Whether an agent's move waits for something that may take minutes. */
  isHeldUp(agent: AgentRecord): boolean;
  barredFor: BarredFor;
  startConditions: StartConditions;
}

function createObservers({ context, log, detector, loads, restarts, touch }: TermInit): Observers {
  const { state } = log;
  const deadMembers = new DeadMembers(context, log, detector, touch);
  const health = new Health(context, log, loads, restarts);
  const holders = new ReplicaBoard(context, state, {
    isReachable: (node) => state.isAlive(node) && !detector.isSuspect(node),
    // Only the leader can tell.
    hasStopped: (node) => log.mayLead() && deadMembers.hasStopped(node),
    roomBytes: (node) => loads.roomBytes(node),
    replicaBytesMax: (node) => loads.of(node)?.replicaBytesMax ?? 0,
  });
  const links = new BrokenLinks(context, state);
  return {
    deadMembers,
    health,
    holders,
    links,
    deadForMs: (node) => deadMembers.deadForMs(node),
    isSilent: (node) => detector.isSuspect(node) || deadMembers.isSilent(node),
    silent: () => [
      ...detector.suspected().filter((node) => detector.isSuspect(node) && state.isAlive(node)),
      ...deadMembers.silent(),
    ],
    isAvoided: (node) => health.isAvoided(node),
    isLastResort: (node) => health.isLastResort(node),
    isStuck: (agent) => holders.stuck(agent) !== undefined,
    isHeldUp: (agent) => holders.isHeldUp(agent),
    barredFor(agent) {
      const [full, apart] = [holders.withoutCapacity(agent), links.suspectedOf(agent.placement?.host ?? '')];
      return apart.size === 0 ? full : new Set([...full, ...apart]);
    },
    startConditions: {
      isOnTrial: (node) => health.isOnTrial(node),
      isSilent: (node) => deadMembers.isSilent(node),
      timeoutScale: () => log.raft.sharedTimeoutScale,
    },
  };
}

/**
 * The control loops of one term. They reconcile the members in the log with what the nodes observe, and the placements
 * with the desired state.
 */
export class Controllers implements Controller {
  readonly deadMembers: DeadMembers;
  readonly health: Health;
  /** What the replicas of agents have, by the reports of hosts. */
  readonly holders: ReplicaBoard;
  readonly voters: VoterChanges;
  readonly lossDelay: LossDelay;
  /** Fences deleted agents. */
  readonly deletions: AgentDeletion;
  readonly scheduler: Scheduler;
  readonly migrations: MigrationController;
  readonly rebalancer: Rebalancer;
  readonly drains: DrainController;
  readonly rollouts: RolloutController;
  readonly plans: PlanController;
  readonly #init: TermInit;
  readonly #clusterVersion: ClusterVersion;
  readonly #links: BrokenLinks;
  readonly #barredFor: BarredFor;
  readonly #queue: WorkQueue;
  readonly #gangs: GangScheduler;
  readonly #evacuation: DegradedNodeEvacuation;
  readonly #crashLoops: CrashLoopController;
  readonly #groups: GroupController;

  constructor(init: TermInit) {
    const { context, log, detector, loads } = init;
    const { state } = log;
    const observers = createObservers(init);
    const { deadMembers, health, holders, links, isSilent, silent, isAvoided, isStuck, deadForMs } = observers;
    const queue = new WorkQueue(state, deadMembers, loads);
    this.#init = init;
    this.deadMembers = deadMembers;
    this.health = health;
    this.holders = holders;
    this.#links = links;
    this.#barredFor = observers.barredFor;
    this.#queue = queue;

    // Which nodes vote, and which keep the states of agents.
    this.#clusterVersion = new ClusterVersion(context, log);
    this.voters = new VoterChanges(context, log, detector, deadForMs);
    const replicaNeeds = new ReplicaNeeds(context, log, {
      deadForMs,
      uncertain: silent,
      silent: (forMs) => deadMembers.silent(forMs),
      isUnmovable: (agent) => this.scheduler.isUnmovable(agent),
      board: holders,
      links,
    });
    this.lossDelay = new LossDelay(context, state);
    this.deletions = new AgentDeletion(context, log, init.replicaStore, (node) => deadMembers.hasStopped(node));

    // Where agents can start.
    const heard = { nowMs: () => context.nowMs, loadOf: init.loadOfTarget };
    const nodes = { isSilent, isDegraded: isAvoided, nodes: () => [...silent(), ...health.avoided] };
    const placer = new Placer(state, loads, nodes, new RemotePlacer(state, heard), context.settings.ratedMax);
    const lastResort = new LastResort(context, state, health, placer, isSilent);
    this.#gangs = new GangScheduler(context, log, loads, observers);

    // Why agents that run move, or run another version.
    const migrations = new MigrationController(context, log, placer, {
      isSilent: (node) => deadMembers.isSilent(node),
      apartFrom: (node) => links.suspectedOf(node),
      taskBefore: (agent) => holders.movesAfter(agent),
      copyProgress: (agent) => holders.copyProgress(agent),
      replicasOn: (agent, host) => replicaNeeds.steps.next(agent, host, state.agents.replicaCounts),
      onTargetFull: (target, stateBytes) => holders.onTargetFull(target, stateBytes),
    });
    this.migrations = migrations;
    this.rebalancer = new Rebalancer(context, log, loads, migrations, init.stability, {
      ...observers,
      inDoubt: () => [...detector.suspected(), ...deadMembers.silent()],
      isOnTrial: (node) => health.isOnTrial(node),
      remote: placer.remote,
      queuedAgents: () => queue.agents(),
    });
    const parts = { ...init, ...observers, placer, lastResort, migrations };
    this.drains = new DrainController(context, log, {
      ...parts,
      starts: init.drainStarts,
      staysThroughStop: (agent, node) => replicaNeeds.steps.staysThroughStop(agent, node),
    });
    this.#evacuation = new DegradedNodeEvacuation(context, state, health, placer, migrations);
    const awayReasons = { isStuck, whyGivenUp: (agent: AgentRecord) => this.scheduler.whyGivenUp(agent) };
    const isBeingRemoved = (node: NodeId): boolean => this.voters.beingRemoved.has(node);
    this.rollouts = new RolloutController(context, log, migrations, awayReasons, { isBeingRemoved });
    this.#groups = new GroupController(context, log, parts);
    this.plans = new PlanController(context, log, { ...parts, moveCosts: () => this.rebalancer.moveCosts() });
    const { rollouts, lossDelay } = this;
    this.scheduler = new Scheduler({ ...parts, queue, replicaNeeds, rollouts, lossDelay });
    this.#crashLoops = new CrashLoopController(log, this.scheduler.delay);
  }

  /** One pass over all loops. */
  reconcile(): void {
    const { deadMembers } = this;
    deadMembers.tick();
    if (this.#links.observe(deadMembers.wrongSuspicions(), deadMembers.silentAfterMs)) this.#queue.requeueAll();
    this.voters.tick();
    this.#clusterVersion.tick();
    this.migrations.tick();
    this.#crashLoops.tick();
    this.rollouts.tick();
    this.#groups.tick();
    this.#gangs.tick();
    this.holders.look();
    this.lossDelay.tick();
    this.health.tick();
    this.scheduler.tick();
    this.#evacuation.tick(
      (agent) => this.scheduler.isProposed(agent),
      (agent) => this.holders.isHeldUp(agent),
      this.#barredFor,
    );
    this.plans.tick();
    this.drains.tick();
    this.deletions.tick();
    this.rebalancer.tick();
  }

  /** Undoes what the loops have registered with parts that outlive them. */
  end(): void {
    this.#init.detector.standIn(new Set());
    this.#init.log.state.agents.forgetReaders();
  }

  /** A member of a large cluster reports the members to which it can open no connection. */
  onUnreached(from: NodeId, nodes: readonly NodeId[]): void {
    if (!this.#init.log.isReady() || !this.deadMembers.isAnswering(from)) return;
    for (const node of nodes)
      if (node !== from && this.deadMembers.isAnswering(node)) this.#links.onUnreached([from, node]);
  }

  /** A host's crash report: the agent failed there, or a restart has stayed up. */
  onCrashReport(from: NodeId, report: MessageOf<'crashReport'>): void {
    this.rollouts.onCrashReport(from, report);
    this.#crashLoops.onCrashReport(from, report);
  }

  onReplicasReport(from: NodeId, report: MessageOf<'holdersReport'>): void {
    this.holders.onReport(from, report);
    this.#links.onReplicasReport(from, report);
  }
}
