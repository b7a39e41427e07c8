import { defaultOptions } from '../../../consensus/options.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import { type AgentOutputs, noOutputs } from '../../../node/agents/tasks/agent-outputs.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { valuesOf } from '../../faults/settings.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { dropping, isFlag, type Workload } from '../../harness/workload.ts';
import { deploymentOf } from '../../world/clients.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

const name = 'eventually-immediate';
const type = 'timed';
const hardwareFactor = 0.001;
/** A quarter of a tick, ms. */
const limitMs = defaultSettings.tickMs / 4;
export const timerMs = 30;
/** The limit for an operation with such a timer. A node's timers fire at most twice per tick, ms. */
export const timerLimitMs = timerMs + defaultSettings.tickMs / 2 + limitMs;
/** Time in which the work ends that began on the usual hardware, ms. */
const settleMs = 500;
const rounds = 2;
/** The drawn node may have a taint, and some simulated preparations fail. Such a refusal has to come at once, too. */
const excused = new Set<ErrorCode>(['nodeNotEligible', 'migrationFailed']);
const nothing = toBytes('null');

export interface Timing {
  ledger: Ledger;
  leader(): NodeId | undefined;
  /** Whether the last round crashes a host. */
  crashes: boolean;
  /** Whether that host is made the leader first. */
  crashesLeader: boolean;
  /** Whether a compaction keeps no entries, so that a follower that lags by a single one gets a snapshot. */
  keepsNoEntries: boolean;
  withinMs: number;
}

/**
 * Times operations in a healthy cluster whose hardware is a thousand times faster than usual. An operation that still takes
 * long has waited for a tick or for a repetition. That loses nothing, so no other checker notices it.
 *
 * Checks `eventually-immediate`: a deployment, a move, a recovery, a deletion, a task, a command and a message take at
 * most 25 ms each, after the election if one is needed.
 */
export class Stopwatch {
  readonly world: World;
  readonly timing: Timing;
  readonly random: Random;
  #requests = 0;
  #installedSnapshots = 0;

  constructor(world: World, timing: Timing) {
    this.world = world;
    this.timing = timing;
    this.random = world.random.fork(name);
    world.watch({
      reported: (_node, { kind }) => {
        if (kind === 'logPassedOver') this.#installedSnapshots += 1;
      },
    });
  }

  onFastHardware(work: () => void): void {
    const { world } = this;
    world.act('phase', 'world', 'ordinary operations are timed on hardware that takes almost no time');
    world.timeline.hardwareFactor = hardwareFactor;
    world.runFor(world.processorWaitMs + settleMs);
    this.await(() => !this.#hasOpenDial(), 'the end of the dials that began during the faults');
    work();
    world.timeline.hardwareFactor = 1;
  }

  /** A dial from the time of a cut waits seconds for its next attempt, and so does every dial that is merged with it. */
  #hasOpenDial(): boolean {
    const { running, network } = this.world;
    const isOpen = (from: NodeId, to: NodeId): boolean =>
      network.isDialling(from, to) && network.reaches(from, to) && network.reaches(to, from);
    return running.some((from) => running.some((to) => isOpen(from, to)));
  }

  /** A pause follows, so that the operations begin at different moments between two ticks. */
  time(what: string, work: () => void, msMax = limitMs): void {
    this.timeOnly(what, work, msMax);
    this.world.runFor(this.random.between(0, limitMs));
  }

