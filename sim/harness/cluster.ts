import type { Operation } from '../../node/kernel/interface/operation.ts';
import { defaultSettings, timeoutProfiles } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { Node, type NodeInit } from '../../node/node.ts';
import type { Checker, Observer } from '../engine/checker.ts';
import type { Program } from '../engine/program.ts';
import { Timeline } from '../engine/timeline.ts';
import { Director } from '../faults/director.ts';
import { Healing, SecondLoss } from '../faults/healing.ts';
import { type Offers, type Plan, worldOf } from '../faults/plan.ts';
import { settingsOfStart, valuesOf } from '../faults/settings.ts';
import { AcknowledgedByMajority, DurableRead } from '../invariants/acknowledgements.ts';
import { Compacted } from '../invariants/bounds.ts';
import { invariantsOf } from '../invariants/catalog.ts';
import { expectDrainDone } from '../invariants/drains.ts';
import { Linearizable } from '../invariants/linearizability/linearizable.ts';
import { expectFinished, expectMajorityProgress } from '../invariants/progress.ts';
import { allowancesOf, Prompt, slownessOf } from '../invariants/prompt.ts';
import { OneLeaderPerTerm } from '../invariants/raft.ts';
import { Tidy } from '../invariants/rows.ts';
import { awaitSettled, Connected, type Settled } from '../invariants/settled.ts';
import type { Demanding, MajorityWithStates } from '../world/demand.ts';
import type { SimNode } from '../world/host.ts';
import { offeredBy } from '../world/needs.ts';
import { crewName, Operators } from '../world/operators.ts';
import { AcceptedLosses } from '../world/oracle/accepted-losses.ts';
import { AcknowledgedTasks } from '../world/oracle/acknowledged-tasks.ts';
import { Eligibility } from '../world/oracle/eligibility.ts';
import { Ledger, ProposalTimes } from '../world/oracle/ledger.ts';
import { chooseMajority, Losses } from '../world/oracle/losses.ts';
import { LoweredLimits } from '../world/oracle/lowered-limits.ts';
import { type Broken, brokenBy, type Verdict } from '../world/verdict.ts';
import { type SharedTime, World } from '../world/world.ts';
import type { Actor, Load, MembershipOperator, Participant } from './actor.ts';
import { Run, settleWithinMs } from './run.ts';

const rolledOutWithinMs = 120_000;
const askAgainMs = 3_000;
const drainChance = 0.3;
/** Factor by which clients wait longer once the faults are over: then every agent only has to make progress. */
const thinkFactorAfterFaults = 5;

/** The part of a `Workload` that a cluster uses. */
export interface ClusterWorkload<A extends Actor | undefined = Actor | undefined> {
  /** What the machine at an address offers to agents, beside the usual. */
  offers?(plan: Plan, index: number): Offers | undefined;
  /** The code of the workload's agent types. Every cluster has it, since a backup or a test may bring such agents. */
  programs?(cluster: SimCluster): Readonly<Record<string, Program>>;
  /** Creates the workload's clients and checkers, before the first step. Undefined if it has no part in the plan. */
  start?(cluster: SimCluster): A;
}

/** What a cluster gets beside its plan. A workload may add fields by declaration merging. */
export interface ClusterOptions {
  observers?: readonly Observer[];
  /** The code of further agent types, or code in place of that of a workload. */
  programs?: Readonly<Record<string, Program>>;
  /** The cluster has its time to itself when omitted. */
  shared?: SharedTime;
}

/**
 * One simulated cluster: its world, its oracles and invariants, and the actors of the workloads.
 *
 * Checks `eventually-answered`: every request has an answer after the faults.
 *
 * Checks `eventually-rolled-out`: every rollout has ended.
 *
 * Checks `eventually-grouped`: each group has its agents, and a deleted group has none.
 */
