import { inboxType } from '../../node/features/hub/protocol.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { defaultSettings, timeoutProfiles } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { Node, type NodeInit } from '../../node/node.ts';
import type { Checker, Observer } from '../engine/checker.ts';
import { guarded } from '../engine/guard.ts';
import type { Program } from '../engine/program.ts';
import { Timeline } from '../engine/timeline.ts';
import { Director } from '../faults/director.ts';
import { Healing, SecondLoss } from '../faults/healing.ts';
import { type Plan, worldOf } from '../faults/plan.ts';
import { settingsOfStart, valuesOf } from '../faults/settings.ts';
import { AcknowledgedByMajority, DurableRead } from '../invariants/acknowledgements.ts';
import { Compacted } from '../invariants/bounds.ts';
import { checkersOf } from '../invariants/catalog.ts';
import { expectDrainDone } from '../invariants/drains.ts';
import { Linearizable } from '../invariants/linearizability/linearizable.ts';
import { expectFinished, expectMajorityProgress } from '../invariants/progress.ts';
import { allowancesOf, Prompt, slownessOf } from '../invariants/prompt.ts';
import { OneLeaderPerTerm } from '../invariants/raft.ts';
import { awaitSettled, Connected, type Settled } from '../invariants/settled.ts';
import { Administrator } from '../workloads/access/administrator.ts';
import { Admissions } from '../workloads/access/admissions.ts';
import { KeyChanges } from '../workloads/access/key-changes.ts';
import { Intruder, StolenNode } from '../workloads/access/rogue-nodes.ts';
import { BackupOperator } from '../workloads/backup/backup-operator.ts';
import { Paused, Restored, SoundBackup } from '../workloads/backup/checkers.ts';
import { Consequences, newClusterPlan, restoreInto } from '../workloads/backup/new-cluster.ts';
import type { Backup } from '../workloads/backup/restorer.ts';
import { BranchAcknowledged, expectAutonomy } from '../workloads/branches/checkers.ts';
import { deleteForksUnread } from '../workloads/branches/operators.ts';
import { Tallies } from '../workloads/branches/tallies.ts';
import { plainTally, tally } from '../workloads/branches/tally.ts';
import { staggerReturn } from '../workloads/branches/workload.ts';
import { Burst, StableUnderLoad } from '../workloads/burst/workload.ts';
import { remoteCounter, Workload } from '../workloads/counters/counters.ts';
import { ExtensionOperator } from '../workloads/extensions/extension-operator.ts';
import { extensionTypes, installedOn, withCustomStrategies } from '../workloads/extensions/extensions.ts';
import { BlobUsers } from '../workloads/flows/blobs/blob-users.ts';
import { Flows } from '../workloads/flows/flows.ts';
import { RestoredFlows } from '../workloads/flows/restored-flows.ts';
import { Gateways } from '../workloads/gateway/workload.ts';
import { Replayed } from '../workloads/guests/checkers.ts';
import { Guests } from '../workloads/guests/guests.ts';
import { correspondent, correspondentName, inboxWith } from '../workloads/hub/messages.ts';
import { Hub } from '../workloads/hub/workload.ts';
import { Notes } from '../workloads/kv/notes.ts';
import { Register } from '../workloads/kv/register.ts';
import { Immediate } from '../workloads/latency/workload.ts';
import { desk } from '../workloads/messaging/desk.ts';
import { Desks } from '../workloads/messaging/desks.ts';
import { Namesakes, namesake, partner } from '../workloads/namesakes/workload.ts';
import { Inspector } from '../workloads/operations/inspector.ts';
import { LateCommands, LateOperator, late } from '../workloads/operations/late-commands.ts';
import { RareOperations } from '../workloads/operations/rare-operations.ts';
import { expectBypassed } from '../workloads/outages/broken-link.ts';
import { expectStopped } from '../workloads/outages/shutdown.ts';
import { PickyOperator } from '../workloads/placement/picky-operator.ts';
import { eligibilityOf, pickyTypes } from '../workloads/placement/picky-sets.ts';
import { deploySpreadAgents, spreadType } from '../workloads/placement/spread.ts';
import { fillMembers, StateFiller } from '../workloads/quotas/node-fillers.ts';
import { ViaDrainer } from '../workloads/quotas/table-fillers.ts';
import { fillersOf } from '../workloads/quotas/workload.ts';
import { Disaster } from '../workloads/recovery/workload.ts';
import { RegistrantPrograms } from '../workloads/registrants/programs.ts';
import { RemoteCounters } from '../workloads/registrants/remote-counters.ts';
import { RollingUpgrades } from '../workloads/upgrade/workload.ts';
import { Notified, WebhookSenders } from '../workloads/webhook/workload.ts';
import { counterUntil } from '../world/counter.ts';
import type { Demanding, MajorityWithStates } from '../world/demand.ts';
import type { SimNode } from '../world/host.ts';
import { crewName, Operators } from '../world/operators.ts';
import { AcceptedLosses } from '../world/oracle/accepted-losses.ts';
import { AcknowledgedTasks } from '../world/oracle/acknowledged-tasks.ts';
import type { Eligibility } from '../world/oracle/eligibility.ts';
import { Ledger } from '../world/oracle/ledger.ts';
import { chooseMajority, Losses } from '../world/oracle/losses.ts';
import { LoweredLimits } from '../world/oracle/lowered-limits.ts';
import { type SharedTime, World } from '../world/world.ts';
import type { Participant } from './actor.ts';

/** Time within which the cluster must settle after the faults, in ms of virtual time. */
export const settleWithinMs = 60_000;
const rolledOutWithinMs = 120_000;
const askAgainMs = 3_000;
const drainChance = 0.3;
/** Factor by which clients wait longer once the faults are over: then every agent only has to get on. */
const thinkFactorAfterFaults = 5;