  /** Like `time`, without the pause afterwards. */
  timeOnly(what: string, work: () => void, msMax: number): void {
    const { world } = this;
    const startMs = world.nowMs;
    const installedBefore = this.#installedSnapshots;
    work();
    // A node pauses between the steps of an installation, however fast its hardware is.
    if (this.timing.keepsNoEntries && this.#installedSnapshots > installedBefore) return;
    const tookMs = world.nowMs - startMs;
    if (tookMs > msMax) this.fail(`${what} took ${Math.round(tookMs)} ms from ${Math.round(startMs)} ms on`);
  }

  /** Sends an operation to a node. The returned function waits for its result, which an excused refusal does not have. */
  send(operation: Operation, node = this.anyMember()): () => unknown {
    const asked = this.world.request(node, operation);
    return () => {
      this.await(() => asked.state !== 'waiting', `an answer to ${operation.type}`);
      const { outcome } = asked;
      if (outcome?.ok !== false) return outcome?.result;
      if (!excused.has(outcome.error.code)) this.fail(`a ${operation.type} is refused: ${outcome.error.message}`);
      return undefined;
    };
  }

  ask(operation: Operation): unknown {
    return this.send(operation)();
  }

  await(isDone: () => boolean, what: string): void {
    this.world.runUntil(isDone, this.timing.withinMs, what, name);
  }

  /** The agent's host, unless the agent or the log would have to wait for that node after its crash. */
  hostToCrash(agent: string, mayLead = false): NodeId | undefined {
    const { ledger, leader, crashes } = this.timing;
    const { host, holders = [] } = ledger.agents.get(agent)?.active ?? {};
    // A voter that is gone for good keeps its vote until the current leader has waited `voterGraceMs` for it.
    const otherVoters = ledger.voters.filter((voter) => voter !== host && this.world.running.includes(voter));
    const hasSpares =
      holders.length >= 3 && ledger.voters.length >= 3 && otherVoters.length >= majorityOf(ledger.voters.length);
    return crashes && hasSpares && (mayLead || host !== leader()) ? host : undefined;
  }

  anyMember(except?: NodeId): NodeId {
    return this.random.pick(
      this.world.running.filter((node) => node !== except && this.timing.ledger.members.has(node)),
    );
  }

  newId(): string {
    this.#requests += 1;
    return `${type}-${this.#requests}`;
  }

  fail(what: string): never {
    throw this.world.failure(what, new Violation(name, what));
  }
}

/** Times what users do with plain agents and with the log. */
export class Immediate {
  readonly #watch: Stopwatch;
  /** Number of tasks without outputs that the agents have run. */
  #arrivals = 0;

  constructor(world: World, timing: Timing) {
    this.#watch = new Stopwatch(world, timing);
    const handle = (payload: Uint8Array) => {
      const hasOutputs = fromBytes(payload).startsWith('{"send"');
      if (!hasOutputs) this.#arrivals += 1;
      return { ok: true, value: nothing, state: nothing, outputs: hasOutputs ? payload : undefined };
    };
    world.install(type, { start: () => ({ state: nothing, handle }) });
  }

  run(): void {
    const watch = this.#watch;
    watch.onFastHardware(() => {
      for (let round = 1; round <= rounds; round++) {
        // A node that lags behind a deletion could not tell which agent of a reused name has done a task.
        const [agent, partner] = [`${type}-a${round}`, `${type}-b${round}`];
        this.#timeOperations(agent, partner, round === rounds ? [3, 3, 5] : [1, 2, 3, 3, 5]);
        const hasCrashed = round === rounds && this.#timeFailover(agent);
        for (const each of [agent, partner])
          this.#time('a deletion', [{ type: 'delete', agent: each }], 0, hasCrashed ? watch.timing.withinMs : limitMs);
      }
    });
  }

