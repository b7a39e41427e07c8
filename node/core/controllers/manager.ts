import type { Serial } from '../../../consensus/sessions.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { AutonomyBoard } from '../branches/autonomy-board.ts';
import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import { ClusterVersion } from '../membership/cluster-version.ts';
import { DeadMembers } from '../membership/dead-members.ts';
import type { Detector } from '../membership/detector.ts';
import type { LoadBoard } from '../membership/load-board.ts';
import { VoterChanges } from '../membership/voter-changes.ts';
import type { StepName } from '../model/branch.ts';
import { type ConclaveError, errors } from '../model/errors.ts';
import {
  isKnownToWait,
  keptReason,
  type Pending,
  pendingViews,
  waitsForSilentHost,
  whyPending,
} from '../placement/explanation.ts';
import { FirstReservations } from '../placement/first-reservations.ts';
import { Health } from '../placement/health.ts';
import { type Found, LastResort } from '../placement/last-resort.ts';
import {
  type AgentToPlace,
  brief,
  chooseHolders,
  holdsUpDrain,
  instead,
  isStranded,
  lacksEngine,
  type StateCounts,
  undecided,
} from '../placement/placement.ts';
import { Placer } from '../placement/placer.ts';
import { RegistrantPlacer } from '../placement/registrant-placer.ts';
import { type StartConditions, StartTurns } from '../placement/start-turns.ts';
import { reservedNodeOf, Together } from '../placement/together.ts';
import { Backoff } from '../primitives/backoff.ts';
import type { Holder } from '../replication/holder.ts';
import { isTransientRefusal, type Result } from '../state-machine/applied.ts';
import { withNewNeeds } from '../state-machine/appliers/group-apply.ts';
import type { AgentRecord, ClusterState, Placement } from '../state-machine/cluster-state.ts';
import type { Draft } from '../state-machine/command.ts';
import { whyPaused } from '../state-machine/pauses.ts';
import { byPriority } from '../state-machine/priority.ts';
import { hasRecoveryQuorum } from '../state-machine/sealing.ts';
import { areOnOneMachine } from '../state-machine/shared-machine.ts';
import { versionPlaced } from '../state-machine/version-rollback.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import { clearAbandonedRestore } from './abandoned-restore.ts';
import { AgentDeletion } from './agent-deletion.ts';
import { BrokenLinks } from './broken-links.ts';
import { CrashLoopController, type PlacementDelay } from './crash-loop-controller.ts';
import { DegradedNodeEvacuation } from './degraded-node-evacuation.ts';
import { DrainController } from './drain-controller.ts';
import type { BarredFor } from './drain-progress.ts';
import { GroupController } from './group-controller.ts';
import { HolderBoard } from './holder-board.ts';
import { HolderNeeds } from './holder-needs.ts';
import { LeaseController } from './lease-controller.ts';
import { LossDelay } from './loss-delay.ts';
import { MigrationController, type MoveOrder } from './migration-controller.ts';
import { type LeaderKnowledge, type NextStep, nextStep } from './next-step.ts';
import { PlacementTimeouts } from './placement-timeouts.ts';
import { PlanController } from './plan-controller.ts';
import { Rebalancer } from './rebalancer.ts';
import { RolloutController } from './rollout-controller.ts';
import { WorkQueue } from './work-queue.ts';

/** Interval at which a node that does not lead follows the members, ms. It needs only the approximate times of changes. */
const followEveryMs = 1_000;
/** A large cluster may have one placement in flight for each so many members. */
const membersPerPlacement = 8;
/** Pause between two passes while nothing changes, ms. */
const passEveryMs = 200;

/** What one pass over the queued agents has counted and decided so far. */
interface Pass {
  /** Includes the states that this pass has given to nodes, which are in `addedStates`. */
  stateCounts: StateCounts;
  addedStates: Map<NodeId, number>;
  turn: number;
  /** Agents that are leaving draining nodes. */
  moves: number;
  /** Placements on their way to the log. */
  inFlight: number;
}

/** The parts of the node that the manager reads or directs. */
interface ManagerInit {
  context: Context;
  decisions: Decisions;
  detector: Detector;
  loads: LoadBoard;
  holder: Holder;
  branches: Pick<AutonomyBoard, 'branchesAt'>;
  /** Whether the activation of an agent may be proposed now. If not, its host asks again. */
  mayActivate(agent: string): boolean;
}

