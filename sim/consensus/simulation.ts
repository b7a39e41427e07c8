import { defaultOptions } from '../../consensus/options.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { NodeInit } from '../../node/node.ts';
import type { Observer } from '../engine/checker.ts';
import { defaultDisk } from '../engine/disk.ts';
import { defaultNetwork } from '../engine/network.ts';
import { Random } from '../engine/random.ts';
import { Director } from '../faults/director.ts';
import type { Plan, Wishes } from '../faults/plan.ts';
import { settingsOfStart } from '../faults/settings.ts';
import { Run } from '../harness/run.ts';
import { DurableBeforeSaid, Startable } from '../invariants/disks.ts';
import { SameLog, SoundLogs } from '../invariants/log.ts';
import { expectSteady, highestTerm } from '../invariants/progress.ts';
import { CommittedByMajority, ElectedByMajority, OneLeaderPerTerm, SoundRelay } from '../invariants/raft.ts';
import { SoundSnapshot } from '../invariants/snapshots.ts';
import type { SimNode } from '../world/host.ts';
import { Operators } from '../world/operators.ts';
import { Ledger } from '../world/oracle/ledger.ts';
import { Losses } from '../world/oracle/losses.ts';
import { type Broken, brokenBy, type Verdict } from '../world/verdict.ts';
import { World } from '../world/world.ts';
import { AcknowledgedCommands } from './acknowledged-commands.ts';
import { Churn } from './churn.ts';
import { Clients } from './clients.ts';
import { failForGood } from './lasting-faults.ts';
import { indexOfState } from './machine.ts';
import { Members } from './members.ts';
import { ConsensusNode } from './node.ts';
import { type ConsensusSettings, drawConsensusPlan, drawSettings, entriesPerRoundTrip } from './plan.ts';

/**
 * Time after the end of the faults within which every client makes progress and every node has the whole log, in ms
 * of virtual time. Most of it is for connections: a connection attempt that began during a partition is repeated
 * only after seconds, as in TCP.
 */
export const progressWithinMs = 20_000;
const progress = 'eventually-progress';
/** Time in which elections may still follow from the end of the faults, and then the time without any, ms. */
const settleMs = 3_000;
const steadyMs = 8_000;
const connectionPollMs = 200;
/** Probability that a voter with a lasting fault is removed, and does not learn of it. */
const successorChance = 0.4;
/** Longer than the leader takes to bring its successor up to date and to tell it, ms. */
const transferMsMax = 40;
const removalChance = 0.5;

/** Creates one voter of a cluster. Tests use it to insert a voter with a defect. */
export type CreateVoter = (init: NodeInit, founders: readonly NodeId[], settings: ConsensusSettings) => SimNode;

/** Consensus alone reports no elections, so the faults that aim at the leader learn of it from its append requests. */
const notingLeader = (ledger: Ledger): Observer => ({
  sent(node, _cluster, { type, body }) {
    if (type !== 'appendRequest' || body.term <= ledger.term) return;
    ledger.leader = body.leader || node;
    ledger.term = body.term;
  },
});

/**
 * One run of a plan with consensus alone. Faults occur while clients put commands into the log. Then a bare majority of
 * the voters is healed, while the other nodes have faults that never end: the leader must stay, and all clients must make
 * progress. Finally everything heals, and the answers to clients are compared with the log on every disk.
 */
export class ConsensusSimulation extends Run {
  readonly plan: Plan;
  readonly world: World;
  readonly leaders = new OneLeaderPerTerm();
  readonly commands = new AcknowledgedCommands();
  readonly clients: Clients;
  readonly director: Director;
  readonly members: Members;
  readonly losses: Losses;
  readonly #churn: Churn | undefined;