export class SimCluster extends Run {
  readonly plan: Plan;
  readonly workloads: readonly ClusterWorkload[];
  readonly options: ClusterOptions;
  readonly world: World;
  readonly ledger: Ledger = new Ledger(() => this.world.instances());
  readonly proposals: ProposalTimes;
  readonly losses: Losses;
  readonly limits: LoweredLimits;
  readonly leaders = new OneLeaderPerTerm();
  readonly acknowledgements: AcknowledgedByMajority;
  readonly reads: DurableRead;
  readonly oracle = new AcknowledgedTasks();
  readonly linearizable: Linearizable;
  /** Losses that operators accepted. */
  readonly acceptedLosses: AcceptedLosses;
  readonly operators: Operators;
  readonly eligibility: Eligibility;
  readonly director: Director;
  readonly prompt: Prompt;
  readonly healing: Healing;
  /** Lets a workload or a test stand between each host and its node. `create` makes the node. */
  aroundNode: (init: NodeInit, create: (init: NodeInit) => Node) => SimNode = (init, create) => create(init);
  /** Agents that may run here without this cluster's clients, such as those that another cluster sent. */
  foreignAgents: () => readonly string[] = () => [];
  /** From then on, the versions of agents that faults have broken work again. */
  areFaultsOver = false;
  readonly #started = new Map<ClusterWorkload, Actor | undefined>();
  readonly #actors: Actor[] = [];
  readonly #participants: readonly Participant[];
  readonly #membership: MembershipOperator | undefined;
  readonly #checkers: readonly Checker[];
  readonly #connected = new Connected();
  readonly #compacted: Compacted;
  /** The cluster that runs in place of this one during `withSuccessor`. */
  #successor: SimCluster | undefined;

  constructor(plan: Plan, workloads: readonly ClusterWorkload[], options: ClusterOptions = {}) {
    super();
    this.plan = plan;
    this.workloads = workloads;
    this.options = options;
    this.limits = new LoweredLimits(plan.settings);
    this.world = new World({
      ...worldOf(plan, (index) => workloads.flatMap((workload) => workload.offers?.(plan, index) ?? [])),
      shared: options.shared,
      programs: Object.assign({}, ...workloads.map((workload) => workload.programs?.(this)), options.programs),
      createNode: (init) => this.#createNode(init),
    });
    const { world, ledger, limits } = this;
    const nowMs = (): number => world.nowMs;
    this.proposals = new ProposalTimes(nowMs, (index) => ledger.raftIndexOf(index));
    this.acknowledgements = new AcknowledgedByMajority(ledger);
    this.reads = new DurableRead(ledger, nowMs);
    this.linearizable = new Linearizable(nowMs);
    this.losses = new Losses(world, ledger, { fullMeshMax: plan.settings?.fullMeshMax });
    this.acceptedLosses = this.#followAcceptedLosses();
    this.operators = new Operators(world, this.linearizable.commands, plan.isTight);
    this.eligibility = new Eligibility(ledger, {
      offered: (node) => offeredBy(node, world.host(node).profile),
      declared: (agent) => this.#first((actor) => actor.needsOf?.(agent)) ?? this.operators.needs(agent),
    });
    this.director = new Director(world, this.losses, this.operators, (agent, entryNode) => {
      for (const actor of this.#actors) actor.poke?.(agent, entryNode);
    });
    this.prompt = new Prompt(nowMs, { ...allowancesOf(plan), judgesTasks: !limits.areQueuesShort });
    this.healing = new Healing(world);
    this.#compacted = new Compacted(world, { ...defaultSettings, ...plan.settings });
    for (const workload of workloads) {
      const actor = workload.start?.(this);
      this.#started.set(workload, actor);
      if (actor !== undefined) this.#actors.push(actor);
    }
    this.#participants = this.#all((actor) => actor.participants);
    this.#membership = this.#first((actor) => actor.membership);
    this.#checkers = [...invariantsOf(this), ...this.#all((actor) => actor.checkers), this.linearizable, this.prompt];
    this.#watch();
  }

  #followAcceptedLosses(): AcceptedLosses {
    const { oracle, linearizable } = this;
    const losses = new AcceptedLosses(this.world, {
      goBack(agent, to) {
        const again = oracle.goBack(agent, to?.state);
        linearizable.goBack(agent, to);
        for (const owner of again) linearizable.clients.leaveOut(owner);
      },
    });
    oracle.losses = losses;
    linearizable.losses = losses;
    return losses;
  }

