import type { Serial } from '../../../consensus/sessions.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { DeadMembers } from '../../kernel/membership/dead-members.ts';
import type { Detector } from '../../kernel/membership/detector.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { type ConclaveError } from '../../kernel/model/errors.ts';
import { isTransientRefusal, type Result } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState, Placement } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { areOnOneMachine } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import type { StepName } from '../model/branch.ts';
import { isSlowToCopy } from '../model/copy-cost.ts';
import { agentErrors } from '../model/errors.ts';
import {
  isKnownToWait,
  keptReason,
  type Pending,
  pendingViews,
  waitsForSilentHost,
  whyPending,
} from '../placement/explanation.ts';
import { FirstReservations, reservedNodeOf } from '../placement/first-reservations.ts';
import { Health } from '../placement/health.ts';
import { type Found, LastResort } from '../placement/last-resort.ts';
import {
  type AgentToPlace,
  brief,
  chooseReplicas,
  holdsUpDrain,
  instead,
  isStranded,
  lacksEngine,
  type StateCounts,
  undecided,
} from '../placement/placement.ts';
import { Placer } from '../placement/placer.ts';
import { mayActivate } from '../placement/remote-placer.ts';
import { type StartConditions, StartLimiter } from '../placement/start-limiter.ts';
import { whyPaused } from '../registry/availability.ts';
import { withNewNeeds } from '../registry/group-apply.ts';
import { byPriority } from '../registry/preemption.ts';
import { hasRecoveryQuorum } from '../registry/recovery.ts';
import { versionPlaced } from '../registry/type-version.ts';
import { BrokenLinks } from './broken-links.ts';
import type { PlacementDelay } from './crash-loop-controller.ts';
import type { BarredFor } from './drain-progress.ts';
import { MigrationController, type MoveOrder } from './migration-controller.ts';
import { type LeaderKnowledge, type NextStep, nextStep } from './next-step.ts';
import { ReplicaBoard } from './replica-board.ts';
import { ReplicaNeeds } from './replica-needs.ts';
import { RolloutController } from './rollout-controller.ts';
import { LossDelay, PlacementTimeouts, WorkQueue } from './work-queue.ts';

/** A large cluster may have one placement in flight per this many members. */
const membersPerPlacement = 8;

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

interface SchedulerInit {
  context: Context;
  log: ReplicatedLog;
  detector: Detector;
  loads: LoadBoard;
  placer: Placer;
  queue: WorkQueue;
  deadMembers: DeadMembers;
  health: Health;
  holders: ReplicaBoard;
  links: BrokenLinks;
  replicaNeeds: ReplicaNeeds;
  lossDelay: LossDelay;
  lastResort: LastResort;
  migrations: MigrationController;
  rollouts: RolloutController;
  barredFor: BarredFor;
  startConditions: StartConditions;
  /** Requests another pass. */
  touch(): void;
}

/**
 * Scheduler reconciles the placements with the desired state, for one term: it proposes a host and replicas for each
 * agent that needs them, and activates an epoch once its host has copied the state.
 */
export class Scheduler {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #detector: Detector;
  readonly #loads: LoadBoard;
  readonly #placer: Placer;
  readonly #queue: WorkQueue;
  readonly #deadMembers: DeadMembers;
  readonly #health: Health;
  readonly #holders: ReplicaBoard;
  readonly #links: BrokenLinks;
  readonly #replicaNeeds: ReplicaNeeds;
  readonly #lossDelay: LossDelay;
  readonly #lastResort: LastResort;
  readonly #migrations: MigrationController;
  readonly #rollouts: RolloutController;
  readonly #barredFor: BarredFor;
  readonly #touch: SchedulerInit['touch'];
  readonly #firstReservations: FirstReservations;
  readonly #starts: StartLimiter;
  readonly #timeouts: PlacementTimeouts;
  /** Placements on drained hosts for which no other node was found. */
  readonly #withoutTarget = new WeakSet<Placement>();
  /** Placements whose timeout has been counted as a failed start. Each pass sees it again until another node is found. */
  readonly #blamed = new WeakSet<Placement>();
  /** Epochs that their host gave up, and why. */
  readonly #relinquishedEpochs = new Map<string, { epoch: number; reason: string }>();
  /**
   * Logged decisions without a node whose agents have since continued on their hosts. If such an agent becomes pending
   * again, that needs a new entry.
   */
  readonly #endedWaits = new WeakSet<Decision>();
  /** Delay after refusals by the log: a few in a row come from concurrent decisions, more would continue forever. */
  readonly #refusalBackoff = new Backoff({ freeMax: 7, msMin: 1_000, msMax: 1_000, calmMs: 10_000 });
  readonly #backoff = new Backoff({ msMin: 250, msMax: 30_000, calmMs: 60_000 });
  /** The activation of each agent that found the backlog of the log full, and the commit index at the last refusal. */
  readonly #refusedActivations = new Map<string, () => void>();
  #refusedAtIndex = 0;