/**
 * One run of a plan. First, faults occur. Then a random sufficient majority is healed while all other faults become
 * permanent, and that majority must make progress alone. Finally everything heals, and the answers to clients are
 * compared with the state of the cluster.
 */
export class Simulation {
  readonly plan: Plan;
  readonly world: World;
  readonly ledger: Ledger = new Ledger(() => this.world.instances());
  readonly losses: Losses;
  readonly limits: LoweredLimits;
  readonly leaders = new OneLeaderPerTerm();
  readonly acknowledgements: AcknowledgedByMajority;
  readonly reads: DurableRead;
  readonly oracle = new AcknowledgedTasks();
  readonly linearizable: Linearizable;
  /** Losses that operators accepted. */
  readonly acceptedLosses: AcceptedLosses;
  readonly workload: Workload;
  /** The user's agents, if the plan has any. */
  readonly guests: Guests | undefined;
  readonly tallies: Tallies | undefined;
  readonly desks: Desks | undefined;
  readonly flows: Flows | undefined;
  readonly blobs: BlobUsers | undefined;
  readonly registrants: RegistrantPrograms | undefined;
  /** The agents in the registrants, from the start of these programs on. */
  remoteCounters: RemoteCounters | undefined;
  readonly operators: Operators;
  readonly eligibility: Eligibility;
  readonly admissions: Admissions | undefined;
  readonly upgrades: RollingUpgrades | undefined;
  readonly #participants: readonly Participant[];
  readonly restored = new Restored();
  readonly paused = new Paused();
  /** The world of a cluster that is restored from a backup, while that world runs in place of the first. */
  restoredWorld: World | undefined;
  /** Undefined unless the plan has backups. */
  #backups: { operator: BackupOperator; consequences: Consequences } | undefined;
  readonly director: Director;
  /** Lets a measurement stand between each host and its node. `create` makes the node. */
  aroundNode: (init: NodeInit, create: (init: NodeInit) => Node) => SimNode = (init, create) => create(init);
  /** Called regularly with the virtual time, in ms. */
  onProgress: ((virtualMs: number) => void) | undefined;
  /**
   * The user's agents whose answers could not be compared with those of an undisturbed instance, each with the
   * reason.
   */
  readonly notCompared: ReadonlyMap<string, string>;
  /** Agents that may run here without this run's clients: in a run with sites, those that another cluster sent. */
  foreignAgents: () => readonly string[] = () => [];
  readonly #checkers: readonly Checker[];
  readonly prompt: Prompt;
  readonly #connected = new Connected();
  readonly #compacted: Compacted;
  /** Undefined unless the nodes have a webhook. */
  readonly #notified: Notified | undefined;
  /** Whether the broken versions of the counter agent work again. */
  #isMended = false;
  readonly healing: Healing;