/** The parts that observe nodes and replicas for the leader, and what most controllers ask them. */
interface Observers {
  deadMembers: DeadMembers;
  health: Health;
  /** What the holders of agents have, by the reports of hosts. */
  holders: HolderBoard;
  links: BrokenLinks;
  deadForMs(node: NodeId): number;
  isSilent(node: NodeId): boolean;
  /** The living members of which `isSilent` is true. */
  silent(): NodeId[];
  /** Whether a node is degraded, so that it gets no agents. */
  isAvoided(node: NodeId): boolean;
  /** Whether a degraded node still gets the agents that no other node can take. */
  isLastResort(node: NodeId): boolean;
  /** Whether too few holders are left to recover an agent. */
  isStuck(agent: AgentRecord): boolean;
  /** Whether an agent's move waits for something that may take minutes. */
  isHeldUp(agent: AgentRecord): boolean;
  barredFor: BarredFor;
  startConditions: StartConditions;
}

/** `onDeath` is called when the log has decided about the death of a member. */
function createObservers({ context, decisions, detector, loads }: ManagerInit, onDeath: () => void): Observers {
  const { state } = decisions;
  const deadMembers = new DeadMembers(context, decisions, detector, onDeath);
  const health = new Health(context, decisions, loads);
  const holders = new HolderBoard(context, state, {
    isReachable: (node) => state.isAlive(node) && !detector.isSuspect(node),
    // Only the leader can tell.
    hasStopped: (node) => decisions.mayLead() && deadMembers.hasStopped(node),
    keptBytes: (node) => loads.of(node)?.keptBytes ?? 0,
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
      const [full, apart] = [holders.withoutRoom(agent), links.suspectedOf(agent.placement?.host ?? '')];
      return apart.size === 0 ? full : new Set([...full, ...apart]);
    },
    startConditions: {
      isOnTrial: (node) => health.isOnTrial(node),
      isSilent: (node) => deadMembers.isSilent(node),
      patience: () => decisions.raft.sharedPatience,
    },
  };
}

/**
 * Manager runs the control loops of the leader. They keep the members in the log in line with the observations of the
 * nodes, and the placements in line with what is wanted. Manager keeps nothing that the next leader would need.
 */
export class Manager {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #loads: LoadBoard;
  readonly #detector: Detector;
  readonly #deadMembers: DeadMembers;
  readonly #holderNeeds: HolderNeeds;
  /** Placements on drained hosts for which no other node was found. */
  readonly #withoutTarget = new WeakSet<Placement>();
  /** Placements whose timeout has been counted as a failed start. Each pass sees it again until another node is found. */
  #blamed = new WeakSet<Placement>();
  readonly #placer: Placer;
  readonly #firstReservations: FirstReservations;
  readonly #starts: StartTurns;
  readonly #evacuation: DegradedNodeEvacuation;
  readonly #lastResort: LastResort;
  readonly health: Health;
  /** Fences deleted agents. */
  readonly deletions: AgentDeletion;
  readonly voters: VoterChanges;
  readonly #clusterVersion: ClusterVersion;
  readonly drains: DrainController;
  readonly migrations: MigrationController;
  readonly rebalancer: Rebalancer;
  readonly crashLoops: CrashLoopController;
  readonly rollouts: RolloutController;
  readonly lossDelay: LossDelay;
  readonly plans: PlanController;
  readonly leases: LeaseController;
  readonly #groups: GroupController;
  readonly #together: Together;
  /** What the holders of agents have, by the reports of hosts. */
  readonly holders: HolderBoard;
  readonly #links: BrokenLinks;
  readonly #barredFor: BarredFor;
  readonly #mayActivate: ManagerInit['mayActivate'];
  /** Epochs that their host gave up, and why. */
  readonly #relinquishedEpochs = new Map<string, { epoch: number; reason: string }>();
  /** Logged decisions without a node, whose agents went on where they were. The next wait of such an agent is news. */
  readonly #endedWaits = new WeakSet<Decision>();
  /** Delay after refusals by the log: a few in a row come from concurrent decisions, more would go on for ever. */
  readonly #refusalBackoff = new Backoff({ freeMax: 7, msMin: 1_000, msMax: 1_000, calmMs: 10_000 });
  readonly #backoff = new Backoff({ msMin: 250, msMax: 30_000, calmMs: 60_000 });
  readonly #timeouts: PlacementTimeouts;
  readonly #queue: WorkQueue;
  #dirty = true;
  #followMs = Number.NEGATIVE_INFINITY;
  #nextMs = 0;
  #index = -1;
  /** The activation of each agent that found the backlog of the log full, and the commit index at the last refusal. */
  readonly #refusedActivations = new Map<string, () => void>();
  #refusedAtIndex = 0;