  constructor(init: SchedulerInit) {
    const { context, log } = init;
    this.#context = context;
    this.#log = log;
    this.#detector = init.detector;
    this.#loads = init.loads;
    this.#placer = init.placer;
    this.#queue = init.queue;
    this.#deadMembers = init.deadMembers;
    this.#health = init.health;
    this.#holders = init.holders;
    this.#links = init.links;
    this.#replicaNeeds = init.replicaNeeds;
    this.#lossDelay = init.lossDelay;
    this.#lastResort = init.lastResort;
    this.#migrations = init.migrations;
    this.#rollouts = init.rollouts;
    this.#barredFor = init.barredFor;
    this.#touch = init.touch;
    this.#firstReservations = new FirstReservations(context, log, init.placer);
    this.#starts = new StartLimiter(context, log.state, init.startConditions);
    this.#timeouts = new PlacementTimeouts(context, log.state);
  }

  /** The host of an agent gives up its epoch. */
  onRelinquish(from: NodeId, agent: string, epoch: number, reason: string): void {
    const record = this.#log.state.agents.get(agent);
    if (record?.placement?.host !== from || record.placement.epoch !== epoch) return;
    this.#rollouts.onGivenUp(record, reason);
    if (this.#relinquishedEpochs.get(agent)?.epoch === epoch) return;
    this.#blame(record);
    this.#relinquishedEpochs.set(agent, { epoch, reason });
    // An earlier leader may have seen the other failures.
    const { placements = 0, epoch: last = epoch } = record.crashLoop ?? {};
    this.#backoff.fail(agent, this.#context.nowMs, last === epoch ? placements : placements + 1);
    this.#touch();
  }

  /** The backoff between a host giving an agent up and the agent's next placement. */
  readonly delay: PlacementDelay = {
    leftMs: (agent) => (this.whyGivenUp(agent) === undefined ? 0 : this.#backoff.leftMs(agent.id, this.#context.nowMs)),
    forget: (agent) => this.#backoff.forget(agent),
  };

  /** Counts a failed start against the placement target of a remote agent, and against the host of any other. */
  #blame(agent: AgentRecord): void {
    if (agent.remote !== undefined) this.#placer.remote.failed(agent);
    else this.#health.failed(agent.placement?.host ?? '', agent.id, agent.type);
  }

  /** The host has copied the agent's state to its replicas, so the epoch can become active. */
  onCopied(from: NodeId, agent: string, epoch: number, step?: StepName): void {
    const record = this.#log.state.agents.get(agent);
    if (record?.placement?.host !== from || record.placement.epoch !== epoch || record.active?.epoch === epoch) return;
    const name = `${agent}/${epoch}`;
    if (!this.#log.mayLead() || this.#log.isProposed('agentActive', name)) return;
    if (!mayActivate(this.#log, record)) return;
    if (record.active?.host !== from || record.active.boot !== record.placement.boot) this.#health.started(from);
    const more = { ...(step && { from: step }), ...(this.#rollouts.isBack(record) && { returned: true }) };
    this.#log.proposeOnce('agentActive', name, { kind: 'agentActive', agent, epoch, ...more }, (result) => {
      // Tasks wait for the activation, and the host may apply the log later than this leader.
      if (result.ok && from !== this.#context.self) {
        this.#context.out.sendUrgent(from, { type: 'activated', body: { agent, epoch } });
      } else if (!result.ok && result.error.code === 'backlogFull') {
        this.#refusedActivations.set(agent, () => this.onCopied(from, agent, epoch, step));
        this.#refusedAtIndex = this.#log.raft.commitIndex;
      }
      this.#touch();
    });
  }

  /** Retries the activations that the log's backlog refused. Their hosts would ask again only after `holderRetryMs`. */
  repeatActivations(): void {
    for (const [agent, repeat] of this.#refusedActivations) {
      if (this.#refusedAtIndex === this.#log.raft.commitIndex) return;
      this.#refusedActivations.delete(agent);
      repeat();
    }
  }

  /** Whether a placement of the agent is proposed but not applied. */
  isProposed(agent: string): boolean {
    return this.#log.isProposed('placement', agent);
  }

  /** Carries out the next step of each agent that may have one, by priority. */
  tick(): void {
    const { state } = this.#log;
    this.#placer.look();
    this.#firstReservations.look();
    if (this.#replicaNeeds.look()) this.#queue.requeueAll();
    this.#timeouts.look();
    for (const agent of this.#relinquishedEpochs.keys())
      if (!state.agents.has(agent)) this.#relinquishedEpochs.delete(agent);
    const addedStates = new Map<NodeId, number>();
    const pass: Pass = {
      stateCounts: { get: (node) => (state.agents.replicaCounts.get(node) ?? 0) + (addedStates.get(node) ?? 0) },
      addedStates,
      turn: state.placementCount,
      moves: movesInProgress(state, this.#migrations, this.#holders),
      inFlight: this.#log.countProposed('placement'),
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
      if (isSettled && this.#replicaNeeds.isOptimal(agent)) this.#queue.remove(agent.id);
      else this.#carryOut(agent, step, pass);
    }
  }

  /** Every input of `nextStep` needs a trigger here, which queues the agent when that input changes. */
  #fillQueue(): void {
    this.#queue.look();
    this.#queue.add(this.#relinquishedEpochs.keys());
    this.#queue.add(this.#holders.refusedAsFull);
    this.#queue.add(this.#rollouts.overridableAgents());
  }

  /** Whether another decision about the agent has to come first. */
  #isBusy(agent: AgentRecord): boolean {
    if (this.isProposed(agent.id) || this.#migrations.isProposed(agent.id)) return true;
    return !this.#refusalBackoff.isOver(agent.id, this.#context.nowMs) || this.#firstReservations.holds(agent);
  }

  #knowledgeIn({ stateCounts }: Pass): LeaderKnowledge {
    const { state } = this.#log;
    return {
      state,
      isSilent: (node) => this.#deadMembers.isSilent(node),
      isLossDelayOver: (agent) => this.#lossDelay.isOver(agent),
      versionOverride: (agent) => this.#rollouts.overrideOf(agent),
      whyGivenUp: (agent) => this.whyGivenUp(agent),
      isBackingOff: (agent) =>
        !this.#backoff.isOver(agent.id, this.#context.nowMs) && !holdsUpDrain(state, agent, stateCounts),
      lacksEngine: (agent) => lacksEngine(this.#loads, agent),
      isLate: (agent) => this.#timeouts.isLate(agent, this.#holders.copyProgress(agent)),
      whyOtherReplicas: (agent) => this.#replicaNeeds.of(agent, stateCounts),
      isCutOffFromReplicas: (agent, host) =>
        !hasRecoveryQuorum(agent, (node) => !this.#links.suspectedOf(host).has(node)),
      lacksReplicas: (agent) =>
        this.#replicaNeeds.areLost(agent, stateCounts) && this.#holders.stuck(agent) === undefined,
      mayMove: (agent) => this.#migrations.mayBegin(agent.id),
    };
  }

  #carryOut(agent: AgentRecord, step: NextStep, pass: Pass): void {
    if (step.type === 'renew') {
      // An agent that waited for a node continues when its old host returns, and then no longer waits.
      const decision = agent.decision?.node === undefined ? undecided(agent) : agent.decision;
      this.#propose(agent, { host: step.host, registrant: agent.placement?.registrant }, step.reason, decision, pass);
    } else if (step.type === 'move') {
      if (pass.moves < this.#context.settings.drainMovesMax) this.#move(agent, step.reason, pass);
    } else if (step.type === 'place') {
      if (step.isLate && this.#isVersionLate(agent)) return;
      if (step.isLate && agent.placement) this.#links.add(agent.placement, this.#holders.unheard(agent));
      this.#migrations.abandon(agent, step.reason);
      this.#place(agent, step, pass);
    }
  }

  /**
   * Counts a placement that did not become active in time. Returns whether a new version of the agent's code is the
   * cause, so that its rollout goes back.
   */
  #isVersionLate(agent: AgentRecord): boolean {
    const { placement } = agent;
    if (placement !== undefined && !this.#blamed.has(placement) && this.#holders.stuck(agent) === undefined) {
      this.#blamed.add(placement);
      this.#blame(agent);
    }
    // Once the replicas are sealed, the placement waits for the agent's code, and for the copies of its state.
    const { sealing, holders = [] } = this.#holders.of(agent)?.holders ?? {};
    const isCopied = 2 * holders.filter(({ known }) => known).length > holders.length;
    return sealing === false && this.#rollouts.onLate(agent, isCopied);
  }

  #place(agent: AgentRecord, step: Extract<NextStep, { type: 'place' }>, pass: Pass): void {
    const { reason, keepsRunning, leavesMachine, needsReplicas } = step;
    const { state } = this.#log;
    const reserved = reservedNodeOf(state, agent, (node) => this.#placer.isOpen(node));
    const placed = this.#rollouts.placedAs(agent);
    if (this.#starts.isLater(placed, reserved)) return;
    const found = this.#findNode(placed, pass);
    const unheard = step.isLate ? this.#holders.unheard(agent) : [];
    if (found.preempted === undefined || step.isLate)
      found.decision = this.#whereStateIs(agent, found.decision, unheard);
    const { node } = found.decision;
    if (node !== undefined && leavesMachine && areOnOneMachine(state, [node, agent.placement?.host ?? ''])) return;
    if (node !== undefined && needsReplicas && !this.#mayRecover(agent, node)) return;
    if (node !== undefined) return this.#start(agent, reason, found, pass, reserved);
    this.#rollouts.onNoPlace(agent);
    // A rollout can leave out only an agent that is not active, and a silent host activates no new epoch.
    const host = agent.placement?.host ?? '';
    if (this.#deadMembers.isSilent(host) && this.#rollouts.isWaitingFor(agent))
      return this.#carryOut(agent, { type: 'renew', host, reason }, pass);
    if (!keepsRunning && !this.#firstReservations.requestCapacity(agent))
      this.#leavePending(agent, found.decision, pass);
  }

  /**
   * The same decision, but for a node that may hear enough replicas. That is a node without a broken link to them or,
   * if one is enough, a replica itself that the last recovery did not hear.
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
    return hasRecoveryQuorum(agent, (node) => this.#log.state.isAlive(node) && !apart.has(node));
  }

  /** Begins to move an agent, which keeps running on its host until its target is prepared. */
  #move(agent: AgentRecord, reason: string, pass: Pass): void {
    if (agent.group !== undefined && this.#log.isGroupChanging(agent.group.name)) return;
    if (this.#moveByNewNeeds(agent, reason, pass)) return;
    const placed = this.#rollouts.placedAs(agent);
    const found = this.#findNode(placed, pass);
    if (found.decision.node === undefined) this.#rollouts.onNoPlace(agent);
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
    this.#migrations.begin(agent, decision.node, reason, { decision, drains: true });
  }

  /** Whether the agent has to leave a drained host, and found no target or failed to move. */
  isUnmovable({ placement, migration, migrationEnd }: AgentRecord): boolean {
    if (placement === undefined || migration !== undefined) return false;
    return this.#withoutTarget.has(placement) || (migrationEnd?.since ?? 0) > placement.epoch;
  }

  /**
   * Moves an outdated agent of a group to a node that meets the group's current needs, and returns whether there is
   * one. Without such a node the agent leaves by its own needs, so that the drain can end.
   */
  #moveByNewNeeds(agent: AgentRecord, reason: string, pass: Pass): boolean {
    const updated = withNewNeeds(this.#log.state, agent);
    if (updated?.group === undefined) return false;
    const wanted = this.#rollouts.placedAs(updated);
    const best = this.#placer.decide(agent, { turn: pass.turn, wanted });
    const decision = this.#placer.unlessBarred(agent, best, this.#barredFor(agent), wanted);
    if (decision?.node === undefined) return false;
    pass.turn += 1;
    pass.moves += 1;
    this.#migrations.begin(wanted, decision.node, reason, { decision, drains: true, group: updated.group.since });
    return true;
  }

  #findNode(placed: AgentRecord, { turn }: Pass): Found {
    const decision = this.#placer.decideInTurn(placed, turn);
    if (decision.node === undefined) return this.#lastResort.find(placed, decision, turn);
    return { decision: this.#onReplica(placed, turn, decision) };
  }

  /**
   * The same decision, but for the best node that has the agent's rows, if any other would have to copy them for long.
   * A host that still stands is the one that the agent is to leave, and its rows may be damaged.
   */
  #onReplica(agent: AgentRecord, turn: number, decision: Decision): Decision {
    const { placement } = agent;
    if (!isSlowToCopy(this.#holders.rowBytes(agent), this.#context.settings)) return decision;
    const left = placement !== undefined && this.#log.state.stands(placement) ? placement.host : undefined;
    const replicas = this.#holders.upToDate(agent).filter((node) => node !== left);
    if (replicas.some((node) => node === decision.node)) return decision;
    const whole = decision.omitted?.ranked ? this.#placer.decide(agent, { turn, isWhole: true }) : decision;
    const best = whole.ranked.find(({ node }) => replicas.includes(node));
    return best === undefined ? decision : instead(whole, best.node, 'it has the rows already');
  }

  /** Places an agent on the node that was found for it, unless too many agents start there. */
  #start(agent: AgentRecord, reason: string, { decision, preempted }: Found, pass: Pass, reserved?: NodeId): void {
    const placed = this.#rollouts.placedAs(agent);
    const isFit = (node: NodeId): boolean => this.#links.of(node).size === 0 || this.#mayRecover(agent, node);
    const taken = this.#starts.take(placed, decision, preempted === undefined ? reserved : undefined, isFit);
    if (taken?.node === undefined) return;
    pass.turn += 1;
    this.#starts.begin(agent.id, taken.node);
    this.#propose(agent, { host: taken.node, registrant: taken.containers?.node }, reason, taken, pass, preempted);
  }

  /** Why the host gave up the agent's current epoch; undefined if it did not. */
  whyGivenUp({ id, placement }: AgentRecord): string | undefined {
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
    this.#log.proposeOnce('placement', agent.id, draft);
  }

  #propose(
    agent: AgentRecord,
    { host, registrant }: { host: NodeId; registrant: string | undefined },
    reason: string,
    decision: Decision,
    pass: Pass,
    preempted?: Found['preempted'],
  ): void {
    const { state } = this.#log;
    const boot = state.members.get(host)?.boot ?? 0;
    const { holders, learners } = this.#replicaNeeds.steps.nextWithLearners(agent, host, pass.stateCounts);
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
      ...(learners && { learners }),
      ...(registrant !== undefined && { registrant }),
      reason,
      ...keptReason(state, agent, { host, registrant }),
      decision: brief(decision),
      loss: agent.loss?.index,
      ...versionPlaced(agent, this.#rollouts.overrideOf(agent)),
      ...(preempted && { yielding: preempted }),
    };
    this.#log.proposeOnce('placement', agent.id, draft, (result) => {
      this.#placer.arrived(agent.id);
      this.#starts.arrived(agent.id);
      if (isTransientRefusal(result)) return;
      if (result.ok) this.#relinquishedEpochs.delete(agent.id);
      if (result.ok) this.#refusalBackoff.forget(agent.id);
      else this.#refusalBackoff.fail(agent.id, this.#context.nowMs);
      this.#touch();
    });
  }

  // ---- asked for by an operator ----

  /** Replicas for the checkpoint of an agent that has no host yet; those in `unfit` only if there are no others. */
  replicasFor(agent: AgentRecord, unfit: ReadonlySet<NodeId>): NodeId[] {
    const { state } = this.#log;
    const counts = state.agents.replicaCounts;
    const silent = new Set(this.#deadMembers.silent());
    const open = state.alive().filter(({ node, drain }) => !drain && !silent.has(node) && !unfit.has(node));
    const healthy = open.filter(({ node }) => !this.#health.isAvoided(node) && !this.#detector.isSuspect(node));
    const best = healthy.length > 0 ? healthy : open;
    // Placements do not count these states yet, so the first replica is chosen at random.
    const first = best[Math.floor(this.#context.random() * best.length)]?.node ?? this.#context.self;
    return chooseReplicas(state, { ...agent, active: undefined }, first, counts, { unfit, silent });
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
    return this.#placer.decide(this.#rollouts.placedAs(agent), { isWhole: true });
  }

  /**
   * Returns a function that says why an agent that waits for a node has none, as this node sees it now. Each view needs
   * a new one.
   */
  pendingNow(): (agent: AgentRecord) => Pending | undefined {
    const { state } = this.#log;
    let isCurrent = false;
    // No log entry tells a follower that the leader hears the host again, so the follower goes by what it hears itself.
    const hasStayed = (agent: AgentRecord, host: NodeId): boolean =>
      this.#log.mayLead()
        ? this.#hasWaitEnded(agent)
        : waitsForSilentHost(state, agent) && !this.#detector.isSuspect(host);
    return pendingViews(state, hasStayed, (agent, isWhole) => {
      if (!isCurrent) this.#placer.look();
      isCurrent = true;
      const placed = this.#rollouts.placedAs(agent);
      return isWhole
        ? this.#placer.decide(placed, { isWhole })
        : this.#placer.decideInTurn(placed, state.placementCount);
    });
  }

  /** Moves an agent to where the operator wants it, or returns why not. */
  migrate(agent: AgentRecord, order: MoveOrder, by: Serial, done: (result: Result) => void): ConclaveError | undefined {
    if (this.isProposed(agent.id)) return agentErrors.agentBusyMoving({ agent: agent.id });
    return this.#migrations.order(agent, order, { by, done });
  }
}

/**
 * Counts agents that are leaving draining nodes or being rebalanced, and are not active elsewhere yet. Agents whose
 * move may take long do not count, so that they hold up no others: those that wait for a task or for lost replicas,
 * were preempted, are in a crash loop, or wait for a node.
 */
export function movesInProgress(state: ClusterState, migrations: MigrationController, holders: ReplicaBoard): number {
  if (state.members.draining().length === 0) return 0;
  let count = 0;
  // An agent whose move is only proposed still looks settled.
  for (const agent of new Set([...state.agents.unsettled(), ...migrations.moving()])) {
    const { id, placement, active, migration, gaveWay, crashLoop } = agent;
    if (active === undefined || gaveWay !== undefined || crashLoop !== undefined) continue;
    // A restored agent has its first replica as `active.host`, and may wait for a node forever.
    if (placement === undefined) continue;
    if (!(state.isDraining(active.host) || migration?.rebalances)) continue;
    if (holders.isHeldUp(agent) || isStranded(state, agent)) continue;
    if (placement.epoch !== active.epoch || migration !== undefined || migrations.isProposed(id)) count += 1;
  }
  return count;
}