  constructor(plan: Plan, createVoter: CreateVoter = (...given) => new ConsensusNode(...given)) {
    super();
    const voters = Array.from({ length: plan.nodes }, (_, i) => `n${i + 1}`);
    const settings = drawSettings(new Random(plan.seed).fork('consensus settings'), plan.pressure);
    this.plan = plan;
    this.world = new World({
      seed: plan.seed,
      nodes: plan.nodes,
      startSpreadMs: plan.startSpreadMs,
      ...(plan.gatherMsMax !== undefined && { gatherMsMax: plan.gatherMsMax }),
      clockOffsetMsMax: plan.clockOffsetMsMax,
      clockDriftMax: plan.clockDriftMax,
      clocksAlwaysRun: (plan.mixedSettings?.leaseReads ?? [settings.options.leaseReads]).includes(true),
      network: plan.network,
      disk: plan.disk,
      ...(plan.processor && { processor: plan.processor }),
      ...(plan.rejoins !== undefined && { rejoins: plan.rejoins }),
      createNode: (init) => {
        const { leaseReads = settings.options.leaseReads ?? false } = settingsOfStart(plan, init.start);
        return createVoter(init, voters, { ...settings, options: { ...settings.options, leaseReads } });
      },
    });
    const { world, commands } = this;
    const disk = (node: NodeId, key: string): Uint8Array | undefined => world.host(node).disk.read(key);
    const ledger = new Ledger();
    this.members = new Members(world, (node) => this.losses.isLost(node));
    const commits = new CommittedByMajority();
    const checkers = [
      this.leaders,
      new ElectedByMajority(disk),
      new SameLog(),
      commits,
      new SoundRelay(),
      new SoundSnapshot(indexOfState),
      new SoundLogs(commits),
      new DurableBeforeSaid(disk),
      new Startable(world, (init) => new ConsensusNode(init, voters, settings)),
      commands,
    ];
    for (const observer of [ledger, this.members, ...checkers]) world.watch(observer);
    if (plan.pressure?.aimsAtLeader) world.watch(notingLeader(ledger));
    const { clients, thinkMsMin, thinkMsMax } = plan.workload;
    this.clients = new Clients(world, commands, {
      ...(clients !== undefined && { clients }),
      ...(thinkMsMin !== undefined && { thinkMsMin }),
      ...(thinkMsMax !== undefined && { thinkMsMax }),
      ...(plan.pressure && { underWayMax: plan.pressure.underWayMax }),
      hasRoamingReader: plan.mixedSettings?.leaseReads !== undefined,
    });
    this.losses = new Losses(world, ledger, { requestedVoters: () => this.members.inQuestion });
    this.director = new Director(world, this.losses, new Operators(world));
    const { electionTimeoutMsMax } = { ...defaultOptions, ...settings.options };
    const churn = plan.pressure?.churn;
    this.#churn = churn && new Churn(world, churn, this.members, this.clients, electionTimeoutMsMax);
  }

