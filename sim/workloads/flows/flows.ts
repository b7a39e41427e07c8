import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import type { RunFilter } from '../../../node/features/flows/model/requests.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { gap } from '../../faults/strikes.ts';
import type { AcknowledgedByMajority } from '../../invariants/acknowledgements.ts';
import { deploymentOf, RetryingClient, retried } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, type Majority } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';
import { Stopwatch, type Timing } from '../latency/workload.ts';
import { BoundedJournal, ListedBlobs, RightIndexes, StaysForgotten, WithinParallel } from './checkers/journal.ts';
import { AwaitedCalls, PaidOnce, WithinBudget } from './checkers/model-calls.ts';
import { ExplainedEnds, RightResult } from './checkers/results.ts';
import {
  BegunOnce,
  DurableFirst,
  EveryEvent,
  FiredOnce,
  OneAnswer,
  Positions,
  ReleasedOnce,
  StepOnce,
} from './checkers/steps.ts';
import { ExecutorRealm, type SimExecutor } from './executor.ts';
import { type Fact, type FlowChecker, type Place, tellAll } from './facts.ts';
import { flowProgram, sourceOfVersion } from './program.ts';
import { FlowBackups, type Inheritance } from './restored-flows.ts';
import { Approvers, FlowRequests, RunUser, type UserParts } from './run-user.ts';
import type { Script } from './script.ts';
import { Scripts } from './scripts.ts';
import { Services } from './services.ts';
import type { FlowSettings } from './settings.ts';
import { timeFlows } from './timed-flows.ts';

const type = 'flow';
/** The log takes the version that flows need only while no node is joining. */
const askedAgain = new Set([...retried, 'agentUnplaceable', 'commandInvalid'] as const);
/** Longer than a function that waits stays in its executor, ms. */
const restingMs = 1_500;
/** Longer than a run with a call takes in a healthy cluster, ms. */
const callAgainMs = 5_000;
const fanOutMs = 1_500;
const lookAgainMs = 500;

/** A run that waits through all faults: its event comes at the end. */
const parked: Script = {
  id: 'parked',
  flow: 'plain',
  actions: [
    { kind: 'step', id: 'step-before', requests: [], tokens: 0 },
    { kind: 'event', id: 'event-at-the-end' },
    { kind: 'step', id: 'step-after', requests: [], tokens: 0 },
  ],
};

/**
 * The flows of a simulation: their type, their users, their own faults and their checkers.
 *
 * Checks `eventually-cancelled`: once the users' runs have ended, so do all runs that they called, also those that
 * would wait for ever.
 *
 * Checks `eventually-resting`: a run that waits is in no executor.
 */
export class Flows {
  readonly agents: string[];
  /** The agents that the timed operations have left. */
  timedAgents: readonly string[] = [];
  /** What the verdict shows. */
  readonly counts = {
    runs: 0,
    tries: 0,
    answersReused: 0,
    retries: 0,
    forgotten: 0,
    deletedRuns: 0,
    executorCrashes: 0,
    restoredRuns: 0,
  };
  entryNodes: readonly NodeId[] | undefined;
  /** Factor by which users wait longer between their runs. */
  thinkFactor = 1;
  readonly #world: World;
  readonly #random: Random;
  readonly #parts: UserParts;
  readonly #scripts: Scripts;
  readonly #checkers: readonly FlowChecker[];
  readonly #schedule = new FiredOnce();
  readonly #ends = new ExplainedEnds();
  readonly #results: RightResult;
  readonly #approvers: Approvers[];
  readonly #backups: FlowBackups;
  readonly #code: string;
  readonly #users = new Set<RunUser>();
  readonly #executors = new Map<SimExecutor, Place>();
  /** The node on which each agent was started last. */
  readonly #hosts = new Map<string, NodeId>();
  #parked: RunUser | undefined;
  #parkedAgent = '';
  /** Whether the parked run is durable and has not failed. */
  #isParked = false;
  /** The latest time that a clock has shown to a flow agent. */
  #latestMs = 0;
  #isStopping = false;