  /** `flowsCode`: the bundle of `flows/code.ts`, which a plan with flows needs. */
  constructor(
    plan: Plan,
    observers: readonly Observer[] = [],
    programs: Readonly<Record<string, Program>> = {},
    shared?: SharedTime,
    flowsCode = '',
  ) {
    this.limits = new LoweredLimits(plan.settings);
    this.plan = plan;
    this.world = new World({
      ...worldOf(plan),
      shared,
      programs: {
        counter: counterUntil(() => this.#isMended),
        [remoteCounter]: counterUntil(() => true),
        tally,
        'plain-tally': plainTally,
        desk,
        booth: desk,
        [spreadType]: plainTally,
        ...Object.fromEntries([...pickyTypes, ...Object.keys(extensionTypes)].map((type) => [type, tally])),
        ...Object.fromEntries([namesake, partner, late].map((type) => [type, tally])),
        [inboxType]: inboxWith(this.limits.values.messagesMax),
        [correspondentName]: correspondent,
        ...programs,
      },
      createNode: (init) => this.#createNode({ ...init, settings: { inboxSource: 'simulated', ...plan.settings } }),
    });
    const { world, ledger, limits } = this;
    this.acknowledgements = new AcknowledgedByMajority(ledger, limits.values.resultsMax);
    this.reads = new DurableRead(ledger, () => world.nowMs);
    this.linearizable = new Linearizable(() => world.nowMs);
    this.losses = new Losses(world, ledger, { fullMeshMax: plan.settings?.fullMeshMax });
    this.acceptedLosses = new AcceptedLosses(world, {
      goBack: (agent, to) => {
        const again = this.oracle.goBack(agent, to?.state);
        this.linearizable.goBack(agent, to);
        for (const owner of again) this.linearizable.clients.leaveOut(owner);
      },
    });
    this.oracle.losses = this.acceptedLosses;
    this.linearizable.losses = this.acceptedLosses;
    this.workload = new Workload(world, this.oracle, plan.workload, this.linearizable.clients, limits);
    this.operators = new Operators(world, this.linearizable.commands, plan.isTight);
    this.eligibility = eligibilityOf(this, plan);
    this.director = new Director(world, this.losses, this.operators, (agent, entryNode) => {
      this.workload.poke([agent], entryNode);
      this.tallies?.poke(agent, entryNode);
    });
    this.guests = plan.guests && new Guests(world, plan.guests);
    this.admissions = plan.admissions && new Admissions(world, this.losses, plan.admissions);
    this.upgrades = plan.upgrades && new RollingUpgrades(world, plan.upgrades);
    const branches = new BranchAcknowledged((node) => world.clockMs(node), this.losses);
    this.tallies = plan.tallies && new Tallies(world, plan.tallies, branches, limits);
    this.desks = plan.desks && new Desks(world, plan.desks, this);
    this.flows = plan.flows && new Flows(world, plan.flows, flowsCode, this.acknowledgements);
    this.blobs = plan.flows?.blobs && new BlobUsers(this, plan.flows.blobs, flowsCode);
    this.registrants = plan.registrants && new RegistrantPrograms(world, plan.registrants, limits.quotas.viaMax);
    this.#participants = this.#createParticipants();
    const program = this.guests && programs[this.guests.settings.type];
    const replayed = this.guests && program && new Replayed(world, this.guests, program);
    this.notCompared = replayed?.notCompared ?? new Map();
    this.prompt = new Prompt(() => world.nowMs, { ...allowancesOf(plan), judgesTasks: !limits.areQueuesShort });
    this.#checkers = [...checkersOf(this), branches, this.restored, this.paused, this.prompt].concat(replayed ?? []);
    this.healing = new Healing(world);
    this.#compacted = new Compacted(world, { ...defaultSettings, ...plan.settings });
    this.#watch(observers);
    this.#notified = this.#watchWebhook();
  }

  #watch(observers: readonly Observer[]): void {
    const { world, ledger } = this;
    const watching = [ledger, this.acceptedLosses, ...this.#checkers, ...observers, this.healing, this.#connected];
    for (const observer of [...watching, this.#compacted, new SecondLoss(world, this.losses)]) world.watch(observer);
  }

  #createParticipants(): Participant[] {
    const { world, ledger, limits, plan } = this;
    return [
      new Notes(world, plan.noteBursts === undefined ? undefined : { count: plan.noteBursts, ledger }),
      plan.administrator && new Administrator(world, ledger, plan.administrator),
      plan.rareOperations && new RareOperations(world, ledger),
      plan.gateways && new Gateways(world, plan.gateways),
      plan.inspector && new Inspector(world, ledger, plan.inspector),
      plan.inspector?.deploys && plan.agentsMax >= 100 ? new LateOperator(world, ledger, this.eligibility) : undefined,
      plan.namesakes && new Namesakes(world, plan.namesakes, limits),
      ...fillersOf(world, ledger, plan.fillers, limits.quotas),
      plan.fillers?.via && new ViaDrainer(world, this.registrants?.programs ?? []),
      plan.register && new Register(world, plan.register),
      this.blobs,
      plan.registrants?.hub &&
        new Hub(this, this.registrants?.programs ?? [], plan.registrants.hub, slownessOf(plan) > 1),
      plan.keyChanges && new KeyChanges(world, plan.keyChanges),
      plan.picky && new PickyOperator(world, ledger, this.eligibility, plan.picky),
      plan.extensions && new ExtensionOperator(world, ledger, this.eligibility, plan.extensions),
    ].filter((participant) => participant !== undefined);
  }

  #watchWebhook(): Notified | undefined {
    const { world, plan } = this;
    if (plan.settings?.webhookLevel === undefined) return undefined;
    const notified = new Notified(plan.settings.webhookLevel);
    world.watch(notified);
    world.watch(new WebhookSenders(world, (event) => notified.received(event)));
    return notified;
  }

  #createNode(given: NodeInit): SimNode {
    const logVersionMax = this.upgrades?.start(given.id);
    const settings = { ...given.settings, ...settingsOfStart(this.plan, given.start) };
    const init = { ...given, settings: logVersionMax === undefined ? settings : { ...settings, logVersionMax } };
    const { workload, ledger, plan } = this;
    const agentOn = (node: NodeId) => workload.agents.find((id) => ledger.agents.get(id)?.active?.host === node);
    const create = (own: NodeInit): Node => {
      if (this.world.credentials.of(own.id).intruder) return new Intruder(own);
      return plan.admissions?.areStolen ? new StolenNode(own, agentOn) : new Node(own);
    };
    const node = this.aroundNode(init, create);
    const hasStrategies = plan.extensions && installedOn(plan.extensions, this.world, given.id).hasStrategies;
    return hasStrategies ? withCustomStrategies(node) : node;
  }

  /** Throws a `WorldFailure` when a guarantee is violated, or on an unexpected exception. */
  run(): void {
    // One guard covers the whole run: it would cost a lot to set one up for each of the many waits.
    guarded(() => {
      this.begin();
      this.world.runFor(this.plan.faultsMs, this.onProgress);
      this.healMajority();
      this.healAll();
      this.judge();
    });
  }

  /** Founds the cluster, deploys the agents, and starts the clients and the faults. */
  begin(): void {
    this.deploy();
    this.disturb();
  }