  get #hasFaults(): boolean {
    return this.plan.strikes.length > 0 || this.#churn !== undefined;
  }

  counts(): Verdict['counts'] {
    const { world, commands, leaders } = this;
    return {
      acknowledged: commands.acknowledgedCount,
      terms: leaders.terms,
      faults: world.trace.faultCount,
      decisions: commands.length,
    };
  }

  explain(error: unknown): Broken {
    return brokenBy(error, this.world);
  }

  /**
   * Starts the nodes and waits for a leader, unless the plan has faults from the start. Then clients and faults
   * begin.
   */
  begin(): void {
    const { world, plan, commands } = this;
    world.act('phase', 'world', `${plan.nodes} nodes start, seed ${plan.seed}`);
    this.clients.begin();
    if (!plan.faultsFromStart) {
      world.runUntil(
        () => commands.acknowledgedCount > 0,
        progressWithinMs + plan.startSpreadMs,
        'a command',
        progress,
      );
    }
    world.act('phase', 'world', 'faults begin');
    // A plan without faults has no membership changes either.
    if (this.#hasFaults) this.members.begin();
    this.director.begin(plan.strikes);
    this.#churn?.begin();
  }

  /** Heals a majority of the voters, and leaves every other node with a fault that never ends. */
  healMajority(): void {
    if (!this.plan.pressure || !this.#hasFaults) return;
    const { world, clients, members } = this;
    const random = world.random.fork('for good');
    this.director.end();
    this.#churn?.end();
    members.rest();
    const majority = this.#chooseMajority(random);
    world.act('phase', 'world', `${majority.join(', ')} heal; every other fault is permanent`);
    world.network.calm();
    world.heal();
    for (const node of majority) this.#makeHealthy(node);
    const others = world.nodes.filter((node) => !majority.includes(node) && !this.losses.isLost(node));
    // A leader that is a little too slow would hand over now and then, for ever.
    for (const host of others.map((node) => world.host(node))) [host.serviceMs, host.disk.slowness] = [0, 1];
    let isOver = false;
    const scene = { world, random, isOver: () => isOver };
    const [voter] = others.filter((node) => members.configuration.voters.includes(node));
    // The last of them fails only while it is to take over the leadership.
    const successor = random.chance(successorChance) ? voter : undefined;
    if (successor !== undefined) this.#makeHealthy(successor);
    failForGood(
      scene,
      others.filter((node) => node !== successor),
    );
    clients.entryNodes = majority;
    this.#expectProgress(this.#recoveryMs(), 'that every client gets on with a bare majority');
    this.#awaitConnections(majority);
    if (successor !== undefined) {
      members.transfer(this.leaders.leader?.node ?? successor, successor);
      // A successor that is up to date campaigns at once, so only an early fault leaves the transfer open.
      if (random.chance(0.5)) world.runFor(random.between(0, transferMsMax));
      failForGood(scene, [successor]);
      // If its disk hangs, it asks for votes only after two writes, and gets them, as the leader told it to.
      world.runFor(settleMs);
    } else if (voter !== undefined && random.chance(removalChance)) members.remove(voter);
    world.runFor(settleMs);
    if (successor !== undefined) this.#expectLeader(majority);
    // The first answers may have come from the majority of before, whose leader then steps down.
    else this.#expectProgress(this.#recoveryMs(), 'that every client still gets on with a bare majority');
    // A node that comes and goes may have been elected while nobody else led, and lead only until it goes.
    const untilMs = world.nowMs + this.#outsiderLeadsMsMax();
    while (world.nowMs < untilMs && !majority.includes(this.leaders.leader?.node ?? '')) {
      world.runFor(settleMs);
      if (world.nowMs < untilMs)
        this.#expectProgress(this.#recoveryMs(), 'that clients get on under a leader with a fault');
    }
    const { done } = clients;
    expectSteady(world, this.leaders, majority, steadyMs);
    this.#expectProgress(this.#logMs(), 'that every client got on while the leader stayed', done);
    isOver = true;
    clients.entryNodes = undefined;
  }

  /** Waits for the election that follows a failed transfer. Overload may have lengthened the election timeouts. */
  #expectLeader(majority: readonly NodeId[]): void {
    const { world, leaders } = this;
    const untilMs = world.nowMs + progressWithinMs;
    // A leader with a fault may keep its majority for good, while the nodes that never hear it have a higher term.
    const outsiderStays = (): boolean => world.nowMs >= untilMs && !majority.includes(leaders.leader?.node ?? '');
    const hasLeader = (): boolean => (leaders.leader?.term ?? 0) >= highestTerm(world, majority) || outsiderStays();
    world.runUntil(hasLeader, progressWithinMs + settleMs, 'that a node leads after the leadership transfer', progress);
  }

  /** Longest time for which a leader that comes and goes stays, ms: a large cluster waits for one that ran late. */
  #outsiderLeadsMsMax(): number {
    const { largeClusterAbove, timeoutScaleFadeMs } = { ...defaultOptions, ...this.plan.pressure?.options };
    const { voters, learners } = this.members.configuration;
    return voters.length + learners.length > largeClusterAbove ? timeoutScaleFadeMs : settleMs;
  }

  /**
   * Waits until these nodes are connected to each other. Until then, clients may have got on only with the help of a node
   * that comes and goes. A node that was removed is not dialled, so the time may run out.
   */
  #awaitConnections(nodes: readonly NodeId[]): void {
    const { world } = this;
    const untilMs = world.nowMs + progressWithinMs;
    const isConnected = (node: NodeId): boolean =>
      nodes.every((other) => other === node || world.network.isConnected(node, other));
    while (world.nowMs < untilMs && !nodes.every(isConnected)) world.runFor(connectionPollMs);
  }

  /** Returns nodes that are a majority of every configuration that may be in force. */
  #chooseMajority(random: Random): NodeId[] {
    const { world, losses, members } = this;
    const chosen = new Set<NodeId>();
    const isEnough = (): boolean =>
      losses.isQuorum(chosen) &&
      members.inQuestion.every((voters) => voters.filter((node) => chosen.has(node)).length > voters.length / 2);
    const voters = losses.ledger.configurations.flat();
    const intact = random.shuffle(world.nodes).filter((node) => !losses.isLost(node));
    // A promotion that waits at a paused leader may need its learner for a majority.
    for (const candidates of [voters, members.awaitedVoters]) {
      for (const node of intact) if (candidates.includes(node) && !isEnough()) chosen.add(node);
    }
    return [...chosen];
  }

  /** Waits until every client has the answers to more requests than `done`. */
  #expectProgress(withinMs: number, what: string, done = this.clients.done): void {
    const { clients, world } = this;
    world.runUntil(() => clients.done.every((count, i) => count > (done[i] ?? 0)), withinMs, what, progress);
  }

  /** Ends all faults. Every client must then make progress, and every node must reach the current end of the log. */
  healAll(): void {
    const { world, clients, commands, losses, members } = this;
    this.director.end();
    this.#churn?.end();
    world.act('phase', 'world', 'everything heals');
    members.calm();
    world.network.calm();
    world.network.loseFirstMessages(this.plan.firstLossChance ?? 0);
    world.heal();
    for (const node of world.nodes) if (losses.isLost(node)) world.replace(node);
    for (const node of world.nodes) this.#makeHealthy(node);
    world.runUntil(() => members.isWhole, progressWithinMs, 'that the members are exactly the live nodes', progress);
    const { done } = clients;
    const { length } = commands;
    const isGettingOn = (): boolean => clients.done.every((count, i) => count > (done[i] ?? 0));
    const what = 'that every client gets on and every node has what was committed before';
    world.runUntil(() => this.#reaches(length) && isGettingOn(), this.#recoveryMs(), what, progress);
  }

  /** Time within which clients make progress and every node has the log, ms. */
  #recoveryMs(): number {
    return progressWithinMs + this.#logMs();
  }

  /**
   * Time that the whole log takes to another node, ms: with the smallest limits a round trip and a write for each entry.
   */
  #logMs(): number {
    const { network, disk, pressure } = this.plan;
    const { latencyMsMax } = { ...defaultNetwork, ...network };
    const { syncMsMax } = { ...defaultDisk, ...disk };
    const roundTrips = this.commands.length / entriesPerRoundTrip(pressure?.options ?? {});
    return Math.ceil(roundTrips * (2 * latencyMsMax + syncMsMax));
  }

  #makeHealthy(node: NodeId): void {
    const { world } = this;
    const host = world.host(node);
    world.setDiskTrouble(node, undefined);
    host.disk.slowness = 1;
    host.disk.syncMsLeast = 0;
    host.serviceMs = 0;
    world.resume(node);
    if (host.state === 'off') world.restart(node);
  }

  /** Whether every node has applied the log up to this index. */
  #reaches(index: number): boolean {
    return this.members.nodes.every((node) => this.commands.applied(node) >= index);
  }

  /** Waits until every command is answered, then judges every log. */
  judge(): void {
    const { world, clients, commands } = this;
    clients.stop();
    world.runUntil(() => clients.isDrained, this.#recoveryMs(), 'an acknowledgement of every command', progress);
    const { length } = commands;
    world.runUntil(() => this.#reaches(length), this.#recoveryMs(), 'the whole log at every node', progress);
    try {
      for (const node of this.members.nodes) commands.judge(node, world.host(node).disk.load(), length);
    } catch (error) {
      throw world.failure(String(error), error);
    }
    world.act('phase', 'world', 'every promise held');
  }
}

/** Runs consensus alone with the plan that a seed gives. */
export function runConsensusSeed(seed: string, wishes: Wishes = {}): Verdict {
  return new ConsensusSimulation(drawConsensusPlan(seed, wishes)).verdict();
}
