import { noWayBack } from '../../../node/agents/model/rollout.ts';
import type { Inspection } from '../../../node/features/backup/host/recover/advice.ts';
import type { OperationOf, OperationType, Results } from '../../../node/kernel/interface/operation.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { timeoutProfiles } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { addressIndexOf } from '../../engine/reach.ts';
import { Director } from '../../faults/director.ts';
import { Healing } from '../../faults/healing.ts';
import { valuesOf } from '../../faults/settings.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { dropping, droppingFrom, isCount, type Workload } from '../../harness/workload.ts';
import { SameLog } from '../../invariants/log.ts';
import { expectMajorityProgress } from '../../invariants/progress.ts';
import { slownessOf } from '../../invariants/prompt.ts';
import { ElectedByMajority, OneLeaderPerTerm } from '../../invariants/raft.ts';
import { SameState } from '../../invariants/replicas.ts';
import { awaitSettled, type Settled } from '../../invariants/settled.ts';
import { deploymentOf } from '../../world/clients.ts';
import { sourceOf } from '../../world/counter.ts';
import type { World } from '../../world/world.ts';
import { countsIn } from '../backup/checkers.ts';
import { branchesWorkload } from '../branches/workload.ts';
import { countersWorkload } from '../counters/workload.ts';
import { messagingWorkload } from '../messaging/workload.ts';
import { inspect, recover } from './command.ts';
import {
  chooseSurvivors,
  type DisasterSettings,
  drawDisaster,
  drawDisasterStrikes,
  interruptCatchUp,
  letLag,
  loseMinority,
} from './faults.ts';
import { firstSerial, Load } from './load.ts';
import { checker, LateSurvivor, LostHistory, Promises, type Remains } from './promises.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** The loss of a majority and `conclave recover`, after all other checks; none when omitted. */
    disaster?: DisasterSettings;
  }
}

/** The loss of a majority, and `conclave recover`. It ends the cluster's history, so it is the last epilogue. */
export const recoveryWorkload: Workload = {
  draw: ({ random, wishes, hasAllFaults }) => hasAllFaults && !wishes.guests && drawDisaster(random.fork('disaster')),
  validate: ({ disaster }) => ({
    disaster: disaster === undefined || isCount(disaster?.faultsMs, 1e9),
    'disaster.findsLate': [undefined, 'best', 'any'].includes(disaster?.findsLate),
  }),
  simplifications: [...dropping('disaster'), ...droppingFrom('disaster', 'findsLate')],
  start(cluster) {
    const { disaster } = cluster.plan;
    return disaster && { epilogue: () => new Disaster(cluster, disaster, settleWithinMs).run() };
  },
};

/** A recovered cluster whose nodes have not started yet. */
interface NewCluster {
  cluster: string;
  /** The node from whose log it starts. */
  best: NodeId;
  members: readonly NodeId[];
  promises: Promises;
}

const pollMs = 300;
const strangerMs = 1_500;
const namesake = 'disaster-namesake';

/**
 * Loses a majority for good under load and faults, and follows the steps of docs/operate/runbooks.md. The run's checkers assume
 * one history, so they are done before; the new cluster gets checkers of its own.
 */
export class Disaster {
  readonly #cluster: SimCluster;
  readonly #world: World;
  readonly #settings: DisasterSettings;
  readonly #random: Random;
  readonly #counters: readonly string[];
  readonly #load: Load;
  readonly #healing: Healing;
  readonly #withinMs: number;
  readonly #leaders = new OneLeaderPerTerm();
  #lost: NodeId[] = [];
  /** Agents that the operator has deleted for good. */
  readonly #deleted = new Set<string>();
  /** Every agent that the lost or the new cluster may have. */
  readonly #agents = new Set<string>();

  constructor(cluster: SimCluster, settings: DisasterSettings, withinMs: number) {
    this.#cluster = cluster;
    this.#world = cluster.world;
    this.#settings = settings;
    this.#random = cluster.world.random.fork('disaster');
    this.#counters = cluster.of(countersWorkload).load.agents;
    this.#load = new Load(cluster.world, this.#counters);
    this.#healing = new Healing(cluster.world);
    // An operator's slower profile may have outlasted the faults.
    this.#withinMs = timeoutProfiles.busy.host * withinMs;
  }