  /** `code`: the bundle of `code.ts`. */
  constructor(world: World, settings: FlowSettings, code: string, disks: Pick<AcknowledgedByMajority, 'isDurable'>) {
    const random = world.random.fork('flows');
    const scripts = new Scripts(settings);
    this.#scripts = scripts;
    this.#results = new RightResult(scripts);
    let count = 0;
    const unique = (): string => `u${++count}`;
    const note = (fact: Fact): void => this.#note(fact);
    const services = new Services({ random: random.fork('services'), scripts, busyChance: settings.busyChance, note });
    const client = new RetryingClient({ world, random, askedAgain, entryNodes: () => this.entryNodes });
    this.agents =
      settings.agents === 1 ? [type] : Array.from({ length: settings.agents }, (_, i) => `${type}-${i + 1}`);
    this.#world = world;
    this.#random = random;
    this.#parts = { world, settings, random, requests: new FlowRequests(client, unique), services, note };
    this.#approvers = this.agents.map((agent) => new Approvers(this.#parts, agent));
    this.#backups = new FlowBackups(world, random.fork('backups'), this.agents);
    this.#code = code;
    this.#checkers = [
      new DurableFirst(disks),
      new StepOnce(),
      new ReleasedOnce(scripts),
      new EveryEvent(),
      new PaidOnce(),
      new AwaitedCalls(),
      new BegunOnce(),
      new BoundedJournal({ ...flowLimits, ...settings.limits }, () => this.#scripts.bytesMax),
      new ListedBlobs(),
      new RightIndexes(),
      new OneAnswer(),
      new Positions(),
      new StaysForgotten(),
      new WithinBudget(scripts),
      new WithinParallel(),
      this.#ends,
      this.#schedule,
      this.#results,
    ];
    const realm = new ExecutorRealm(code);
    const onExecutor = (executor: SimExecutor, at: Place): void => void this.#executors.set(executor, at);
    world.install(type, flowProgram({ ...this.#parts, random: random.fork('executors'), realm, unique, onExecutor }));
    world.watch({
      ended: (node) => this.#executors.forEach((at, executor) => at.node === node && executor.close()),
      did: (node, effect) => effect.type === 'startAgent' && this.#hosts.set(effect.agent, node),
      happened: (node, event) => event.type === 'taskRan' && this.#readClock(node),
    });
  }

  get isDeployed(): boolean {
    return this.#parked !== undefined;
  }

  get isDrained(): boolean {
    return this.#users.size === 0;
  }

  begin(): void {
    const { requests, settings } = this.#parts;
    requests.ask({ ...deploymentOf(type, settings.agents, settings.holders), source: sourceOfVersion(1) }, () => {
      this.#parkedAgent = this.#random.pick(this.agents);
      this.#parked = this.#userOf(this.#scripts.add(parked), () => {}, this.#parkedAgent);
      this.#parked.start(true);
      for (const approvers of this.#approvers) approvers.look();
      for (let user = 1; user <= settings.users; user++) this.#next(this.#random.fork(`user ${user}`));
    });
  }

  stop(): void {
    this.#isStopping = true;
    this.#backups.stop();
  }

  /** A run that starts now must end. It calls another run only if all agents can run, since any of them may get that. */
  demands({ canRun }: Majority): Demand[] {
    const hosts = new Map(this.#hosts);
    // Sleeps and the pauses between attempts follow the wall clock, and that of a new host may be an hour behind.
    const hasStayed = (agent: string): boolean => this.#hosts.get(agent) === hosts.get(agent);
    const calls = this.agents.every(canRun);
    const ending = this.agents.map((agent) => {
      const attempt: Attempt = (done) => this.#userOf(this.#scripts.probe(calls), () => done(true), agent).start();
      const involved = calls ? this.agents : [agent];
      const isOwed = (): boolean => this.isDeployed && involved.every((each) => canRun(each) && hasStayed(each));
      return demandOf(`a new run of ${agent} ends`, attempt, isOwed);
    });
    if (calls || this.#parts.settings.inFlightMax === undefined) return ending;
    const isOwed = (agent: string): boolean => this.isDeployed && canRun(agent) && hasStayed(agent);
    return [...ending, ...this.agents.map((agent) => this.#callDemand(agent, () => isOwed(agent)))];
  }

  /**
   * Messages to agents that cannot run must leave capacity for others. A call may go to such an agent, so one of many
   * has to end.
   */
  #callDemand(agent: string, isOwed: () => boolean): Demand {
    let isMet = false;
    const attempt: Attempt = (done) => {
      this.#userOf(this.#scripts.probe(true), () => done((isMet = true)), agent).start();
      this.#world.timeline.after(callAgainMs, () => done(isMet));
    };
    return { ...demandOf(`a new run of ${agent} with a call ends`, attempt, isOwed), isOnce: true };
  }

  #next(random: Random): void {
    this.#world.timeline.after(random.between(0, 1_000) * this.thinkFactor ** 2, () => {
      if (!this.#isStopping) this.#userOf(this.#scripts.draw(random), () => this.#next(random)).start();
    });
  }

  #userOf(script: Script, done: () => void, agent = this.#random.pick(this.agents)): RunUser {
    const user = new RunUser(this.#parts, agent, script, () => {
      this.#users.delete(user);
      done();
    });
    this.#users.add(user);
    return user;
  }

  #note(fact: Fact): void {
    const counted = countedAs[fact.type];
    if (counted !== undefined) this.counts[counted] += 1;
    if ('at' in fact) this.#readClock(fact.at.node);
    tellAll(this.#checkers, fact);
    if (fact.type === 'produced' && fact.step === 'step-before') this.#isParked = true;
    if (fact.type === 'ended' && fact.detail.id === parked.id) this.#isParked = false;
    if (fact.type !== 'produced') return;
    const { root } = this.#scripts.of(fact.step);
    for (const user of this.#users) if (user.script.id === root) user.onProduced(fact.step);
  }

  #readClock(node: NodeId): void {
    this.#latestMs = Math.max(this.#latestMs, this.#world.host(node).clock.wallMs(this.#world.nowMs));
    this.#results.latestMs = this.#latestMs;
  }

  // ---- faults ----

  /** Crashes executors, upgrades the type, tries to delete an agent and takes backups, beside the faults of the plan. */
  disturbUntil(untilMs: number): void {
    const world = this.#world;
    const { crashEveryMs, upgradeEveryMs, deleteEveryMs, newNodes } = this.#parts.settings;
    if (newNodes !== undefined) this.#backups.takeUntil(untilMs);
    this.#fanOutBefore(untilMs);
    const repeat = (name: string, everyMs: number | undefined, strike: (random: Random) => void): void => {
      const random = this.#random.fork(name);
      if (everyMs === undefined || everyMs < 1) return;
      for (let atMs = world.nowMs + gap(random, everyMs); atMs < untilMs; atMs += gap(random, everyMs))
        world.timeline.at(atMs, () => strike(random));
    };
    let version = 1;
    repeat('crashes', crashEveryMs, (random) => this.#crashExecutor(random));
    repeat('deletions', deleteEveryMs, (random) => this.#tryDeletion(random));
    repeat('upgrades', upgradeEveryMs, (random) => {
      if (world.running.length === 0) return;
      world.act('fault', 'world', `an operator rolls out version ${++version} of the flows`);
      const rules = { source: sourceOfVersion(version), settleMs: random.pick([20, 500]) };
      world.request(random.pick(world.running), { type: 'upgrade', agentType: type, ...rules });
    });
  }

  /** The answers to these calls are due when a minority has failed for good, and are enough to fill the lowered window. */
  #fanOutBefore(untilMs: number): void {
    const { inFlightMax, agents } = this.#parts.settings;
    if (inFlightMax === undefined) return;
    this.#world.timeline.at(Math.max(this.#world.nowMs, untilMs - fanOutMs), () => {
      if (!this.isDeployed) return;
      for (const agent of this.agents)
        this.#userOf(this.#scripts.fanOut(inFlightMax * agents, fanOutMs), () => {}, agent).start();
    });
  }

  /** The agent of the parked run always has work, so the guard has to call its deletion off, whatever fails meanwhile. */
  #tryDeletion(random: Random): void {
    const world = this.#world;
    const agent = this.#parkedAgent;
    if (!this.#isParked || world.running.length === 0) return;
    world.act('fault', 'world', `an operator tries to delete ${agent}, which has a run that waits`);
    world.request(random.pick(world.running), { type: 'delete', agent });
  }

  #crashExecutor(random: Random): void {
    const working = this.#liveExecutors();
    if (working.length === 0) return;
    const [executor, { node, agent }] = random.pick(working);
    this.#world.act('fault', node, `an executor of ${agent} crashes`);
    this.counts.executorCrashes += 1;
    executor.crash((runs) => this.#note({ type: 'crashed', runs }));
  }

  #liveExecutors(): [SimExecutor, Place][] {
    for (const executor of this.#executors.keys()) if (executor.isOver) this.#executors.delete(executor);
    return [...this.#executors];
  }

  // ---- end of the run ----

  /** Waits until every run has ended. The cluster is healthy, and users start no further runs. */
  judge(withinMs: number): void {
    const world = this.#world;
    const owedMs = this.#setClocksRight();
    let executedMs = world.nowMs;
    const isResting = (): boolean => {
      const isExecuted = this.#liveExecutors().some(([{ runs }]) => runs.values().some((run) => run === parked.id));
      if (isExecuted) executedMs = world.nowMs;
      return world.nowMs - executedMs >= restingMs;
    };
    world.runUntil(isResting, withinMs, 'that a run which waits is in no executor', 'eventually-resting');
    this.#parked?.sendEvents();
    this.#await(withinMs, () => {
      const [user] = this.#users;
      return user && `${user.script.id} has not ended; its last error: ${user.lastError}`;
    });
    if (this.#parts.settings.abandonChance) this.#awaitCalledRuns(withinMs);
    this.#await(withinMs, () => this.#schedule.missing(owedMs));
    for (const approvers of this.#approvers) approvers.stop();
  }

  /** The users' runs have ended, so the runs that they called have to end too, also those that would wait for ever. */
  #awaitCalledRuns(withinMs: number): void {
    const filter: RunFilter = { statuses: ['queued', 'running', 'waiting', 'cancelling'] };
    const missing = new Map(this.agents.map((agent) => [agent, `${agent} does not list its runs`]));
    const look = (agent: string): void =>
      this.#parts.requests.query(agent, { kind: 'runs', filter, limit: flowLimits.listedMax }, ({ runs }) => {
        const orphan = runs.find(({ parent }) => parent !== undefined);
        if (orphan === undefined) return void missing.delete(agent);
        missing.set(agent, `${orphan.id} is ${orphan.status} at ${agent}, and the run that a user started has ended`);
        this.#world.timeline.after(lookAgainMs, () => look(agent));
      });
    for (const agent of this.agents) look(agent);
    this.#await(withinMs, () => missing.values().next().value, 'eventually-cancelled');
  }