  constructor(init: ManagerInit) {
    const { context, decisions, detector, loads } = init;
    const { state } = decisions;
    const observers = createObservers(init, () => this.touch());
    const { deadMembers, health, holders, isSilent, silent, isAvoided, isStuck, barredFor, deadForMs } = observers;
    this.#context = context;
    this.#decisions = decisions;
    this.#loads = loads;
    this.#detector = detector;
    this.#deadMembers = deadMembers;
    this.health = health;
    this.holders = holders;
    this.#links = observers.links;
    this.#barredFor = barredFor;
    this.#mayActivate = init.mayActivate;
    this.#queue = new WorkQueue(state, deadMembers, loads);
    this.leases = new LeaseController(context, decisions);

    // Which nodes vote, and which keep the states of agents.
    this.#clusterVersion = new ClusterVersion(context, decisions);
    this.voters = new VoterChanges(context, decisions, detector, deadForMs);
    this.#holderNeeds = new HolderNeeds(context, decisions, {
      deadForMs,
      uncertain: silent,
      silent: (forMs) => deadMembers.silent(forMs),
      isUnmovable: (agent) => this.#isUnmovable(agent),
      board: holders,
      links: this.#links,
    });
    this.lossDelay = new LossDelay(context, state);
    this.deletions = new AgentDeletion(context, decisions, init.holder, (node) => deadMembers.hasStopped(node));

    // Where agents can start.
    const heard = { nowMs: () => context.nowMs, loadOf: (id: string) => this.leases.heartbeatOf(id) };
    const doubts = { isSilent, isDegraded: isAvoided, nodes: () => [...silent(), ...health.avoided] };
    const placer = new Placer(state, loads, doubts, new RegistrantPlacer(state, heard), context.settings.ratedMax);
    this.#placer = placer;
    this.#lastResort = new LastResort(context, state, health, placer, isSilent);
    this.#firstReservations = new FirstReservations(context, decisions, placer);
    this.#together = new Together(context, decisions, loads, observers);
    this.#starts = new StartTurns(context, state, observers.startConditions);
    this.#timeouts = new PlacementTimeouts(context, state);

    // Why agents that run move, or run another version.
    const migrations = new MigrationController(context, decisions, placer, {
      isSilent: (node) => deadMembers.isSilent(node),
      apartFrom: (node) => this.#links.suspectedOf(node),
      taskBefore: (agent) => holders.movesAfter(agent),
      holdersOn: (agent, host) => this.#holderNeeds.steps.next(agent, host, state.agents.countsByHolder),
      onTargetFull: (target, stateBytes) => holders.onTargetFull(target, stateBytes),
    });
    this.rebalancer = new Rebalancer(context, decisions, loads, migrations, {
      ...observers,
      inDoubt: () => [...detector.suspected(), ...deadMembers.silent()],
      isOnTrial: (node) => health.isOnTrial(node),
      registrants: placer.registrants,
      queuedAgents: () => this.#queue.agents(),
    });
    this.migrations = migrations;
    this.drains = new DrainController(context, decisions, placer, holders, init.branches, deadMembers, barredFor);
    this.#evacuation = new DegradedNodeEvacuation(context, state, health, placer, migrations);
    const awayReasons = { isStuck, whyGivenUp: (agent: AgentRecord) => this.#whyGivenUp(agent) };
    const isBeingRemoved = (node: NodeId): boolean => this.voters.beingRemoved.has(node);
    this.rollouts = new RolloutController(context, decisions, migrations, awayReasons, { isBeingRemoved });
    this.crashLoops = new CrashLoopController(decisions, this.#placementDelay());
    const movers = { ...observers, loads, migrations, placer, moveCosts: () => this.rebalancer.moveCosts() };
    this.#groups = new GroupController(context, decisions, { ...movers, lastResort: this.#lastResort });
    this.plans = new PlanController(context, decisions, movers);
  }

  /** Forgets everything that is not in the log: a new leadership begins with the replicated state. */
  reset(): void {
    this.#refusedActivations.clear();
    this.#links.reset();
    this.#queue.reset();
    this.#relinquishedEpochs.clear();
    this.#blamed = new WeakSet();
    this.#refusalBackoff.clear();
    this.#backoff.clear();
    this.#timeouts.reset();
    this.#deadMembers.reset();
    this.deletions.reset();
    this.lossDelay.reset();
    this.leases.reset();
    this.holders.reset();
    this.#holderNeeds.steps.reset();
    this.voters.reset();
    this.#placer.reset();
    this.#firstReservations.reset();
    this.health.reset();
    this.#starts.reset();
    this.#evacuation.reset();
    this.migrations.reset();
    this.rebalancer.reset();
    this.crashLoops.reset();
    this.rollouts.reset();
    this.#groups.reset();
    this.#together.reset();
    this.#dirty = true;
  }

  /** Requests another pass, because something changed on which a decision may depend. */
  touch(): void {
    this.#dirty = true;
  }

  /** Runs one pass of the control loops if it is due and this node leads. Other nodes only observe. */
  reconcile(): void {
    const { nowMs } = this.#context;
    if (!this.#decisions.isReady()) return this.#follow();
    this.#repeatActivations();
    this.rebalancer.observe();
    this.health.observe();
    const { decidedIndex } = this.#decisions;
    if (!this.#dirty && decidedIndex === this.#index && nowMs < this.#nextMs) return;
    this.#dirty = false;
    this.#index = decidedIndex;
    this.#nextMs = nowMs + passEveryMs;
    this.#deadMembers.tick();
    if (this.#links.observe(this.#deadMembers.wrongSuspicions(), this.#deadMembers.silentAfterMs)) this.#queue.reset();
    this.voters.tick();
    this.#clusterVersion.tick();
    this.leases.tick();
    this.migrations.tick();
    this.crashLoops.tick();
    this.rollouts.tick();
    this.#groups.tick();
    this.#together.tick();
    this.holders.look();
    this.lossDelay.tick();
    this.health.tick();
    this.#placeAgents();
    this.#evacuation.tick(
      (agent) => this.#isProposed(agent),
      (agent) => this.holders.isHeldUp(agent),
      this.#barredFor,
    );
    this.plans.tick();
    this.drains.tick();
    clearAbandonedRestore(this.#decisions);
    this.deletions.tick();
    this.rebalancer.tick();
  }

  /** Follows, on a node that does not lead, what it could not find out later if it became the leader. */
  #follow(): void {
    const { nowMs } = this.#context;
    if (nowMs < this.#followMs) return;
    this.#followMs = nowMs + followEveryMs;
    this.rebalancer.observe();
    this.health.observe();
    this.drains.observe();
  }

  /** A member of a large cluster reports the members to which it can open no connection. */
  onUnreached(from: NodeId, nodes: readonly NodeId[]): void {
    if (!this.#decisions.isReady() || !this.#deadMembers.isAnswering(from)) return;
    for (const node of nodes)
      if (node !== from && this.#deadMembers.isAnswering(node)) this.#links.onUnreached([from, node]);
  }

  // ---- agents ----

  /** The host of an agent gives up its epoch. */
  onRelinquish(from: NodeId, agent: string, epoch: number, reason: string): void {
    const record = this.#decisions.state.agents.get(agent);
    if (record?.placement?.host !== from || record.placement.epoch !== epoch) return;
    this.rollouts.onGivenUp(record, reason);
    if (this.#relinquishedEpochs.get(agent)?.epoch === epoch) return;
    this.#blame(record);
    this.#relinquishedEpochs.set(agent, { epoch, reason });
    // An earlier leader may have seen the other failures.
    const { placements = 0, epoch: last = epoch } = record.crashLoop ?? {};
    this.#backoff.fail(agent, this.#context.nowMs, last === epoch ? placements : placements + 1);
    this.touch();
  }

  #placementDelay(): PlacementDelay {
    return {
      leftMs: (agent) =>
        this.#whyGivenUp(agent) === undefined ? 0 : this.#backoff.leftMs(agent.id, this.#context.nowMs),
      reset: (agent) => this.#backoff.forget(agent),
    };
  }

  /** Counts a failed start against the registrant of a remote agent, and against the host of any other. */
  #blame(agent: AgentRecord): void {
    if (agent.remote !== undefined) this.#placer.registrants.failed(agent);
    else this.health.failed(agent.placement?.host ?? '', agent.id, agent.type);
  }

  /** A host's crash report: the agent failed there, or a start has held. */
  onCrashReport(from: NodeId, report: MessageOf<'crashReport'>): void {
    this.rollouts.onCrashReport(from, report);
    this.crashLoops.onCrashReport(from, report);
  }

  onHoldersReport(from: NodeId, report: MessageOf<'holdersReport'>): void {
    this.holders.onReport(from, report);
    this.#links.onHoldersReport(from, report);
  }

  /** The host has copied the agent's state to its holders, so the epoch can become active. */
  onCopied(from: NodeId, agent: string, epoch: number, step?: StepName): void {
    const record = this.#decisions.state.agents.get(agent);
    if (record?.placement?.host !== from || record.placement.epoch !== epoch || record.active?.epoch === epoch) return;
    const name = `${agent}/${epoch}`;
    if (!this.#decisions.mayLead() || this.#decisions.isProposed('agentActive', name)) return;
    if (!this.#mayActivate(agent)) return;
    if (record.active?.host !== from || record.active.boot !== record.placement.boot) this.health.started(from);
    const more = { ...(step && { from: step }), ...(this.rollouts.isBack(record) && { returned: true }) };
    this.#decisions.proposeOnce('agentActive', name, { kind: 'agentActive', agent, epoch, ...more }, (result) => {
      // Tasks wait for the activation, and the host may apply the log later than this leader.
      if (result.ok && from !== this.#context.self) {
        this.#context.out.sendUrgent(from, { type: 'activated', body: { agent, epoch } });
      } else if (!result.ok && result.error.code === 'backlogFull') {
        this.#refusedActivations.set(agent, () => this.onCopied(from, agent, epoch, step));
        this.#refusedAtIndex = this.#decisions.raft.commitIndex;
      }
      this.touch();
    });
  }

  /** Repeats activations while the backlog has room. Their hosts would ask again only after `holderRetryMs`. */
  #repeatActivations(): void {
    for (const [agent, repeat] of this.#refusedActivations) {
      if (this.#refusedAtIndex === this.#decisions.raft.commitIndex) return;
      this.#refusedActivations.delete(agent);
      repeat();
    }
  }

  #isProposed(agent: string): boolean {
    return this.#decisions.isProposed('placement', agent);
  }

  /** Carries out the next step of each agent that may have one, by priority. */
  #placeAgents(): void {
    const { state } = this.#decisions;
    this.#placer.look();
    this.#firstReservations.look();
    if (this.#holderNeeds.look()) this.#queue.reset();
    this.#timeouts.look();
    for (const agent of this.#relinquishedEpochs.keys())
      if (!state.agents.has(agent)) this.#relinquishedEpochs.delete(agent);
    const addedStates = new Map<NodeId, number>();
    const pass: Pass = {
      stateCounts: { get: (node) => (state.agents.countsByHolder.get(node) ?? 0) + (addedStates.get(node) ?? 0) },
      addedStates,
      turn: state.placementCount,
      moves: movesUnderWay(state, this.migrations, this.holders),
      inFlight: this.#decisions.countProposed('placement'),
    };
    this.#starts.look();
    const view = this.#knowledgeIn(pass);
    this.#fillQueue();
    const inFlightMax = Math.max(
      this.#context.settings.placementsInFlightMax,
      state.members.size / membersPerPlacement,
    );
    for (const agent of byPriority(this.#queue.agents())) {
      if (pass.inFlight >= inFlightMax) return;
      if (agent.arrival !== undefined) this.#queue.remove(agent.id);
      if (agent.arrival !== undefined || this.#isBusy(agent)) continue;
      // Only its code can give a new agent a state, so its epoch could not become active.
      if (agent.active === undefined && whyPaused(state, agent) !== undefined) continue;
      const step = nextStep(agent, view);
      const isSettled = step.type === 'stay' && agent.migration === undefined;
      if (isSettled && agent.decision !== undefined && isKnownToWait(agent)) this.#endedWaits.add(agent.decision);
      if (isSettled && this.#holderNeeds.isContent(agent)) this.#queue.remove(agent.id);
      else this.#carryOut(agent, step, pass);
    }
  }

  /** Every input of `nextStep` needs a trigger here, which queues the agent when that input changes. */
  #fillQueue(): void {
    this.#queue.look();
    this.#queue.add(this.#relinquishedEpochs.keys());
    this.#queue.add(this.holders.turnedAway);
    this.#queue.add(this.rollouts.overridableAgents());
  }

  /** Whether another decision about the agent has to come first. */
  #isBusy(agent: AgentRecord): boolean {
    if (this.#isProposed(agent.id) || this.migrations.isProposed(agent.id)) return true;
    return !this.#refusalBackoff.isOver(agent.id, this.#context.nowMs) || this.#firstReservations.holds(agent);
  }

  #knowledgeIn({ stateCounts }: Pass): LeaderKnowledge {
    const { state } = this.#decisions;
    return {
      state,
      isSilent: (node) => this.#deadMembers.isSilent(node),
      isLossDelayOver: (agent) => this.lossDelay.isOver(agent),
      versionOverride: (agent) => this.rollouts.overrideOf(agent),
      whyGivenUp: (agent) => this.#whyGivenUp(agent),
      isBackingOff: (agent) =>
        !this.#backoff.isOver(agent.id, this.#context.nowMs) && !holdsUpDrain(state, agent, stateCounts),
      lacksEngine: (agent) => lacksEngine(this.#loads, agent),
      isLate: (agent) => this.#timeouts.isLate(agent),
      whyOtherHolders: (agent) => this.#holderNeeds.of(agent, stateCounts),
      isCutOffFromHolders: (agent, host) =>
        !hasRecoveryQuorum(agent, (node) => !this.#links.suspectedOf(host).has(node)),
      lacksHolders: (agent) => this.#holderNeeds.areLost(agent, stateCounts) && this.holders.stuck(agent) === undefined,
      mayMove: (agent) => this.migrations.mayBegin(agent.id),
    };
  }

  #carryOut(agent: AgentRecord, step: NextStep, pass: Pass): void {
    if (step.type === 'renew') {
      // An agent that waited for a node goes on when its old host returns, and then no longer waits.
      const decision = agent.decision?.node === undefined ? undecided(agent) : agent.decision;
      this.#propose(agent, { host: step.host, registrant: agent.placement?.registrant }, step.reason, decision, pass);
    } else if (step.type === 'move') {
      if (pass.moves < this.#context.settings.drainMovesMax) this.#move(agent, step.reason, pass);
    } else if (step.type === 'place') {
      if (step.isLate && this.#isVersionLate(agent)) return;
      if (step.isLate && agent.placement) this.#links.add(agent.placement, this.holders.unheard(agent));
      this.migrations.abandon(agent, step.reason);
      this.#place(agent, step, pass);
    }
  }

  /**
   * Counts a placement that did not become active in time. Returns whether a new version of the agent's code is the
   * cause, so that its rollout goes back.
   */
  #isVersionLate(agent: AgentRecord): boolean {
    const { placement } = agent;
    if (placement !== undefined && !this.#blamed.has(placement) && this.holders.stuck(agent) === undefined) {
      this.#blamed.add(placement);
      this.#blame(agent);
    }
    // Once the holders are sealed, the placement waits for the agent's code, and for the copies of its state.
    const { sealing, holders = [] } = this.holders.of(agent)?.holders ?? {};
    const isCopied = 2 * holders.filter(({ known }) => known).length > holders.length;
    return sealing === false && this.rollouts.onLate(agent, isCopied);
  }

  #place(agent: AgentRecord, step: Extract<NextStep, { type: 'place' }>, pass: Pass): void {
    const { reason, keepsRunning, leavesMachine, needsHolders } = step;
    const { state } = this.#decisions;
    const reserved = reservedNodeOf(state, agent, (node) => this.#placer.isOpen(node));
    const placed = this.rollouts.placedAs(agent);
    if (this.#starts.isLater(placed, reserved)) return;
    const found = this.#findNode(placed, pass);
    const unheard = step.isLate ? this.holders.unheard(agent) : [];
    if (found.preempted === undefined || step.isLate)
      found.decision = this.#whereStateIs(agent, found.decision, unheard);
    const { node } = found.decision;
    if (node !== undefined && leavesMachine && areOnOneMachine(state, [node, agent.placement?.host ?? ''])) return;
    if (node !== undefined && needsHolders && !this.#mayRecover(agent, node)) return;
    if (node !== undefined) return this.#start(agent, reason, found, pass, reserved);
    this.rollouts.onNoPlace(agent);
    // A rollout can leave out only an agent that is not active, and a silent host activates no new epoch.
    const host = agent.placement?.host ?? '';
    if (this.#deadMembers.isSilent(host) && this.rollouts.isWaitingFor(agent))
      return this.#carryOut(agent, { type: 'renew', host, reason }, pass);
    if (!keepsRunning && !this.#firstReservations.requestRoom(agent)) this.#leavePending(agent, found.decision, pass);
  }

  /**
   * The same decision, but for a node that may hear enough holders. That is a node without a broken link to them or, if
   * one is enough, a holder itself that the last recovery did not hear.
   */
  #whereStateIs(agent: AgentRecord, decision: Decision, unheard: readonly NodeId[]): Decision {
    if (decision.node === undefined) return decision;
    if (unheard.length === 0 && this.#links.suspectedOf(decision.node).size === 0) return decision;
    const ranked = decision.ranked.filter(({ node }) => this.#mayRecover(agent, node));
    const holder = ranked.find(({ node }) => unheard.includes(node) && agent.active?.holders.includes(node));
    const next = holder ?? ranked.find(({ node }) => node === decision.node) ?? ranked[0];
    const reason =
      unheard.length > 0 ? 'the last host did not reach the state' : 'a better node does not reach the state';
    return next === undefined ? decision : instead(decision, next.node, reason);
  }

  #mayRecover(agent: AgentRecord, host: NodeId): boolean {
    const apart = this.#links.of(host);
    return hasRecoveryQuorum(agent, (node) => this.#decisions.state.isAlive(node) && !apart.has(node));
  }

  /** Begins to move an agent, which keeps running on its host until its target is prepared. */
  #move(agent: AgentRecord, reason: string, pass: Pass): void {
    if (agent.group !== undefined && this.#decisions.isGroupChanging(agent.group.name)) return;
    if (this.#moveByNewNeeds(agent, reason, pass)) return;
    const placed = this.rollouts.placedAs(agent);
    const found = this.#findNode(placed, pass);
    if (found.decision.node === undefined) this.rollouts.onNoPlace(agent);
    // A target cannot be prepared where other agents have to be preempted first.
    else if (found.preempted !== undefined) return this.#start(agent, reason, found, pass);
    const barred = this.#barredFor(agent);
    const decision =
      this.#placer.unlessBarred(placed, found.decision, barred) ??
      this.#lastResort.besideBarred(placed, pass.turn, barred);
    // `drain-progress.ts` says why the agent is still there.
    if (decision?.node === undefined) {
      if (agent.placement !== undefined) this.#withoutTarget.add(agent.placement);
      return;
    }
    pass.turn += 1;
    pass.moves += 1;
    this.migrations.begin(agent, decision.node, reason, { decision, drains: true });
  }

  #isUnmovable({ placement, migration, migrationEnd }: AgentRecord): boolean {
    if (placement === undefined || migration !== undefined) return false;
    return this.#withoutTarget.has(placement) || (migrationEnd?.since ?? 0) > placement.epoch;
  }

  /**
   * Moves an outdated agent of a group to a node that meets the group's present needs, and returns whether there is
   * one. Without such a node the agent leaves by its own needs, so that the drain can end.
   */
  #moveByNewNeeds(agent: AgentRecord, reason: string, pass: Pass): boolean {
    const updated = withNewNeeds(this.#decisions.state, agent);
    if (updated?.group === undefined) return false;
    const wanted = this.rollouts.placedAs(updated);
    const best = this.#placer.decide(agent, { turn: pass.turn, wanted });
    const decision = this.#placer.unlessBarred(agent, best, this.#barredFor(agent), wanted);
    if (decision?.node === undefined) return false;
    pass.turn += 1;
    pass.moves += 1;
    this.migrations.begin(wanted, decision.node, reason, { decision, drains: true, group: updated.group.since });
    return true;
  }

  #findNode(placed: AgentRecord, { turn }: Pass): Found {
    const decision = this.#placer.decideInTurn(placed, turn);
    return decision.node === undefined ? this.#lastResort.find(placed, decision, turn) : { decision };
  }

  /** Places an agent on the node that was found for it, unless too many agents start there. */
  #start(agent: AgentRecord, reason: string, { decision, preempted }: Found, pass: Pass, reserved?: NodeId): void {
    const placed = this.rollouts.placedAs(agent);
    const isFit = (node: NodeId): boolean => this.#links.of(node).size === 0 || this.#mayRecover(agent, node);
    const taken = this.#starts.take(placed, decision, preempted === undefined ? reserved : undefined, isFit);
    if (taken?.node === undefined) return;
    pass.turn += 1;
    this.#starts.begin(agent.id, taken.node);
    this.#propose(agent, { host: taken.node, registrant: taken.containers?.node }, reason, taken, pass, preempted);
  }

  #whyGivenUp({ id, placement }: AgentRecord): string | undefined {
    const given = this.#relinquishedEpochs.get(id);
    return given?.epoch === placement?.epoch ? given?.reason : undefined;
  }

  #hasWaitEnded({ decision }: AgentRecord): boolean {
    return decision !== undefined && this.#endedWaits.has(decision);
  }

  #leavePending(agent: AgentRecord, decision: Decision, pass: Pass): void {
    if (isKnownToWait(agent) && !this.#hasWaitEnded(agent)) return;
    const summary = brief(decision);
    const reason = whyPending(agent, summary, () => this.#placer.decide(agent, { isWhole: true }));
    pass.inFlight += 1;
    const draft = { kind: 'agentPending', agent: agent.id, reason, decision: summary } as const;
    this.#decisions.proposeOnce('placement', agent.id, draft);
  }

  #propose(
    agent: AgentRecord,
    { host, registrant }: { host: NodeId; registrant: string | undefined },
    reason: string,
    decision: Decision,
    pass: Pass,
    preempted?: Found['preempted'],
  ): void {
    const { state } = this.#decisions;
    const boot = state.members.get(host)?.boot ?? 0;
    const holders = this.#holderNeeds.steps.next(agent, host, pass.stateCounts);
    for (const node of holders) pass.addedStates.set(node, (pass.addedStates.get(node) ?? 0) + 1);
    pass.inFlight += 1;
    // Failures from before the first placement are those of a deleted agent of the same name.
    if (agent.placement === undefined) this.#backoff.forget(agent.id);
    this.#placer.expect(agent, host, registrant);
    const draft: Draft = {
      kind: 'agentPlace',
      agent: agent.id,
      after: agent.placement?.epoch ?? 0,
      host,
      boot,
      holders,
      ...(registrant !== undefined && { registrant }),
      reason,
      ...keptReason(state, agent, { host, registrant }),
      decision: brief(decision),
      loss: agent.loss?.index,
      ...versionPlaced(agent, this.rollouts.overrideOf(agent)),
      ...(preempted && { yielding: preempted }),
    };
    this.#decisions.proposeOnce('placement', agent.id, draft, (result) => {
      this.#placer.arrived(agent.id);
      this.#starts.arrived(agent.id);
      if (isTransientRefusal(result)) return;
      if (result.ok) this.#relinquishedEpochs.delete(agent.id);
      if (result.ok) this.#refusalBackoff.forget(agent.id);
      else this.#refusalBackoff.fail(agent.id, this.#context.nowMs);
      this.touch();
    });
  }

  // ---- asked for by an operator ----

  /** Holders for the checkpoint of an agent that has no host yet; those in `unfit` only if there are no others. */
  holdersFor(agent: AgentRecord, unfit: ReadonlySet<NodeId>): NodeId[] {
    const { state } = this.#decisions;
    const counts = state.agents.countsByHolder;
    const silent = new Set(this.#deadMembers.silent());
    const open = state.alive().filter(({ node, drain }) => !drain && !silent.has(node) && !unfit.has(node));
    const healthy = open.filter(({ node }) => !this.health.isAvoided(node) && !this.#detector.isSuspect(node));
    const best = healthy.length > 0 ? healthy : open;
    // Placements do not count these states yet, so the first holder is drawn by lot.
    const first = best[Math.floor(this.#context.random() * best.length)]?.node ?? this.#context.self;
    return chooseHolders(state, { ...agent, active: undefined }, first, counts, { unfit, silent });
  }

  /** Whether a member has long not answered this leader. */
  isSilent(node: NodeId): boolean {
    return this.#deadMembers.isSilent(node);
  }

  /** Whether a member is silent, or has not answered this leader yet. */
  mayBeSilent(node: NodeId): boolean {
    return this.#deadMembers.mayBeSilent(node);
  }

  /** Where an agent could go now; nothing is changed. */
  preview(agent: AgentToPlace): Decision {
    return this.#placer.preview(agent);
  }

  /**
   * Where an agent would go if it had no node yet. The decision lists every node, with all that this leader knows of
   * it.
   */
  explain(agent: AgentRecord): Decision {
    this.#placer.look();
    return this.#placer.decide(this.rollouts.placedAs(agent), { isWhole: true });
  }

  /**
   * Returns a function that says why an agent that waits for a node has none, as this node sees it now. Each view needs
   * a new one.
   */
  pendingNow(): (agent: AgentRecord) => Pending | undefined {
    const { state } = this.#decisions;
    let isCurrent = false;
    // No log entry tells a follower that the leader hears the host again, so the follower goes by what it hears itself.
    const hasStayed = (agent: AgentRecord, host: NodeId): boolean =>
      this.#decisions.mayLead()
        ? this.#hasWaitEnded(agent)
        : waitsForSilentHost(state, agent) && !this.#detector.isSuspect(host);
    return pendingViews(state, hasStayed, (agent, isWhole) => {
      if (!isCurrent) this.#placer.look();
      isCurrent = true;
      const placed = this.rollouts.placedAs(agent);
      return isWhole
        ? this.#placer.decide(placed, { isWhole })
        : this.#placer.decideInTurn(placed, state.placementCount);
    });
  }

  /** Moves an agent to where the operator wants it, or returns why not. */
  migrate(agent: AgentRecord, order: MoveOrder, by: Serial, done: (result: Result) => void): ConclaveError | undefined {
    if (this.#isProposed(agent.id)) return errors.agentBusyMoving({ agent: agent.id });
    return this.migrations.order(agent, order, { by, done });
  }
}

/**
 * Counts agents that are leaving draining nodes or being rebalanced, and are not active elsewhere yet. Agents whose
 * move may take long do not count, so that they hold up no others: those that wait for a task or for lost holders, were
 * preempted, are in a crash loop, or wait for a node.
 */
export function movesUnderWay(state: ClusterState, migrations: MigrationController, holders: HolderBoard): number {
  if (state.members.draining().length === 0) return 0;
  let count = 0;
  // An agent whose move is only proposed still looks settled.
  for (const agent of new Set([...state.agents.unsettled(), ...migrations.moving()])) {
    const { id, placement, active, migration, gaveWay, crashLoop } = agent;
    if (active === undefined || gaveWay !== undefined || crashLoop !== undefined) continue;
    // A restored agent has its first holder as `active.host`, and may wait for a node for ever.
    if (placement === undefined) continue;
    if (!(state.isDraining(active.host) || migration?.rebalances)) continue;
    if (holders.isHeldUp(agent) || isStranded(state, agent)) continue;
    if (placement.epoch !== active.epoch || migration !== undefined || migrations.isProposed(id)) count += 1;
  }
  return count;
}
