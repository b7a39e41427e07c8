import { isBranch } from '../../../node/agents/model/branch.ts';
import { restore } from '../../../node/agents/replication/restored.ts';
import type { Inspection } from '../../../node/features/backup/host/recover/advice.ts';
import { RecoverRefused, type Survivor, stateAfter } from '../../../node/features/backup/host/recover/survivor.ts';
import type { EffectOf, Report } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { CounterState } from '../../world/counter.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import { agentOn } from '../../world/oracle/stored-agent.ts';
import type { World } from '../../world/world.ts';
import { countsIn } from '../backup/checkers.ts';
import { inspect, recover } from './command.ts';
import { type CountedTask, firstSerial, type LoadEvents, messageSentBy } from './load.ts';

export const checker = 'eventually-recovered';

type Counts = CounterState['counts'];

/** What the docs promise an agent, by the number of its replicas that survived; later, what the operator made of it. */
export type Fate =
  'continues' | 'continues from an older state' | 'waits' | 'is lost' | 'was redeployed' | 'is deleted';

/** What clients were told by the lost cluster, and how much of its log the survivors knew to be committed. */
export class LostHistory implements Observer, LoadEvents {
  /** `epoch`: the task was acknowledged in this epoch or an earlier one. */
  readonly tasks: (CountedTask & { epoch: number })[] = [];
  readonly keys = new Map<string, number>();
  /** The highest log index that each node has applied. */
  readonly applied = new Map<NodeId, number>();
  /** The log indexes at which agents of each name were created. */
  readonly creations = new Map<string, Set<number>>();
  /** The messages of tasks that ran in several epochs, by serial, with the sender and the last of these epochs. */
  readonly sentAgain = new Map<number, { agent: string; epoch: number }>();
  readonly #sentInEpoch = new Map<number, number>();
  readonly #ledger: Ledger;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
    for (const [agent, { createdAt }] of ledger.agents) this.#created(agent, createdAt);
  }

  #created(agent: string, index: number): void {
    this.creations.set(agent, (this.creations.get(agent) ?? new Set<number>()).add(index));
  }

  reported(node: NodeId, { index, kind, details }: Report): void {
    if (kind === 'agentsCreated') for (const agent of (details.agents ?? []) as string[]) this.#created(agent, index);
    this.applied.set(node, Math.max(index, this.applied.get(node) ?? 0));
  }

  decided(_node: NodeId, run: EffectOf<'runTask'>): void {
    const serial = messageSentBy(run);
    if (serial === undefined) return;
    const before = this.#sentInEpoch.get(serial) ?? run.epoch;
    const epoch = Math.max(before, run.epoch);
    this.#sentInEpoch.set(serial, epoch);
    if (before !== run.epoch) this.sentAgain.set(serial, { agent: run.agent, epoch });
  }

  counted(task: CountedTask): void {
    const { placement, before } = this.#ledger.agents.get(task.agent) ?? {};
    this.tasks.push({ ...task, epoch: (placement ?? before)?.epoch ?? Infinity });
  }

  written(key: string, index: number): void {
    this.keys.set(key, index);
  }
}

/** The stopped survivors of a lost cluster. */
export interface Remains {
  history: LostHistory;
  best: NodeId;
  survivors: readonly NodeId[];
  counters: readonly string[];
  acceptsOlderState: boolean;
  keepsRedeployed?: boolean;
}

/**
 * Holds a recovered cluster to what docs/operate/runbooks.md promises. Reads the disks before the recovery changes them.
 *
 * Checks `eventually-recovered`: after `conclave recover` epochs continue above all of the lost cluster, and no
 * decision that a survivor applied is lost. An agent with a majority of its replicas has every task of the epochs that
 * the survivors knew; with fewer it waits for consent, and then has the chosen replica. An agent is deleted if a
 * survivor has a replica of its successor. A lost node with its old disk is no member. A survivor that is found later
 * is refused only for a longer log.
 */