  /** Founds the cluster, deploys the agents, and starts their clients. */
  deploy(): void {
    const { world, workload, plan } = this;
    world.act('phase', 'world', `${plan.nodes} nodes start, seed ${plan.seed}`);
    if (!plan.faultsFromStart) this.#settle({ wanted: [] });
    for (const each of [workload, ...this.#invited]) each.begin();
    if (!plan.faultsFromStart) {
      world.runUntil(() => this.#isDeployed, settleWithinMs, 'the deployment of the agents', 'eventually-progress');
      this.#settle({ wanted: this.wanted() });
    }
  }

  /** Starts the faults, and the operators who act as long as these last. */
  disturb(): void {
    const { world, director, plan } = this;
    world.act('phase', 'world', 'faults begin');
    const untilMs = world.nowMs + plan.faultsMs;
    director.begin(plan.strikes);
    this.admissions?.begin(untilMs);
    this.upgrades?.begin(untilMs);
    this.tallies?.disturbUntil(untilMs);
    this.flows?.disturbUntil(untilMs);
    this.registrants?.begin(untilMs);
    for (const participant of this.#participants) participant.begin(untilMs);
    if (plan.backups) this.#beginBackups(plan.backups);
    if (plan.registrants?.remoteAgents) {
      const settings = { ...plan.workload, agents: plan.registrants.remoteAgents };
      this.remoteCounters = new RemoteCounters(world, this.oracle, settings, this.linearizable.clients, this.limits);
      if (plan.registrants.prefersById) this.remoteCounters.preferById(this.registrants?.programs ?? []);
      this.remoteCounters.begin();
      this.remoteCounters.moveUntil(untilMs, plan.registrants.namesTargets && this.registrants?.programs);
      if (plan.registrants.scoresVary) this.remoteCounters.changeHostsUntil(untilMs);
    }
  }

  #beginBackups(settings: NonNullable<Plan['backups']>): void {
    const { world, oracle, plan } = this;
    const { agents } = this.workload;
    const backups = new SoundBackup((agent) => agents.includes(agent) && !oracle.wentBack(agent));
    const operator = new BackupOperator(world, this.ledger, settings, { backups, restores: this.restored });
    this.#backups = { operator, consequences: new Consequences(agents) };
    world.watch(backups);
    world.watch(this.#backups.consequences);
    operator.begin(agents, world.nowMs + plan.faultsMs);
  }

  #newClusterFor({ source }: Backup, nodes: number): Simulation {
    this.world.act(
      'phase',
      'world',
      `the backup of index ${source.index} is restored into a new ${nodes}-node cluster`,
    );
    // With one trace, the run's hash covers both clusters. The old one stands still, so the new one has its own time.
    const shared = { timeline: new Timeline(), trace: this.world.trace, idPrefix: 'n' };
    const fresh = new Simulation(newClusterPlan(this.plan, nodes, this.world), [], {}, shared);
    this.restoredWorld = fresh.world;
    fresh.#isMended = true;
    return fresh;
  }

  /** Restores the last backup into a cluster of its own, with the same checkers. */
  #restoreElsewhere(): void {
    const { oracle, plan, ledger } = this;
    const { last: backup } = this.#backups?.operator ?? {};
    const nodes = plan.backups?.newNodes;
    if (backup === undefined || nodes === undefined) return;
    const fresh = this.#newClusterFor(backup, nodes);
    const counters = this.workload.agents;
    const consequences = counters.some((agent) => oracle.wentBack(agent)) ? undefined : this.#backups?.consequences;
    const index = ledger.raftIndexOf(ledger.index) + backup.state.skipped;
    restoreInto(fresh, {
      backup,
      counters,
      index,
      consequences,
      losesMinority: plan.backups?.losesMinority === true,
      mayRepeat: (agent, serial) => oracle.mayRepeat(agent, serial),
    });
  }

  /** Restores a backup with unfinished runs of flows into a cluster of its own, where they must end. */
  #restoreFlows(): void {
    const { world, plan, ledger, flows } = this;
    const old = flows?.inheritance();
    const nodes = plan.flows?.newNodes;
    if (flows === undefined || old === undefined || nodes === undefined) return;
    const { backup } = old;
    const fresh = this.#newClusterFor(backup, nodes);
    const restored = new RestoredFlows(fresh.world, old, fresh.paused);
    restoreInto(fresh, {
      backup,
      counters: [],
      index: ledger.raftIndexOf(ledger.index),
      consequences: undefined,
      losesMinority: false,
      mayRepeat: () => false,
      whilePaused: () => restored.read(settleWithinMs),
    });
    flows.counts.restoredRuns = restored.judge(settleWithinMs);
    world.act('phase', 'world', `the backup's unfinished runs have ended there, ${flows.counts.restoredRuns} in all`);
  }

  /** The names that the restored copies of counters may have. */
  get restoredCopies(): readonly string[] {
    return this.#backups?.operator.copies ?? [];
  }

  /** The agents of the further clients, who judge them. */
  get participantsAgents(): string[] {
    return this.#participants.flatMap(({ agents = [] }) => agents);
  }

  get #isDeployed(): boolean {
    return this.workload.isDeployed && this.#invited.every(({ isDeployed: deployed }) => deployed);
  }