  run(): void {
    const world = this.#world;
    const history = new LostHistory(this.#cluster.losses.ledger);
    const survivors = this.#loseMajority(history);
    const inspection = inspect(world, survivors);
    world.act('phase', 'world', `the inspection says: ${inspection.advice}`);
    if (inspection.best === undefined) throw this.#failure(`nothing can be recovered: ${inspection.advice}`);
    if (inspection.command === undefined) {
      // The voters have changed since the survivors were chosen. The advice to start them must be right, too.
      this.#healing.heal(survivors);
      return this.#settle({ wanted: [] });
    }
    const counters = [...this.#counters, namesake];
    const remains = { history, best: inspection.best.node, survivors, counters, ...this.#settings };
    const { best, members, promises, cluster } =
      this.#recoverInTwoSteps(remains, inspection) ?? this.#recoverAll(remains, inspection);
    for (const fate of new Set(promises.fates.values()))
      world.act('phase', 'world', `an agent ${fate} after the recovery`);
    this.#startSurvivors(best, members, promises);
    if (this.#random.chance(0.4)) this.#returnWithOldDisk();
    this.#replaceLost(best);
    this.#repeatLostRollouts();
    this.#undoDrains();
    this.#repairAgents(promises);
    this.#judge(promises, cluster);
  }

  #recoverAll(remains: Remains, inspection: Inspection): NewCluster {
    const world = this.#world;
    const { best, survivors } = remains;
    const promises = new Promises(world, remains);
    // The option is given only when it is needed, so a refusal without a reason fails the run.
    const choice = this.#settings.keepsRedeployed ? 'keep' : 'delete';
    if (promises.redeployed.length > 0) {
      inspection.command?.push('--redeployed', choice);
      world.act('phase', 'world', `the operator chooses to ${choice} the redeployed ${promises.redeployed.join(', ')}`);
    }
    return { best, members: survivors, promises, cluster: this.#recover(inspection, survivors) };
  }

  /** Recovers without one survivor, and adds it afterwards. Returns undefined if this run has no such survivor. */
  #recoverInTwoSteps(remains: Remains, { inspected }: Inspection): NewCluster | undefined {
    const { findsLate } = this.#settings;
    if (findsLate === undefined) return undefined;
    if (inspected.some(({ problem }) => problem !== undefined)) return undefined;
    const late = LateSurvivor.choose(this.#world, this.#random.fork('late survivor'), findsLate, remains);
    if (late === undefined) return undefined;
    const early = remains.survivors.filter((node) => node !== late.node);
    const cluster = this.#recover(late.inspection, early);
    const { isAdded, promises } = late.add();
    if (!isAdded) this.#lost.push(late.node);
    return { best: late.inspection.best?.node ?? '', members: isAdded ? remains.survivors : early, promises, cluster };
  }

  /** Returns the survivors. All nodes are off then. */
  #loseMajority(history: LostHistory): NodeId[] {
    const world = this.#world;
    const { ledger } = this.#cluster.losses;
    const { faultsMs } = this.#settings;
    world.dismissObservers();
    world.watch(ledger);
    world.watch(history);
    for (const agent of ledger.agents.keys()) this.#agents.add(agent);
    // An agent that is deleted before the disaster returns if its deletion is among the lost decisions.
    this.#noteNewAgents();
    for (const node of world.running) history.applied.set(node, this.#applied(node));
    for (const agent of this.#counters)
      for (const serial of Object.keys(this.#countsOf(agent))) history.counted({ agent, serial: Number(serial) });
    const survivors = chooseSurvivors(world, ledger, this.#random);
    world.act('phase', 'world', `faults begin again, which only ${survivors.join(', ')} will survive`);
    letLag(world, ledger, survivors, this.#random.fork('lag'), faultsMs);
    this.#redeployLater(survivors);
    this.#load.run(world.nowMs + faultsMs, history);
    this.#strike('before');
    this.#lost = world.nodes.filter((node) => !survivors.includes(node));
    for (const node of world.nodes) {
      world.callOff(node);
      world.crash(node, 'silent');
    }
    for (const agent of ledger.agents.keys()) this.#agents.add(agent);
    world.dismissObservers();
    world.watch(this.#healing);
    // Operators repeat their commands, and groups replace their agents.
    this.#noteNewAgents();
    world.heal();
    // Frames that are under way would not outlast the time that an operator needs.
    world.runFor(10_000);
    return survivors;
  }

  #noteNewAgents(): void {
    this.#world.watch({
      reported: (_node, { kind, details }) => {
        if (kind === 'agentsCreated') for (const agent of (details.agents ?? []) as string[]) this.#agents.add(agent);
      },
    });
  }

  /** In some runs an agent is deleted and deployed again at the end, when the survivors no longer hear the leader. */
  #redeployLater(survivors: readonly NodeId[]): void {
    const world = this.#world;
    const random = this.#random.fork('namesake');
    if (this.#counters.length === 0 || !random.chance(0.3)) return;
    const ask = (operation: OperationOf<OperationType>, then?: () => void): void => {
      const doomed = world.running.filter((node) => !survivors.includes(node));
      if (this.#lost.length === 0 && doomed.length > 0) world.request(random.pick(doomed), operation, then);
    };
    const { source: _, ...deployment } = deploymentOf('counter', 1, 5);
    const deploy = (request: string, then?: () => void): void => ask({ ...deployment, request, name: namesake }, then);
    const task = {
      type: 'task',
      agent: namesake,
      task: 'first',
      payload: toBytes('{"serial":1}'),
      ttlMs: 3_000,
    } as const;
    this.#agents.add(namesake);
    deploy('first-namesake');
    world.timeline.after(this.#settings.faultsMs - random.between(100, 350), () => {
      const { leader } = this.#cluster.losses.ledger;
      if (leader !== undefined) for (const node of survivors) if (node !== leader) world.cut(leader, node);
      ask({ type: 'delete', agent: namesake }, () => deploy('second-namesake', () => ask(task)));
    });
  }

  #applied(node: NodeId): number {
    return this.#world.reports.get(node)?.findLast(({ index }) => index > 0)?.index ?? 0;
  }

  #strike(when: 'before' | 'after'): void {
    const { faultsMs } = this.#settings;
    const director = new Director(this.#world, this.#cluster.losses, this.#cluster.operators);
    director.begin(drawDisasterStrikes(this.#random.fork(when), faultsMs, when));
    this.#world.runFor(faultsMs);
    director.end();
  }

  /** Returns the id of the new cluster. */
  #recover({ command = [], best, inspected }: Inspection, survivors: readonly NodeId[]): string {
    const world = this.#world;
    const { acceptsOlderState } = this.#settings;
    if (survivors.length > 1 && this.#random.chance(0.3)) {
      recover(world, command, acceptsOlderState, 1 + this.#random.below(survivors.length - 1));
      world.act('fault', 'world', 'the recovery is interrupted');
    }
    const { cluster } = recover(world, command, acceptsOlderState);
    const role = best?.voters.includes(best.node) ? 'voter' : 'learner';
    const known = Math.max(...inspected.map(({ survivor }) => survivor?.epoch ?? 0));
    const lacking = Math.max(0, known - (best?.lastIndex ?? 0) - (best?.skipped ?? 0));
    world.act('phase', 'world', `recovered from the log of the ${role} ${best?.node}, ${lacking} behind its epochs`);
    return cluster;
  }

  #startSurvivors(best: NodeId, survivors: readonly NodeId[], promises: Promises): void {
    const world = this.#world;
    const read = (node: NodeId, key: string): Uint8Array | undefined => world.host(node).disk.read(key);
    const sameLog = new SameLog();
    for (const node of survivors) {
      const writes = world
        .host(node)
        .disk.keys('')
        .map((key) => ({ key, value: read(node, key) }));
      sameLog.durable(node, writes);
    }
    const checkers = [this.#leaders, new ElectedByMajority(read), sameLog, new SameState(), promises];
    for (const each of checkers) world.watch(without(this.#lost, each));
    // The faults of the new cluster must not start them.
    for (const node of this.#lost) world.gone.add(node);
    if (this.#random.chance(0.5)) interruptCatchUp(world, best, this.#settings.faultsMs);
    for (const node of survivors) world.restart(node);
    this.#load.run(world.nowMs + this.#settings.faultsMs, promises);
    this.#strike('after');
    this.#healing.heal(survivors);
    this.#settle({ wanted: [] });
  }

  /** A lost node starts on its old disk after all, and must not become a member. */
  #returnWithOldDisk(): void {
    const world = this.#world;
    const nodes = world.running;
    // A node that was added just before the disaster may know of no cluster, and joins the new one like any other.
    const node = this.#random.pick(this.#lost.filter((lost) => world.host(lost).disk.read(keys.cluster) !== undefined));
    world.gone.delete(node);
    world.restart(node);
    world.runFor(strangerMs);
    const seen = this.#ask({ type: 'nodes' }, nodes).find(({ id }) => id === node);
    if (seen?.membership === 'alive') throw this.#failure(`${node} is a member with the disk of the lost cluster`);
    world.crash(node);
    world.gone.add(node);
  }

  /** Gives the lost nodes empty data directories, `CONCLAVE_EXPECT=0` and a survivor's address. */
  #replaceLost(survivor: NodeId): void {
    const world = this.#world;
    for (const node of this.#lost) {
      const heir = world.addNode(0, addressIndexOf(world.host(node).profile), 0);
      world.host(heir).join.push(...world.host(survivor).profile.addresses);
      world.act('mend', node, `starts with an empty data directory, as ${heir}`);
    }
    world.runFor(pollMs);
  }

  /** An agent whose upgrade is among the lost decisions does not start until it is upgraded again. */
  #repeatLostRollouts(): void {
    let serial = firstSerial;
    this.#world.watch({
      reported: (_node, { index, kind, text }) => {
        if (index > 0 || kind !== 'agentFailed' || !text.includes(noWayBack)) return;
        const source = sourceOf({ serial: ++serial, migrates: false, reverses: false, breaks: undefined });
        this.#world.timeline.after(0, () =>
          this.#send({ type: 'upgrade', agentType: 'counter', source, settleMs: 20 }),
        );
      },
    });
  }

  /** Drains outlast the recovery. The leader is asked: a new node may not have read the log that far. */
  #undoDrains(): void {
    this.#poll(() => {
      const nodes = this.#ask({ type: 'nodes', consistency: 'leader' });
      const draining = nodes.filter(({ drain, membership }) => drain && membership === 'alive').map(({ id }) => id);
      for (const node of draining) this.#send({ type: 'undrain', node });
      return draining.length === 0 ? undefined : `the drain of ${draining.join(', ')} cannot be undone`;
    });
  }

  /** Accepts the best checkpoint of each agent that waits, and deletes those of which nothing is left. */
  #repairAgents(promises: Promises): void {
    const { fates } = promises;
    const needy = (): string[] =>
      [...fates].flatMap(([agent, fate]) => (fate === 'waits' || fate === 'is lost' ? [agent] : []));
    const deleted = new Set(this.#settings.keepsRedeployed ? [] : promises.redeployed);
    this.#poll(() => {
      const views = this.#ask({ type: 'agents', consistency: 'leader' });
      for (const { id: agent, stuck } of views.filter(({ id }) => needy().includes(id))) {
        const [best] = stuck?.survivors ?? [];
        if (best !== undefined) this.#send({ type: 'recoverAgent', agent, epoch: best.epoch, sequence: best.sequence });
        // The surviving replica may not have got its copy yet.
        else if (fates.get(agent) === 'is lost' || (stuck !== undefined && !promises.hasReplica(agent))) {
          deleted.add(agent);
          this.#send({ type: 'delete', agent, force: true });
        }
      }
      const left = needy().filter((agent) => this.#wanted.includes(agent));
      return left.length === 0 ? undefined : `no operator can continue or delete ${left.join(', ')}`;
    });
    for (const agent of deleted) {
      if (!this.#counters.includes(agent)) {
        this.#deleted.add(agent);
        continue;
      }
      const { source: _, ...deployment } = deploymentOf('counter', 1, 3);
      this.#ask({ ...deployment, request: `again-${agent}`, name: agent });
    }
  }

  /** Agents that have to run in the end. The others may lack capacity, or belong to operators who have left. */
  get #wanted(): string[] {
    const tallies = this.#cluster.of(branchesWorkload).load;
    const desks = this.#cluster.of(messagingWorkload)?.load;
    return [...this.#counters, ...(tallies?.agents ?? []), ...(desks?.agents ?? [])].filter(
      (agent) => !this.#deleted.has(agent),
    );
  }

  #judge(promises: Promises, cluster: string): void {
    const { plan, nonVoters } = this.#cluster;
    const votersMax = Math.min(...valuesOf(plan, 'votersMax'));
    const whole = { wanted: this.#wanted, votersMax, nonVoters };
    this.#settle(whole);
    if (this.#settings.losesMinority) {
      this.#goOnWithMajority(promises);
      this.#settle(whole);
    }
    const shown = this.#ask({ type: 'status' }).cluster;
    if (shown !== cluster) throw this.#failure(`the cluster is ${shown}, not ${cluster}`);
    if (!promises.isInAuditTrail) throw this.#failure('no node reported the recovery');
    const isKept = promises.redeployed.includes(namesake) && promises.fates.get(namesake)?.startsWith('continues');
    const counters = isKept ? [...this.#counters, namesake] : this.#counters;
    this.#awaitTasks(promises, counters);
    for (const agent of counters) this.#poll(() => promises.whatIsWrongWith(agent, this.#countsOf(agent)));
    const { keys: listed } = this.#ask({ type: 'kvList', prefix: 'disaster-', consistency: 'linearizable' });
    const lacking = promises.keys.find((owed) => !listed.some(({ key }) => key === owed));
    if (lacking !== undefined)
      throw this.#failure(`the key ${lacking} is gone, although a survivor had applied its write`);
  }

  /** A minority fails for good. The others must run the agents that they can recover, and their leader must stay. */
  #goOnWithMajority(promises: Promises): void {
    const world = this.#world;
    const majority = loseMinority(world, this.#healing, this.#ask({ type: 'status' }));
    this.#settle({ wanted: this.#counters.filter(majority.canRun), nodes: majority.nodes });
    const { node: leader, term = 0 } = this.#leaders.leader ?? {};
    expectMajorityProgress({
      world,
      // All drains are undone, so no member's record can excuse a transfer.
      ledger: { members: new Map(), leader, term },
      leaders: this.#leaders,
      majority,
      clients: [this.#load.demanding(this.#counters, promises)],
      removed: undefined,
      withinMs: this.#withinMs,
      electionFactor: timeoutProfiles.busy.election,
      slowness: slownessOf(this.#cluster.plan),
    });
    this.#healing.heal(world.nodes);
  }

  /** Waits until every counter has acknowledged a new task: one that keeps failing counts as settled. */
  #awaitTasks(promises: Promises, counters: readonly string[]): void {
    const all = { nodes: this.#world.running, canRun: () => true };
    const demands = this.#load.demanding(counters, promises).demands(all);
    this.#poll(() => {
      const [unmet] = demands.filter((demand) => !demand.isMet());
      return unmet && `this did not hold: ${unmet.what}`;
    });
  }

  #settle(settled: Settled): void {
    const world = this.#world;
    const wanted = settled.wanted as readonly string[];
    const excused = (): string[] => [...this.#agents].filter((agent) => !wanted.includes(agent));
    awaitSettled(world, { ...settled, excused, mayFail: true }, this.#withinMs);
  }

  #countsOf(agent: string) {
    return countsIn(this.#ask({ type: 'state', agent, ttlMs: 3_000 }).state);
  }

  #send(operation: OperationOf<OperationType>): void {
    this.#world.request(this.#random.pick(this.#world.running), operation);
  }

  /** Repeats an operation until it succeeds. */
  #ask<T extends OperationType>(operation: OperationOf<T> & { type: T }, nodes = this.#world.running): Results[T] {
    const world = this.#world;
    let result: unknown;
    this.#poll(() => {
      const asked = world.request(this.#random.pick(nodes), operation);
      world.runUntil(() => asked.state !== 'waiting', this.#withinMs, `an answer to ${operation.type}`, checker);
      if (!asked.outcome?.ok) return `${operation.type} fails: ${asked.outcome?.error.message}`;
      result = asked.outcome.result;
      return undefined;
    });
    return result as Results[T];
  }

  /** Waits until nothing is wrong. */
  #poll(whatIsWrong: () => string | undefined): void {
    const endMs = this.#world.nowMs + this.#withinMs;
    for (let wrong = whatIsWrong(); wrong !== undefined; wrong = whatIsWrong()) {
      if (this.#world.nowMs >= endMs) throw this.#failure(wrong);
      this.#world.runFor(pollMs);
    }
  }

  #failure(what: string): Error {
    return this.#world.failure(what, new Violation(checker, what));
  }
}

/** Hides nodes from a checker: a lost node that returns has the history of another cluster. */
const without = (nodes: readonly NodeId[], observer: Observer): Observer => ({
  sent: (node, ...rest) => nodes.includes(node) || observer.sent?.(node, ...rest),
  durable: (node, ...rest) => nodes.includes(node) || observer.durable?.(node, ...rest),
  reported: (node, ...rest) => nodes.includes(node) || observer.reported?.(node, ...rest),
  started: (node, ...rest) => nodes.includes(node) || observer.started?.(node, ...rest),
});