  #timeOperations(agent: string, partner: string, holders: readonly number[]): void {
    const watch = this.#watch;
    const { random, timing } = watch;
    const deployment = deploymentOf(type, 1, random.pick(holders));
    for (const each of [agent, partner])
      this.#time('a deployment', [{ ...deployment, name: each, request: watch.newId() }, this.#task(each)]);
    this.#time('a task and a read', [this.#task(agent), { type: 'state', agent, ttlMs: timing.withinMs }]);
    const send = [partner, partner, { type }].map((to) => ({ to, task: null }));
    this.#time('the delivery of messages', [this.#task(agent, { send })], send.length);
    const timers = [{ name: type, afterMs: timerMs, task: null }];
    this.#time('a timer', [this.#task(agent, { timers })], 1, timerLimitMs);
    const target = watch.anyMember();
    this.#time('a move', [{ type: 'migrate', agent, target }, this.#task(agent)]);
    this.#time('a reply', [this.#task(partner, { send: [{ to: agent, task: null, reply: 1 }] })], 2);
    this.#time('a series of commands', [
      { type: 'lead', node: random.pick(timing.ledger.voters.filter((voter) => watch.world.running.includes(voter))) },
      { type: 'kvPut', key: type, value: nothing },
      { type: 'kvGet', key: type, consistency: 'linearizable' },
      { type: 'kvDelete', key: type },
    ]);
  }

  /** Returns whether it has crashed the agent's host. */
  #timeFailover(agent: string): boolean {
    const watch = this.#watch;
    const { ledger, leader, crashesLeader } = watch.timing;
    const host = watch.hostToCrash(agent, crashesLeader);
    if (host === undefined) return false;
    if (crashesLeader && ledger.voters.includes(host)) {
      const transfer = (): void => {
        watch.ask({ type: 'lead', node: host });
        watch.await(() => leader() === host, 'a transfer');
      };
      watch.time('a transfer', transfer);
    }
    watch.world.crash(host);
    // The task waits from the crash on, also while there is no leader.
    const awaitAnswer = watch.send(this.#task(agent));
    if (leader() === host) {
      const elect = (): void => watch.await(() => leader() !== host, 'an election');
      // The voters campaign in turns, and one with a low priority waits for all others.
      watch.timeOnly('an election', elect, limitMs + 2 * ledger.voters.length * defaultOptions.fastElectionStaggerMs);
    }
    watch.time('a failover', awaitAnswer);
    return true;
  }

  /** Sends the operations one after the other, each to any node, and waits for the tasks that follow from them. */
  #time(what: string, operations: readonly Operation[], arrivals = 0, msMax = limitMs): void {
    const watch = this.#watch;
    const wanted = this.#arrivals + arrivals;
    const work = (): void => {
      for (const operation of operations) watch.ask(operation);
      watch.await(() => this.#arrivals >= wanted, what);
    };
    watch.time(what, work, msMax);
  }

  #task(to: string, outputs?: Partial<AgentOutputs>): Operation {
    const payload = outputs === undefined ? nothing : toBytes(JSON.stringify({ ...noOutputs, ...outputs }));
    return { type: 'task', agent: to, task: this.#watch.newId(), payload, ttlMs: this.#watch.timing.withinMs };
  }
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Whether ordinary operations are timed in the recovered cluster. */
    timesOperations?: true;
  }
}

export const latencyWorkload: Workload = {
  adapt({ random, isOrdinary }, plan) {
    const hasCapacity = plan.agentsMax >= 100 && !plan.fillers?.types && !plan.fillers?.keys;
    if (!(isOrdinary && hasCapacity && random.fork('timing').chance(0.5))) return plan;
    // A node copies a limited number of state parts per tick. With tiny parts, one background copy would use them all.
    const hasTinyParts = (plan.settings?.statePartBytes ?? 100) < 100;
    return {
      ...plan,
      ...(hasTinyParts && { settings: { ...plan.settings, statePartBytes: 100 } }),
      timesOperations: true,
    };
  },
  validate: ({ timesOperations }) => ({ timesOperations: isFlag(timesOperations) }),
  simplifications: dropping('timesOperations'),
  start(cluster) {
    const { world, plan } = cluster;
    // A run with flows times their operations instead.
    if (!plan.timesOperations || plan.flows) return undefined;
    return { epilogue: () => timeOperations(cluster, (timing) => new Immediate(world, timing).run()) };
  },
};

/** Calls `time`, which may crash a node, and lets the cluster settle afterwards. */
export function timeOperations(cluster: SimCluster, time: (timing: Timing) => void): void {
  const { world, ledger, leaders, plan, settleTimeoutMs } = cluster;
  // In an overlay, only a probe reveals a crash. With constraints, no other node may suit the agent.
  const crashes = cluster.losses.isFullMesh && !plan.picky;
  // Leases and the other profiles make an election wait.
  const electsAtOnce = !valuesOf(plan, 'leaseReads').includes(true) && cluster.slowestFactor('election') === 1;
  const crashesLeader = electsAtOnce && world.random.fork('crash of the leader').chance(0.5);
  const leader = (): NodeId | undefined => leaders.leader?.node;
  const keepsNoEntries = plan.settings?.keptEntries === 0;
  time({ ledger, leader, crashes, crashesLeader, keepsNoEntries, withinMs: settleTimeoutMs });
  cluster.settleAfterRestart();
}