export class Promises implements Checker, LoadEvents {
  readonly name = checker;
  readonly fates = new Map<string, Fate>();
  readonly keys: string[];
  /** Agents of whose successor, deployed under the same name in lost decisions, a survivor has a replica. */
  readonly redeployed: string[] = [];
  /** The serials that each counter must have. */
  readonly #owed = new Map<string, Set<number>>();
  /** The serials in each survivor's replicas; none if the agent is no counter. */
  readonly #replicas = new Map<NodeId, Map<string, number[]>>();
  readonly #held = new Set<string>();
  /**
   * Lost agents that may continue from an older state all the same, if they are placed on a former replica with a
   * replica.
   */
  readonly #mayReturn = new Set<string>();
  /** Messages that may arrive twice: a survivor may have an unacknowledged step that sent one, and a later host has sent it, too. */
  readonly #mayArriveTwice = new Set<number>();
  /** The highest epoch of each agent's replicas on the survivors. */
  readonly #newest = new Map<string, number>();
  /** No epoch of the lost cluster is higher, whether a survivor knows of it or not. */
  #epoch: number;
  #recoveredAt = Infinity;

  constructor(world: World, { history, best, survivors, counters, acceptsOlderState, keepsRedeployed }: Remains) {
    this.#epoch = Math.max(...history.applied.values());
    const applied = Math.max(...survivors.map((node) => history.applied.get(node) ?? 0));
    this.keys = [...history.keys].flatMap(([key, index]) => (index <= applied ? [key] : []));
    const { agents } = stateAfter(restore(world.host(best).disk.load()).log);
    for (const node of survivors) this.#readReplicas(world, node, counters, (agent) => agents.get(agent)?.created ?? 0);
    for (const { id, active, created } of agents.values()) {
      const newest = this.#newest.get(id) ?? 0;
      const isRedeployed = [...(history.creations.get(id) ?? [])].some((index) => index > created && index <= newest);
      if (isRedeployed) this.redeployed.push(id);
      if (isRedeployed && !keepsRedeployed) {
        this.fates.set(id, 'was redeployed');
        continue;
      }
      const left = active?.holders.filter((replica) => survivors.includes(replica)) ?? [];
      if (left.some((node) => this.#replicas.get(node)?.has(id))) this.#held.add(id);
      const fate = fateOf(left.length, active?.holders.length ?? 0, acceptsOlderState, this.#held.has(id));
      this.fates.set(id, fate);
      if (fate === 'is lost' && acceptsOlderState && left.length > 0 && newest > 0) this.#mayReturn.add(id);
      if (isRedeployed) {
        // A recovery asks only a part of the replicas, so it may miss what some of them lack.
        const [first = [], ...others] = left.map((node) => this.#replicas.get(node)?.get(id) ?? []);
        const everywhere = first.filter((serial) => others.every((serials) => serials.includes(serial)));
        if (fate.startsWith('continues')) this.#owe(id, everywhere);
        continue;
      }
      // Tasks of later epochs may be on nodes of which only the lost decisions knew.
      const known = history.tasks.filter(
        ({ agent, epoch }) => agent === id && epoch <= Math.min(applied, active?.epoch ?? 0),
      );
      const isLeft = (serial: number): boolean =>
        left.some((node) => this.#replicas.get(node)?.get(id)?.includes(serial));
      const serials = known.map(({ serial }) => serial);
      if (fate === 'continues') this.#owe(id, serials);
      if (fate === 'continues from an older state') this.#owe(id, serials.filter(isLeft));
    }
    for (const [serial, { agent, epoch }] of history.sentAgain) {
      const fate = this.fates.get(agent);
      const isWhole = fate === 'continues' && epoch <= (agents.get(agent)?.active?.epoch ?? 0);
      const neverRuns = fate === 'was redeployed' || (fate === 'is lost' && !this.#mayReturn.has(agent));
      if (!isWhole && !neverRuns) this.#mayArriveTwice.add(serial);
    }
  }

  #readReplicas(world: World, node: NodeId, counters: readonly string[], createdOf: (agent: string) => number): void {
    const replicas = new Map<string, number[]>();
    this.#replicas.set(node, replicas);
    const { disk } = world.host(node);
    for (const agent of disk.replicas.agents()) {
      const { epoch = 0, sealedEpoch = 0 } = disk.replicas.get(agent) ?? {};
      if (!isBranch(agent)) this.#epoch = Math.max(this.#epoch, epoch, sealedEpoch);
      const state = epoch < createdOf(agent) ? undefined : agentOn(disk, agent)?.state;
      if (state === undefined) continue;
      this.#newest.set(agent, Math.max(epoch, this.#newest.get(agent) ?? 0));
      replicas.set(agent, []);
      if (!counters.includes(agent)) continue;
      replicas.set(agent, Object.keys(countsIn(state)).map(Number));
    }
  }

  #owe(agent: string, serials: readonly number[]): void {
    const owed = this.#owed.get(agent) ?? new Set();
    for (const serial of serials) owed.add(serial);
    this.#owed.set(agent, owed);
  }

  /** Whether a surviving replica has a state of the agent. It may not have got its copy before the disaster. */
  hasReplica(agent: string): boolean {
    return this.#held.has(agent);
  }

  get isInAuditTrail(): boolean {
    return this.#recoveredAt < Infinity;
  }

  reported(node: NodeId, { index, kind, details }: Report): void {
    if (kind === 'clusterRecovered') {
      this.#recoveredAt = index;
      if (index > this.#epoch) return;
      throw new Violation(
        checker,
        `the new cluster begins at index ${index}, and the lost one had reached ${this.#epoch}`,
      );
    }
    const agent = String(details.agent);
    const fate = this.fates.get(agent);
    // The recovery deletes an agent before it reports itself, and above every index of the lost cluster.
    if (index <= (fate === 'was redeployed' ? this.#epoch : this.#recoveredAt)) return;
    if (kind === 'agentPlaced' && fate === 'was redeployed')
      throw new Violation(checker, `${node} reports ${agent} as placed, though a survivor has its successor's state`);
    if (kind === 'agentActive' && (fate === 'waits' || fate === 'is lost') && !this.#mayReturn.has(agent))
      throw new Violation(checker, `${node} reports ${agent} as active, which ${fate}: most of its holders are gone`);
    // The operator deletes a lost agent even if it has returned, and its new tasks go with it.
    if (kind === 'agentDeleted' && fate === 'is lost' && this.#mayReturn.has(agent)) this.#owed.delete(agent);
    if (kind === 'agentDeleted') this.fates.set(agent, 'is deleted');
    // A survivor that has no replica any more may still store a replica, which the operator is offered as well.
    if (kind !== 'agentRecovered' || (fate !== 'waits' && fate !== 'is lost')) return;
    this.fates.set(agent, 'continues from an older state');
    this.#owe(agent, this.#replicas.get(String(details.from))?.get(agent) ?? []);
  }

  counted({ agent, serial, send }: CountedTask): void {
    this.#owe(agent, [serial]);
    // A message to an agent that waits for an operator, or that the operator deletes, may be given up.
    if (send !== undefined && this.fates.get(send.to)?.startsWith('continues')) this.#owe(send.to, [send.serial]);
  }

  written(key: string): void {
    this.keys.push(key);
  }

  whatIsWrongWith(agent: string, counts: Counts): string | undefined {
    const lacking = [...(this.#owed.get(agent) ?? [])].filter((serial) => counts[serial] === undefined);
    if (lacking.length > 0)
      return `${agent}, which ${this.fates.get(agent)}, lacks ${lacking.length} acknowledged serials, such as ${lacking[0]}`;
    const twice = Object.keys(counts)
      .map(Number)
      .find((serial) => serial > firstSerial && (counts[serial] ?? 0) > (this.#mayArriveTwice.has(serial) ? 2 : 1));
    return twice === undefined ? undefined : `${agent} counted serial ${twice} ${counts[twice]} times`;
  }
}

function fateOf(left: number, holders: number, acceptsOlderState: boolean, hasReplica: boolean): Fate {
  if (holders === 0 || left > holders / 2) return 'continues';
  if (left === 0) return 'is lost';
  if (!acceptsOlderState) return 'waits';
  return hasReplica ? 'continues from an older state' : 'is lost';
}

/** A survivor that the operator finds only when the others are recovered. */
export class LateSurvivor {
  readonly node: NodeId;
  /** What the operator sees without this survivor. */
  readonly inspection: Inspection;
  readonly #world: World;
  readonly #random: Random;
  readonly #late: Survivor;
  /** The survivor from which the others are recovered. */
  readonly #first: Survivor;
  readonly #remains: Remains;
  readonly #ifAdded: Promises;
  readonly #ifLeftOut: Promises;

  private constructor(world: World, random: Random, late: Survivor, inspection: Inspection, all: Remains) {
    this.node = late.node;
    this.inspection = inspection;
    this.#world = world;
    this.#random = random;
    this.#late = late;
    this.#first = inspection.best as Survivor;
    this.#remains = { ...all, best: this.#first.node };
    // Both read the disks, which the recovery changes.
    this.#ifAdded = new Promises(world, this.#remains);
    const early = all.survivors.filter((node) => node !== late.node);
    this.#ifLeftOut = new Promises(world, { ...this.#remains, survivors: early });
  }

  /**
   * Holds a survivor back. Returns undefined if the others cannot be recovered alone, or if there are redeployed agents,
   * which only the first command can delete.
   */
  static choose(world: World, random: Random, which: 'best' | 'any', all: Remains): LateSurvivor | undefined {
    const node = which === 'best' ? all.best : random.pick(all.survivors);
    const early = all.survivors.filter((other) => other !== node);
    const late = inspect(world, [node]).best;
    const inspection = inspect(world, early);
    if (late === undefined || inspection.command === undefined) return undefined;
    const held = new LateSurvivor(world, random, late, inspection, all);
    return held.#ifAdded.redeployed.length === 0 ? held : undefined;
  }

  /** Inspects all survivors in a random order, and runs the advised command. Returns what the new cluster then owes. */
  add(): { isAdded: boolean; promises: Promises } {
    const { survivors, history } = this.#remains;
    const first = this.#first;
    const { best, command, advice } = inspect(this.#world, this.#random.shuffle(survivors));
    if (command === undefined || best?.node !== first.node)
      throw this.#failure(`${this.node} is found after the recovery from ${first.node}, and the advice is: ${advice}`);
    try {
      recover(this.#world, command, false);
    } catch (error) {
      if (!(error instanceof RecoverRefused)) throw error;
      const { lastTerm, lastIndex } = this.#late;
      const isAhead = lastTerm === first.lastTerm ? lastIndex > first.lastIndex : lastTerm > first.lastTerm;
      if (!isAhead) throw this.#failure(`${this.node} has no longer log, and is refused: ${error.message}`);
      this.#world.act('phase', 'world', `the late survivor is refused, and ${this.node} is left out`);
      return { isAdded: false, promises: this.#ifLeftOut };
    }
    const applied = history.applied.get(this.node) ?? 0;
    const end = first.lastIndex + first.skipped;
    if (applied > end)
      throw this.#failure(
        `${this.node} had applied index ${applied}, and gets a log that ended at ${end} without a refusal`,
      );
    this.#world.act('phase', 'world', `the late survivor is added: ${this.node}`);
    return { isAdded: true, promises: this.#ifAdded };
  }

  #failure(what: string): Error {
    return this.#world.failure(what, new Violation(checker, what));
  }
}