  /** The workloads besides the counter agents. */
  get #invited(): (Guests | Tallies | Desks | Flows | RemoteCounters)[] {
    return [this.guests, this.tallies, this.desks, this.flows, this.remoteCounters].flatMap((each) => each ?? []);
  }

  /** Agents that must run wherever their state can be recovered. */
  wanted(): string[] {
    const { workload, operators } = this;
    const { unsettledAgents: unsettled } = operators;
    const made = operators.existingAgents.filter((agent) => !unsettled.includes(agent) && !this.#isLost(agent));
    const invited = this.#invited.flatMap((each) => (each.isDeployed ? each.agents : []));
    return [...(workload.isDeployed ? workload.agents : []), ...invited, ...made];
  }

  /**
   * Whether the agent's state cannot be recovered even with all nodes. Damage to a disk is found only at the next
   * start, and until then the disk may have received more state.
   */
  #isLost(agent: string): boolean {
    return !this.#hasState(agent, new Set(this.world.nodes));
  }

  // ---- a majority makes progress alone ----

  /** Heals a majority and waits until it makes progress. Returns the nodes that were healed. */
  healMajority(): readonly NodeId[] {
    const majority = this.leaveMinority();
    this.awaitMajority(majority);
    this.expectProgress(majority);
    this.expectFinished(majority);
    // A drain or a rollout must not leave the agents inactive.
    if (this.plan.lateCommands !== undefined) this.awaitMajority(majority);
    return majority;
  }

  /** Heals a majority, if possible without `avoided`, and returns it. The other nodes fail permanently. */
  leaveMinority(avoided?: NodeId): NodeId[] {
    const { world, workload } = this;
    this.director.end();
    this.#isMended = true;
    for (const each of [workload, ...this.#invited]) each.thinkFactor = thinkFactorAfterFaults;
    const majority = chooseMajority(this, avoided);
    const healed = new Set(majority);
    world.act('phase', 'world', `${majority.join(', ')} heal; every other fault is permanent`);
    this.healing.heal(majority);
    // Removed nodes go on and reach the majority, which must not be held up by them.
    this.healing.leave(world.nodes.filter((node) => !healed.has(node) && !this.admissions?.removed.has(node)));
    this.#speakTo(majority);
    return majority;
  }

  /** Whether these nodes alone can recover an agent's state and run the agent. */
  canRun(agent: string, nodes: ReadonlySet<NodeId>): boolean {
    return this.#hasState(agent, nodes) && this.isEligible(agent, nodes);
  }

  #hasState(agent: string, nodes: ReadonlySet<NodeId>): boolean {
    const record = this.ledger.agents.get(agent);
    return record === undefined || this.losses.isReachable(record, nodes);
  }

  #majorityOf(nodes: readonly NodeId[]): MajorityWithStates {
    const healed = new Set(nodes);
    return { nodes, hasState: (agent) => this.#hasState(agent, healed), canRun: (agent) => this.canRun(agent, healed) };
  }

  /** Waits until the majority has settled. Adds the nodes to it that have to be healed, too. */
  awaitMajority(majority: NodeId[]): void {
    const { workload, operators } = this;
    const healed = new Set(majority);
    const isReachable = (agent: string): boolean => this.canRun(agent, healed);
    const wanted = (): string[] => this.wanted().filter(isReachable);
    const excused = (): string[] => [
      ...this.wanted().filter((agent) => !isReachable(agent)),
      ...operators.unsettledAgents,
      ...[workload, ...this.#invited].flatMap((each) => (each.isDeployed ? [] : each.agents)),
    ];
    this.#settle({ wanted, excused, nodes: majority, onLook: () => this.#healUntilMajority(majority, healed) });
  }

  /** Every client must get on in a majority that has settled, and its leader must stay. `others`: further clients. */
  expectProgress(nodes: readonly NodeId[], others: readonly Demanding[] = []): void {
    const { world, ledger, leaders } = this;
    expectMajorityProgress({
      world,
      ledger,
      leaders,
      majority: this.#majorityOf(nodes),
      clients: [this.workload, ...this.#invited, ...this.#participants, this.#backups?.operator ?? {}, ...others],
      removed: this.admissions?.removed,
      withinMs: settleWithinMs,
      electionFactor: this.slowestFactor('election'),
      slowness: slownessOf(this.plan),
    });
  }

  /**
   * Rollouts, drains, restores and the placement of waiting agents must get on in a majority that has settled. `plain`:
   * the foreign agents that have no requirements. Those of the others are unknown, so they may stay on a drained node.
   */
  expectFinished(nodes: readonly NodeId[], plain: readonly string[] = []): void {
    const { world, ledger, eligibility, operators, plan } = this;
    const commands = plan.lateCommands && new LateCommands(world, ledger, operators, plan.lateCommands);
    expectFinished({
      world,
      ledger,
      eligibility,
      majority: this.#majorityOf(nodes),
      clients: [commands ?? {}, this.#backups?.operator ?? {}, ...this.#participants],
      isQuorum: () => this.losses.isQuorum(new Set(nodes)) && !nodes.some((node) => this.admissions?.removed.has(node)),
      canTake: (agent, others) =>
        (plain.includes(agent) || !this.foreignAgents().includes(agent)) && this.isEligible(agent, others),
      patienceMs: this.patienceMs,
    });
  }

  /** Waits until the cluster has settled. Agents may keep failing if clients repeatedly send them poison tasks. */
  #settle(settled: Settled): void {
    const mayFail = (this.plan.workload.poisonChance ?? 0) > 0;
    const lost = (): string[] => [...this.ledger.agents.keys()].filter((agent) => this.#isLost(agent));
    // The number of agents in the group is checked only at the end.
    const excused = (): string[] => [
      ...(settled.excused?.() ?? []),
      ...lost(),
      ...this.#crew(),
      ...this.restoredCopies,
      ...this.participantsAgents,
      ...this.foreignAgents(),
    ];
    awaitSettled(this.world, { ...settled, excused, mayFail }, this.patienceMs);
  }

  /** Time to settle, ms. Under a slower profile the cluster waits longer before it gives up a host or a holder. */
  get patienceMs(): number {
    return settleWithinMs * this.slowestFactor('host');
  }

  /** The largest factor by which a node's profile stretches these timeouts. */
  slowestFactor(timeouts: 'election' | 'retry' | 'host'): number {
    // An operator's choice of a profile may outlast the faults.
    const profiles = [...valuesOf(this.plan, 'timeoutProfile'), this.ledger.timeoutProfile];
    return Math.max(...profiles.map((name) => timeoutProfiles[name][timeouts]));
  }

  /** Limits the entry nodes of clients, operators and registrants to these nodes; undefined allows all nodes. */
  #speakTo(entryNodes: readonly NodeId[] | undefined): void {
    const programs = this.registrants?.programs ?? [];
    for (const each of [this.workload, this.operators, ...this.#invited, ...programs]) each.entryNodes = entryNodes;
    for (const each of [this.#backups?.operator, ...this.#participants]) if (each) each.entryNodes = entryNodes;
  }

  /** Whether one of the nodes meets the agent's requirements and has room for it, according to the log. */
  isEligible(agent: string, nodes: ReadonlySet<NodeId>): boolean {
    const isRemote = this.remoteCounters?.agents.includes(agent) === true;
    return [...nodes].some((node) => {
      if (isRemote && !this.registrants?.serves(node)) return false;
      // A draining node keeps an agent that no other node can take, as long as the agent runs there, but accepts no new
      // ones.
      const runsThere = (): boolean =>
        this.ledger.agents.get(agent)?.placement?.host === node && !this.ledger.waits(agent);
      if (this.ledger.members.get(node)?.draining && !runsThere()) return false;
      return this.eligibility.fits(this.eligibility.tenant(agent), node);
    });
  }

  /**
   * Heals more nodes until they are a majority. A leader that had not yet noticed its losses may have changed the
   * voters in the meantime, so that the chosen nodes are no longer a majority. A removal that had to wait for a majority
   * may also take one of the healed nodes.
   */
  #healUntilMajority(majority: NodeId[], healed: Set<NodeId>): void {
    const { world, losses } = this;
    for (const node of this.admissions?.removed ?? [])
      if (healed.delete(node)) majority.splice(majority.indexOf(node), 1);
    this.admissions?.spareNeededVoters();
    for (const node of world.nodes) {
      if (losses.isQuorum(healed)) return;
      if (healed.has(node) || losses.isLost(node)) continue;
      majority.push(node);
      healed.add(node);
      world.act('phase', 'world', `${node} heals, too: the voters were changed`);
      this.healing.heal(majority);
      this.healing.cutThemOff();
    }
  }

  // ---- everything heals ----

  healAll(): void {
    const { world, operators, losses } = this;
    world.act('phase', 'world', 'everything heals');
    this.admissions?.heal();
    this.upgrades?.finish();
    for (const node of world.nodes) if (losses.isLost(node)) world.replace(node);
    this.healing.correctJoinAddresses((node) => this.ledger.members.has(node));
    this.healing.heal(world.nodes);
    world.network.loseFirstMessages(this.plan.firstLossChance ?? 0);
    const begun = new Set(this.#runningTasks());
    this.#speakTo(undefined);
    this.#undoDrains();
    const all = new Set(world.nodes);
    // An operator repeats the deployment of an agent for which no node has room.
    const isRefused = (agent: string): boolean => !this.isEligible(agent, all);
    const known = (): boolean => operators.unsettledAgents.every(isRefused) && this.#isDeployed;
    world.runUntil(known, settleWithinMs, 'an outcome of every command', 'eventually-progress');
    const isRestored = (): boolean => this.#backups?.operator.isDone !== false;
    world.runUntil(isRestored, settleWithinMs, 'the end of every restore', 'eventually-restored');
    // A rollout also ends when some of its agents cannot be recovered: it leaves them out.
    const isRolledOut = (): boolean => this.ledger.rollouts.size === 0;
    world.runUntil(isRolledOut, rolledOutWithinMs, 'the end of every rollout', 'eventually-rolled-out');
    // A task that hangs or is slow stays so after the healing, and holds up the later tasks of its agent.
    const haveEnded = (): boolean => !this.#runningTasks().some((task) => begun.has(task));
    world.runUntil(haveEnded, settleWithinMs, 'the end of the tasks that began during faults', 'eventually-progress');
    // Drains that were requested from a node without a leader may be decided only now.
    this.#undoDrains();
    if (this.remoteCounters !== undefined) this.registrants?.awaitActive(settleWithinMs);
    for (const participant of this.#participants) participant.finish?.(settleWithinMs, (agent) => this.#isLost(agent));
    this.#awaitCrew();
    this.#settleAll();
    // The running nodes may settle while another one is between its exit and its restart.
    if (this.healing.awaitRestarts()) this.#settleAll();
    // A drain that a crashed leader had stored commits only under the next one.
    if (this.#draining().length > 0) {
      this.#undoDrains();
      this.#settleAll();
    }
    this.#strikeLast();
    world.network.calm();
    this.#connected.await(world, this.losses.isFullMesh, settleWithinMs);
    // The leader may declare a node dead until a connection that the last strike has reset is back.
    if (this.plan.lastStrike !== undefined) this.#settleAll();
    if (this.tallies !== undefined) this.#cutOffTallies(this.tallies);
    this.prompt.begin();
  }

  /** Cuts nodes off from the recovered cluster, so that branches begin in the ways that the plan asks for. */
  #cutOffTallies(tallies: Tallies): void {
    const { world, losses, plan } = this;
    const { branchesKeptMax: keptMax } = plan.settings?.quotas ?? {};
    if (plan.tallies?.isCutOffAtEnd || keptMax !== undefined) {
      expectAutonomy(world, losses, tallies, settleWithinMs, { keptMax });
      this.#settleAll();
    }
    if (plan.tallies?.isSplitAtEnd) {
      staggerReturn(world, losses, tallies, this.limits.values.resultsMax);
      this.#settleAll();
    }
    if (plan.fillers?.forks)
      tallies.withFullList((diverging) => {
        expectAutonomy(world, losses, tallies, settleWithinMs, { diverging });
        this.#settleAll();
      });
  }

  #strikeLast(): void {
    const { world } = this;
    const { lastStrike, firstLossChance = 0 } = this.plan;
    if (lastStrike === undefined) return;
    world.act('phase', 'world', 'one last fault strikes the healthy cluster');
    world.network.loseFirstMessages(firstLossChance);
    this.director.strike(lastStrike, () => false);
    world.runFor(lastStrike.lastsMs);
    this.#settleAll();
  }

  #runningTasks(): string[] {
    const busy = this.world.instances().filter(({ task }) => task !== undefined);
    // The epoch is left out: a renewal changes it while the task goes on.
    return busy.map(({ node, agent, task }) => `${node}/${agent}/${task}`);
  }

  /**
   * Waits until every agent runs for which a node has room. The resources that an agent with a low priority needs
   * may be taken on all nodes, and then it need not run.
   */
  #settleAll(more: () => readonly string[] = () => []): void {
    const all = new Set(this.world.nodes);
    const isEligible = (agent: string): boolean => this.isEligible(agent, all);
    const wanted = (): string[] => [...this.wanted(), ...more()];
    this.#settle({
      votersMax: Math.min(...valuesOf(this.plan, 'votersMax')),
      nonVoters: this.admissions?.nonVoters,
      wanted: () => wanted().filter(isEligible),
      excused: () => [...wanted().filter((agent) => !isEligible(agent)), ...this.operators.unsettledAgents],
    });
  }

  /** Waits until the group has the number of agents that an operator requested last, and all of them are active. */
  #awaitCrew(): void {
    const { ledger, operators } = this;
    const { crew } = operators;
    if (crew === undefined) return;
    const replicas = crew.type === 'setGroup' ? crew.replicas : undefined;
    const isDeclared = (): boolean => ledger.groups.get(crewName) === replicas;
    const declaration = (): Operation[] => (isDeclared() ? [] : [{ ...crew, force: true }]);
    this.#askUntil(declaration, 'the declaration of the group');
    // An earlier declaration may have waited at a node since the faults, and take effect after the last one.
    const declareAgain = this.#asker(declaration);
    const isWhole = (): boolean => declareAgain() && this.#crew().length === (replicas ?? 0);
    this.world.runUntil(isWhole, settleWithinMs, `that the group has ${replicas ?? 0} agents`, 'eventually-grouped');
    this.#settleAll(() => this.#crew());
  }

  #crew(): string[] {
    return [...this.ledger.agents.keys()].filter((agent) => agent.startsWith(`${crewName}-`));
  }

  // ---- drains ----

  #draining(): NodeId[] {
    const { ledger, world } = this;
    const isOpen = (node: NodeId): boolean => ledger.members.get(node)?.draining === true && world.nodes.includes(node);
    return [...ledger.members.keys()].filter(isOpen);
  }

  /** Undoes the drains that the end of the faults has left of a rolling upgrade, and lets the majority settle again. */
  abandonUpgrade(majority: NodeId[]): void {
    const { upgrades } = this;
    if (upgrades === undefined) return;
    this.world.runUntil(
      () => !upgrades.waitsFor(majority),
      settleWithinMs,
      'an answer to every drain',
      'eventually-answered',
    );
    this.#undoDrains(majority);
    this.awaitMajority(majority);
  }

  /** `among`: only these nodes count; all when omitted. */
  #undoDrains(among?: readonly NodeId[]): void {
    const draining = (): NodeId[] => this.#draining().filter((node) => among?.includes(node) ?? true);
    this.#askUntil(() => draining().map((node): Operation => ({ type: 'undrain', node })), 'the end of every drain');
  }

  /** Repeats operations, as operators do, until none is left. */
  #askUntil(wanted: () => Operation[], what: string): void {
    this.world.runUntil(this.#asker(wanted), settleWithinMs, what, 'eventually-progress');
  }

  /** Returns a function that repeats the wanted operations from time to time, and says whether none is left. */
  #asker(wanted: () => Operation[]): () => boolean {
    const { world, operators } = this;
    let askMs = 0;
    return () => {
      const operations = wanted();
      if (operations.length > 0 && world.nowMs >= askMs) {
        askMs = world.nowMs + askAgainMs;
        for (const operation of operations) operators.ask(operation);
      }
      return operations.length === 0;
    };
  }

  #drainOne(): void {
    const { world } = this;
    const random = world.random.fork('drained at the end');
    if (world.nodes.length >= 2 && random.chance(drainChance)) this.#drain([random.pick(world.nodes)]);
  }

  /** Drains all nodes in the `via` of a program, if possible of one with agents. Other nodes have to take their places. */
  #drainVia(): void {
    this.registrants?.awaitActive(settleWithinMs);
    const views = this.registrants?.programs.flatMap(({ view }) => view ?? []) ?? [];
    const view = views.find(({ agents }) => agents.length > 0) ?? views[0];
    if (view !== undefined && view.via.length < this.world.nodes.length) this.#drain(view.via);
  }

  /**
   * Drains nodes of the healthy cluster. After a while, they must have no agents that others can take, and none of them
   * may be the leader. Then their drains must end.
   */
  #drain(nodes: readonly NodeId[]): void {
    const { world, ledger, plan } = this;
    const names = nodes.join(' and ');
    world.act('phase', 'world', `${names} ${nodes.length > 1 ? 'are' : 'is'} drained`);
    const open = (): NodeId[] => nodes.filter((node) => ledger.members.get(node)?.draining !== true);
    this.#askUntil(() => open().map((node) => ({ type: 'drain', node })), `the drain of ${names}`);
    const others = new Set(world.nodes.filter((other) => !nodes.includes(other)));
    for (const node of nodes) {
      const stuck = (): boolean =>
        [...ledger.agents].some(([agent, { placement }]) => placement?.host === node && this.isEligible(agent, others));
      const hasGone = (): boolean =>
        !stuck() && (others.size < 2 || plan.nodes < 3 || this.leaders.leader?.node !== node);
      world.runUntil(hasGone, settleWithinMs, `that ${node} has no agent and does not lead`, 'eventually-drained');
    }
    this.#settleAll();
    const isLost = (agent: string): boolean => this.#isLost(agent);
    const makeRoom = (agent: string): void =>
      this.tallies?.agents.includes(agent) ? this.tallies.clearForks() : deleteForksUnread(world, agent);
    for (const node of nodes)
      expectDrainDone(
        world,
        { ledger, node, nonVoters: this.admissions?.nonVoters, isLost },
        this.patienceMs,
        makeRoom,
      );
    this.#undoDrains();
    this.#settleAll();
  }

  /** Stops a node of the healthy cluster, which is then restarted as every healthy node is. */
  #stopOne(): void {
    const { world, ledger, plan, patienceMs } = this;
    const node = world.random.fork('stopped at the end').pick(world.running);
    const slowness = slownessOf(plan) * this.slowestFactor('election');
    expectStopped(world, { ledger, node, slowness, withinMs: patienceMs });
    this.#settleAfterRestart();
  }

  #timeOperations(): void {
    const { world, ledger, leaders, plan, patienceMs } = this;
    // In an overlay, only a probe reveals a crash. With constraints, no other node may suit the agent.
    const crashes = this.losses.isFullMesh && !plan.picky;
    // Leases and the other profiles make an election wait.
    const electsAtOnce = !valuesOf(plan, 'leaseReads').includes(true) && this.slowestFactor('election') === 1;
    const crashesLeader = electsAtOnce && world.random.fork('crash of the leader').chance(0.5);
    const leader = (): NodeId | undefined => leaders.leader?.node;
    const keepsNoEntries = plan.settings?.keptEntries === 0;
    const timing = { ledger, leader, crashes, crashesLeader, keepsNoEntries, withinMs: patienceMs };
    if (this.flows === undefined) new Immediate(world, timing).run();
    else this.flows.time(timing);
    this.#settleAfterRestart();
  }

  #breakLink(): void {
    const { world, ledger, leaders, workload, patienceMs } = this;
    expectBypassed(world, {
      ledger,
      leader: () => leaders.leader?.node,
      agents: workload.agents.filter((agent) => !this.#isLost(agent) && !ledger.waits(agent)),
      isEligible: (agent, nodes) => this.isEligible(agent, nodes),
      restartsEnd: this.plan.restartsLinkEnd === true,
      isFullMesh: this.losses.isFullMesh,
      // With a single watcher, the suspicion of the leader is enough.
      resetsThird: this.losses.isFullMesh && this.plan.settings?.watchersMax !== 1,
      withinMs: patienceMs,
    });
    this.#undoDrains();
    this.#settleAfterRestart();
  }

  #settleAfterRestart(): void {
    const { ledger } = this;
    this.healing.awaitRestarts();
    const spread = () => [...ledger.agents].flatMap(([agent, { type }]) => (type === spreadType ? [agent] : []));
    this.#settleAll(() => [...spread(), ...(this.flows?.timedAgents ?? [])]);
  }

  #finishCheckers(): void {
    const notified = this.#notified;
    if (notified !== undefined)
      this.world.runUntil(() => notified.isUpToDate, settleWithinMs, 'that the webhook has all events', notified.name);
    for (const checker of [...this.#checkers, notified]) {
      try {
        checker?.finish?.();
      } catch (error) {
        throw this.world.failure(String(error), error);
      }
    }
  }

  /** Waits until every task is answered, then judges every state. */
  judge(): void {
    const { world, workload, tallies, desks } = this;
    this.#drainOne();
    if (this.plan.fillers?.via) this.#drainVia();
    this.remoteCounters?.finish(settleWithinMs);
    this.registrants?.judge(settleWithinMs);
    for (const [i, agent] of workload.agents.entries()) workload.poke([agent], world.nodes[i % world.nodes.length]);
    const all = [workload, ...this.#invited];
    for (const each of all) each.stop();
    this.flows?.judge(settleWithinMs);
    world.runUntil(
      () => all.every((each) => each.isDrained),
      settleWithinMs,
      'an answer to every task',
      'eventually-progress',
    );
    // Clients ask again when an answer is late. A node must answer the first request, too.
    const isAnswered = (): boolean => world.openRequests === 0;
    world.runUntil(isAnswered, settleWithinMs, 'an answer to every request', 'eventually-answered');
    const mailboxesMs = this.limits.mailboxRetriesMs * this.slowestFactor('retry');
    for (const clients of [workload, tallies, desks]) clients?.judge(settleWithinMs, mailboxesMs);
    this.#finishCheckers();
    this.#settleAll();
    this.#compacted.await(this.ledger.agents.size, this.patienceMs);
    for (const participant of this.#participants) participant.judge?.(settleWithinMs);
    if (this.plan.spreadAgents) deploySpreadAgents(world, this.ledger, this.plan.spreadAgents, settleWithinMs);
    this.#restoreElsewhere();
    this.#restoreFlows();
    this.restoredWorld = undefined;
    this.prompt.end();
    if (this.plan.timesOperations) this.#timeOperations();
    if (this.plan.breaksLink) this.#breakLink();
    if (this.plan.stopsAtEnd) this.#stopOne();
    if (this.plan.fillers?.members) fillMembers(world, this.ledger, this.limits.quotas, this.patienceMs);
    if (this.plan.fillers?.states) new StateFiller(world, this.ledger, this.limits.quotas, this.patienceMs).run();
    if (this.plan.burst) new Burst(world, this.ledger, this.plan.burst, new StableUnderLoad()).run(this.patienceMs);
    if (this.plan.disaster) new Disaster(this, this.plan.disaster, settleWithinMs).run();
    world.act('phase', 'world', 'every promise held');
  }
}