  #await(withinMs: number, missing: () => string | undefined, checker = 'eventually-right-result'): void {
    const world = this.#world;
    const endMs = world.nowMs + withinMs;
    while (missing() !== undefined && world.nowMs < endMs) world.runFor(100);
    const what = missing();
    if (what !== undefined) throw world.failure(what, new Violation(checker, what));
  }

  /** The shards that users of blobs have left may be full or lost, so blobs are timed only in the other runs. */
  time(timing: Timing): void {
    const watch = new Stopwatch(this.#world, timing);
    this.timedAgents = timeFlows(watch, this.#code, this.#parts.settings.blobs === undefined);
  }

  /** What a new cluster gets; undefined unless a backup has unfinished runs. */
  inheritance(): Inheritance | undefined {
    const { busiest } = this.#backups;
    const { settings, services } = this.#parts;
    return (
      busiest && {
        ...busiest,
        type,
        agents: this.agents,
        settings,
        code: this.#code,
        scripts: this.#scripts,
        services,
        results: this.#results,
        ends: this.#ends,
      }
    );
  }

  /**
   * Sleeps and schedules follow the wall clock, so they would wait for an hour at a host whose clock is that far behind.
   * Returns the next time of the schedule.
   */
  #setClocksRight(): number {
    const world = this.#world;
    for (const node of world.nodes) this.#readClock(node);
    for (const { clock } of world.nodes.map((node) => world.host(node)))
      clock.step(this.#latestMs - clock.wallMs(world.nowMs));
    world.act('mend', 'world', 'all wall clocks show the same time');
    return this.#nextTimeMs();
  }

  /** A time that the schedule of every version has, and that is still to come. */
  #nextTimeMs(): number {
    return Math.ceil((this.#latestMs + 1) / 4_000) * 4_000;
  }
}

const countedAs: { [T in Fact['type']]?: keyof Flows['counts'] } = {
  succeeded: 'runs',
  tried: 'tries',
  answerReused: 'answersReused',
  resumed: 'retries',
  forgotten: 'forgotten',
  deleted: 'deletedRuns',
};