  /** Checkers query the oracles, so these see each step first. */
  #watch(): void {
    const observers = [
      this.proposals,
      this.ledger,
      this.acceptedLosses,
      ...this.#checkers,
      ...(this.options.observers ?? []),
      this.healing,
      this.#connected,
      this.#compacted,
      new SecondLoss(this.world, this.losses),
      ...this.#all((actor) => actor.observers),
    ];
    for (const observer of observers) this.world.watch(observer);
  }

  #createNode(given: NodeInit): SimNode {
    const planned = { ...given, settings: { ...this.plan.settings, ...settingsOfStart(this.plan, given.start) } };
    const init = this.#actors.reduce<NodeInit>((each, actor) => actor.configureNode?.(each) ?? each, planned);
    const node = this.aroundNode(init, (own) => this.#first((actor) => actor.createNode?.(own)) ?? new Node(own));
    return this.#actors.reduce((each, actor) => actor.wrapNode?.(each, given.id) ?? each, node);
  }

  /** The actor that a workload has started here. A workload's `start` may ask only for earlier ones in the list. */
  of<A extends Actor | undefined>(workload: ClusterWorkload<A>): A {
    if (!this.#started.has(workload)) throw new RangeError('the workload is not in the list, or has not started yet');
    return this.#started.get(workload) as A;
  }

  #all<T>(select: (actor: Actor) => readonly (T | undefined)[] | undefined): T[] {
    return this.#actors.flatMap((actor) => select(actor) ?? []).filter((each) => each !== undefined);
  }

  #first<T>(select: (actor: Actor) => T | undefined): T | undefined {
    for (const actor of this.#actors) {
      const found = select(actor);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  get #loads(): Load[] {
    return this.#actors.map(({ load }) => load).filter((load) => load !== undefined);
  }

  get #isDeployed(): boolean {
    return this.#actors.every(({ load }) => load?.isDeployed ?? true);
  }

  /** The agents that the participants judge themselves. */
  get participantsAgents(): string[] {
    return this.#participants.flatMap(({ agents = [] }) => agents);
  }

  /** Members that may never vote. */
  get nonVoters(): ReadonlySet<NodeId> | undefined {
    return this.#membership?.nonVoters;
  }

  /** Runs `body` on a new, empty cluster with the same workloads, while this one stands still. */
  withSuccessor(plan: Plan, body: (successor: SimCluster) => void): void {
    // With one trace, the run's hash covers both clusters. The new one has its own time.
    const shared = { timeline: new Timeline(), trace: this.world.trace, idPrefix: 'n' };
    this.#successor = new SimCluster(plan, this.workloads, { shared });
    this.#successor.areFaultsOver = true;
    body(this.#successor);
    // After a violation it stays set, for `explain`.
    this.#successor = undefined;
  }

  explain(error: unknown): Broken {
    if (this.#successor === undefined) return brokenBy(error, this.world);
    return { ...brokenBy(error, this.#successor.world), cluster: 'restored' };
  }

  counts(): Verdict['counts'] {
    const counts = {
      acknowledged: this.oracle.acknowledgedCount(),
      terms: this.leaders.terms,
      faults: this.world.trace.faultCount,
      decisions: this.ledger.raftIndexOf(this.ledger.index),
      undecided: this.linearizable.undecided.length,
    };
    return Object.assign(counts, ...this.#actors.map((actor) => actor.counts));
  }

  // ---- faults ----

  begin(): void {
    this.deploy();
    this.disturb();
  }

  /** Founds the cluster, deploys the agents, and starts their clients. */
  deploy(): void {
    const { world, plan } = this;
    world.act('phase', 'world', `${plan.nodes} nodes start, seed ${plan.seed}`);
    if (!plan.faultsFromStart) this.#settle({ wanted: [] });
    for (const load of this.#loads) load.begin();
    if (!plan.faultsFromStart) {
      world.runUntil(() => this.#isDeployed, settleWithinMs, 'the deployment of the agents', 'eventually-progress');
      this.#settle({ wanted: this.wanted() });
    }
  }

  /** Starts the faults, and the participants who act as long as these last. */
  disturb(): void {
    const { world, director, plan } = this;
    world.act('phase', 'world', 'faults begin');
    const untilMs = world.nowMs + plan.faultsMs;
    director.begin(plan.strikes);
    for (const actor of this.#actors) {
      actor.disturb?.(untilMs);
      for (const participant of actor.participants ?? []) participant?.begin?.(untilMs);
    }
  }

  // ---- what the cluster owes ----

  /** Agents that must run wherever their state can be recovered. */
  wanted(): string[] {
    const { unsettledAgents: unsettled, existingAgents } = this.operators;
    const made = existingAgents.filter((agent) => !unsettled.includes(agent) && !this.isLost(agent));
    return [...this.#loads.flatMap((load) => (load.isDeployed ? load.agents : [])), ...made];
  }

  /**
   * Whether the agent's state cannot be recovered even with all nodes. Damage to a disk is found only at the next
   * start, and until then the disk may have received more state.
   */
  isLost(agent: string): boolean {
    return !this.#hasState(agent, new Set(this.world.nodes));
  }

  /** Whether these nodes alone can recover an agent's state and run the agent. */
  canRun(agent: string, nodes: ReadonlySet<NodeId>): boolean {
    return this.#hasState(agent, nodes) && this.isEligible(agent, nodes);
  }

  #hasState(agent: string, nodes: ReadonlySet<NodeId>): boolean {
    const record = this.ledger.agents.get(agent);
    return record === undefined || this.losses.isReachable(record, nodes);
  }

  /** Whether one of the nodes meets the agent's requirements and has capacity for it, according to the log. */
  isEligible(agent: string, nodes: ReadonlySet<NodeId>): boolean {
    return [...nodes].some((node) => {
      if (this.#actors.some((actor) => actor.excludes?.(agent, node))) return false;
      // A draining node keeps an agent that no other node can take, as long as the agent runs there, but accepts no new
      // ones.
      const runsThere = (): boolean =>
        this.ledger.agents.get(agent)?.placement?.host === node && !this.ledger.waits(agent);
      if (this.ledger.members.get(node)?.draining && !runsThere()) return false;
      return this.eligibility.fits(this.eligibility.tenant(agent), node);
    });
  }

  /** Time to settle, ms. Under a slower profile the cluster waits longer before it gives up a host or a replica. */
  get settleTimeoutMs(): number {
    return settleWithinMs * this.slowestFactor('host');
  }

  /** The largest factor by which a node's profile stretches these timeouts. */
  slowestFactor(timeouts: 'election' | 'retry' | 'host'): number {
    // An operator's choice of a profile may outlast the faults.
    const profiles = [...valuesOf(this.plan, 'timeoutProfile'), this.ledger.timeoutProfile];
    return Math.max(...profiles.map((name) => timeoutProfiles[name][timeouts]));
  }

  /** Waits until the cluster has settled. Agents may keep failing if clients repeatedly send them poison tasks. */
  #settle(settled: Settled): void {
    const mayFail = (this.plan.workload.poisonChance ?? 0) > 0;
    const lost = (): string[] => [...this.ledger.agents.keys()].filter((agent) => this.isLost(agent));
    // The number of agents in the group is checked only at the end.
    const excused = (): string[] => [
      ...(settled.excused?.() ?? []),
      ...lost(),
      ...this.#crew(),
      ...this.participantsAgents,
      ...this.foreignAgents(),
    ];
    awaitSettled(this.world, { ...settled, excused, mayFail }, this.settleTimeoutMs);
  }

  /**
   * Waits until every agent runs for which a node has capacity. The resources that an agent with a low priority needs
   * may be taken on all nodes, and then it need not run.
   */
  settleAll(more: () => readonly string[] = () => []): void {
    const all = new Set(this.world.nodes);
    const isEligible = (agent: string): boolean => this.isEligible(agent, all);
    const wanted = (): string[] => [...this.wanted(), ...more()];
    this.#settle({
      votersMax: Math.min(...valuesOf(this.plan, 'votersMax')),
      nonVoters: this.nonVoters,
      wanted: () => wanted().filter(isEligible),
      excused: () => [...wanted().filter((agent) => !isEligible(agent)), ...this.operators.unsettledAgents],
    });
  }

  /** Waits for the nodes that an epilogue has stopped, and until the cluster has settled again. */
  settleAfterRestart(): void {
    this.healing.awaitRestarts();
    this.settleAll(() => this.#all((actor) => actor.lateAgents?.()));
  }

  // ---- a majority makes progress alone ----

  /** Heals a majority and waits until it makes progress. Returns the nodes that were healed. */
  healMajority(): readonly NodeId[] {
    const majority = this.leaveMinority();
    this.awaitMajority(majority);
    this.expectProgress(majority);
    this.expectFinished(majority);
    // A drain or a rollout must not leave the agents inactive.
    if (this.#actors.some((actor) => actor.actsInMajority)) this.awaitMajority(majority);
    return majority;
  }

  /** Heals a majority, if possible without `avoided`, and returns it. The other nodes fail permanently. */
  leaveMinority(avoided?: NodeId): NodeId[] {
    const { world } = this;
    this.director.end();
    this.areFaultsOver = true;
    for (const load of this.#loads) load.thinkFactor = thinkFactorAfterFaults;
    const majority = chooseMajority(this, avoided);
    const healed = new Set(majority);
    world.act('phase', 'world', `${majority.join(', ')} heal; every other fault is permanent`);
    this.healing.heal(majority);
    // Removed nodes go on and reach the majority, which must not be held up by them.
    this.healing.leave(world.nodes.filter((node) => !healed.has(node) && !this.#membership?.removed.has(node)));
    this.#speakTo(majority);
    return majority;
  }

  #majorityOf(nodes: readonly NodeId[]): MajorityWithStates {
    const healed = new Set(nodes);
    return { nodes, hasState: (agent) => this.#hasState(agent, healed), canRun: (agent) => this.canRun(agent, healed) };
  }

  /** Waits until the majority has settled. Adds the nodes to it that have to be healed, too. */
  awaitMajority(majority: NodeId[]): void {
    const { operators } = this;
    const healed = new Set(majority);
    const isReachable = (agent: string): boolean => this.canRun(agent, healed);
    const wanted = (): string[] => this.wanted().filter(isReachable);
    const excused = (): string[] => [
      ...this.wanted().filter((agent) => !isReachable(agent)),
      ...operators.unsettledAgents,
      ...this.#loads.flatMap((load) => (load.isDeployed ? [] : load.agents)),
    ];
    this.#settle({ wanted, excused, nodes: majority, onLook: () => this.#healUntilMajority(majority, healed) });
  }

  /** Every client must make progress in a majority that has settled, and its leader must stay. `others`: further clients. */
  expectProgress(nodes: readonly NodeId[], others: readonly Demanding[] = []): void {
    const { world, ledger, leaders } = this;
    expectMajorityProgress({
      world,
      ledger,
      leaders,
      majority: this.#majorityOf(nodes),
      clients: [...this.#loads, ...this.#participants, ...others],
      removed: this.#membership?.removed,
      withinMs: settleWithinMs,
      electionFactor: this.slowestFactor('election'),
      slowness: slownessOf(this.plan),
    });
  }

  /**
   * Rollouts, drains, restores and the placement of waiting agents must progress in a majority that has settled. `plain`:
   * the foreign agents that have no requirements. Those of the others are unknown, so they may stay on a drained node.
   */
  expectFinished(nodes: readonly NodeId[], plain: readonly string[] = []): void {
    const { world, ledger, eligibility } = this;
    expectFinished({
      world,
      ledger,
      eligibility,
      majority: this.#majorityOf(nodes),
      clients: [...this.#actors, ...this.#participants],
      isQuorum: () =>
        this.losses.isQuorum(new Set(nodes)) && !nodes.some((node) => this.#membership?.removed.has(node)),
      canTake: (agent, others) =>
        (plain.includes(agent) || !this.foreignAgents().includes(agent)) && this.isEligible(agent, others),
      settleTimeoutMs: this.settleTimeoutMs,
    });
  }

  /** Limits the entry nodes of all clients to these nodes; undefined allows all nodes. */
  #speakTo(entryNodes: readonly NodeId[] | undefined): void {
    for (const clients of [this.operators, ...this.#loads, ...this.#participants]) clients.entryNodes = entryNodes;
  }

  /**
   * Heals more nodes until they are a majority. A leader that had not yet noticed its losses may have changed the
   * voters in the meantime, so that the chosen nodes are no longer a majority. A removal that had to wait for a majority
   * may also take one of the healed nodes.
   */
  #healUntilMajority(majority: NodeId[], healed: Set<NodeId>): void {
    const { world, losses } = this;
    for (const node of this.#membership?.removed ?? [])
      if (healed.delete(node)) majority.splice(majority.indexOf(node), 1);
    this.#membership?.spareNeededVoters();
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
    for (const actor of this.#actors) actor.heal?.();
    for (const node of world.nodes) if (losses.isLost(node)) world.replace(node);
    this.healing.correctJoinAddresses((node) => this.ledger.members.has(node));
    this.healing.heal(world.nodes);
    world.network.loseFirstMessages(this.plan.firstLossChance ?? 0);
    const begun = new Set(this.#runningTasks());
    this.#speakTo(undefined);
    this.undoDrains();
    const all = new Set(world.nodes);
    // An operator repeats the deployment of an agent for which no node has capacity.
    const isRefused = (agent: string): boolean => !this.isEligible(agent, all);
    const known = (): boolean => operators.unsettledAgents.every(isRefused) && this.#isDeployed;
    world.runUntil(known, settleWithinMs, 'an outcome of every command', 'eventually-progress');
    for (const actor of this.#actors) actor.awaitOperations?.();
    // A rollout also ends when some of its agents cannot be recovered: it leaves them out.
    const isRolledOut = (): boolean => this.ledger.rollouts.size === 0;
    world.runUntil(isRolledOut, rolledOutWithinMs, 'the end of every rollout', 'eventually-rolled-out');
    // A task that hangs or is slow stays so after the healing, and holds up the later tasks of its agent.
    const haveEnded = (): boolean => !this.#runningTasks().some((task) => begun.has(task));
    world.runUntil(haveEnded, settleWithinMs, 'the end of the tasks that began during faults', 'eventually-progress');
    // Drains that were requested from a node without a leader may be decided only now.
    this.undoDrains();
    for (const participant of this.#participants) participant.finish?.(settleWithinMs, (agent) => this.isLost(agent));
    this.#awaitCrew();
    this.settleAll();
    // The running nodes may settle while another one is between its exit and its restart.
    if (this.healing.awaitRestarts()) this.settleAll();
    // A drain that a crashed leader had stored commits only under the next one.
    if (this.#draining().length > 0) {
      this.undoDrains();
      this.settleAll();
    }
    this.#strikeLast();
    world.network.calm();
    this.#connected.await(world, this.losses.isFullMesh, settleWithinMs);
    // The leader may declare a node dead until a connection that the last strike has reset is back.
    if (this.plan.lastStrike !== undefined) this.settleAll();
    for (const actor of this.#actors) actor.afterRecovery?.();
    this.prompt.begin();
  }

  #strikeLast(): void {
    const { world } = this;
    const { lastStrike, firstLossChance = 0 } = this.plan;
    if (lastStrike === undefined) return;
    world.act('phase', 'world', 'one last fault strikes the healthy cluster');
    world.network.loseFirstMessages(firstLossChance);
    this.director.strike(lastStrike, () => false);
    world.runFor(lastStrike.lastsMs);
    this.settleAll();
  }

  #runningTasks(): string[] {
    const busy = this.world.instances().filter(({ task }) => task !== undefined);
    // The epoch is left out: a renewal changes it while the task goes on.
    return busy.map(({ node, agent, task }) => `${node}/${agent}/${task}`);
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
    const declareAgain = this.#callerOf(declaration);
    const isWhole = (): boolean => declareAgain() && this.#crew().length === (replicas ?? 0);
    this.world.runUntil(isWhole, settleWithinMs, `that the group has ${replicas ?? 0} agents`, 'eventually-grouped');
    this.settleAll(() => this.#crew());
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

  /** `among`: only these nodes count; all when omitted. */
  undoDrains(among?: readonly NodeId[]): void {
    const draining = (): NodeId[] => this.#draining().filter((node) => among?.includes(node) ?? true);
    this.#askUntil(() => draining().map((node): Operation => ({ type: 'undrain', node })), 'the end of every drain');
  }

  /** Repeats operations, as operators do, until none is left. */
  #askUntil(wanted: () => Operation[], what: string): void {
    this.world.runUntil(this.#callerOf(wanted), settleWithinMs, what, 'eventually-progress');
  }

  /** Returns a function that repeats the wanted operations from time to time, and says whether none is left. */
  #callerOf(wanted: () => Operation[]): () => boolean {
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

  /**
   * Drains nodes of the healthy cluster. After a while, they must have no agents that others can take, and none of them
   * may be the leader. Then their drains must end.
   */
  drain(nodes: readonly NodeId[]): void {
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
    this.settleAll();
    const isLost = (agent: string): boolean => this.isLost(agent);
    const freeCapacity = (agent: string): void => this.#actors.forEach((actor) => actor.unblockDrain?.(agent));
    for (const node of nodes)
      expectDrainDone(world, { ledger, node, nonVoters: this.nonVoters, isLost }, this.settleTimeoutMs, freeCapacity);
    this.undoDrains();
    this.settleAll();
  }

  // ---- the verdict ----

  /** Waits until every request is answered, judges every state, and runs the epilogues. */
  judge(): void {
    const { world } = this;
    const random = world.random.fork('drained at the end');
    if (world.nodes.length >= 2 && random.chance(drainChance)) this.drain([random.pick(world.nodes)]);
    for (const actor of this.#actors.toReversed()) actor.windDown?.();
    const loads = this.#loads;
    for (const load of loads) load.stop();
    for (const actor of this.#actors) actor.drain?.();
    const isDrained = (): boolean => loads.every((load) => load.isDrained);
    world.runUntil(isDrained, settleWithinMs, 'an answer to every task', 'eventually-progress');
    // Clients ask again when an answer is late. A node must answer the first request, too.
    const isAnswered = (): boolean => world.openRequests === 0;
    world.runUntil(isAnswered, settleWithinMs, 'an answer to every request', 'eventually-answered');
    for (const actor of this.#actors) actor.judge?.();
    try {
      for (const checker of this.#checkers) checker.finish?.();
    } catch (error) {
      throw world.failure(String(error), error);
    }
    this.settleAll();
    this.#compacted.await(this.ledger.agents.size, this.settleTimeoutMs);
    // With the default, the wait for the last folds would make every run a third longer.
    new Tidy(world, this.ledger).await(this.settleTimeoutMs, (this.plan.settings?.foldAfterMs ?? Infinity) < 1_000);
    for (const participant of this.#participants) participant.judge?.(settleWithinMs);
    this.prompt.end();
    for (const actor of this.#actors) actor.epilogue?.();
    world.act('phase', 'world', 'every promise held');
  }
}
