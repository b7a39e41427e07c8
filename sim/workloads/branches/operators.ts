import { type BranchEntry, isFork, isOpen } from '../../../node/agents/model/branch.ts';
import type { Operation, OperationOf, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../node/kernel/interface/views.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import { readTally } from './tally.ts';

type ForkName = Omit<OperationOf<'fork'>, 'type'>;
/** Whether a disk that stored the branch is lost. */
type MayBeLost = (agent: string, branch: string) => boolean;

interface Fork extends ForkName {
  /** The counts that the operator has read. The deletion is requested only after that. */
  counts: Record<string, number> | undefined;
  isDeleted: boolean;
}

export interface ForkOperatorSettings {
  /** Longest time before each request, ms. */
  thinkMsMax: number;
}

/** Draws the operator; undefined in most runs. */
export const drawForkOperator = (random: Random): ForkOperatorSettings | undefined =>
  random.chance(0.3) ? { thinkMsMax: random.pick([20, 500, 2_000]) } : undefined;

const name = 'eventually-reconciled';
const retryMs = 300;
const keyOf = ({ agent, fork, number }: ForkName): string => `${agent} ${fork} ${number}`;

/** Tries once to delete the forks of an agent whose counts no checker reads, such as an autonomous agent of an extension. */
export function deleteForksUnread(world: World, agent: string): void {
  const node = world.random.fork(`forks of ${agent} at ${world.nowMs}`).pick(world.nodes);
  world.request(node, { type: 'agent', agent, consistency: 'linearizable' }, ({ outcome }) => {
    const listed = outcome?.ok ? ((outcome.result as AgentView).branches ?? []) : [];
    for (const { id, number } of listed.filter(isFork))
      world.request(node, { type: 'forkDelete', agent, fork: id, number });
  });
}

/**
 * An operator who learns of each fork of the tallies from its event, saves its state and deletes it. A fork exists
 * until then, and never again afterwards. The saved states stand in for the forks when the run is judged.
 */
export class ForkOperator {
  readonly #world: World;
  readonly #random: Random;
  readonly #settings: ForkOperatorSettings;
  readonly #mayBeLost: MayBeLost;
  readonly #forks = new Map<string, Fork>();
  /** Whether an agent may have so few branches that others wait at their keepers until forks are deleted. */
  readonly #isCapacityScarce: boolean;
  #isStopped = false;
  /** Whether the operator puts off all requests. */
  isAway = false;

  constructor(
    world: World,
    settings: ForkOperatorSettings,
    agents: readonly string[],
    mayBeLost: MayBeLost,
    branchesMax: number = limits.branchesMax,
  ) {
    this.#isCapacityScarce = branchesMax < limits.branchesMax;
    this.#world = world;
    this.#random = world.random.fork('fork operator');
    this.#settings = settings;
    this.#mayBeLost = mayBeLost;
    world.watch({
      reported: (_node, { kind, details: { agent, branch, number, outcome } }) => {
        if (kind !== 'branchEnded' || outcome !== 'forked' || !agents.includes(String(agent))) return;
        this.#onFork({ agent: String(agent), fork: String(branch), number: Number(number) });
      },
    });
  }

  stop(): void {
    this.#isStopped = !this.#isCapacityScarce;
  }

  /**
   * Where capacity is scarce, deletes an agent's forks and gives up its lost branches, so that the waiting ones can be
   * reconciled. Returns whether none of these is listed any more.
   */
  clear(agent: string, listed: readonly BranchEntry[]): boolean {
    if (!this.#isCapacityScarce) return true;
    const world = this.#world;
    const isGone = (entry: BranchEntry): boolean =>
      isOpen(entry) && entry.keepers.every((node) => world.gone.has(node));
    const left = listed.filter((entry) => isFork(entry) || isGone(entry));
    for (const entry of left) {
      const named = { agent, fork: entry.id, number: entry.number };
      if (isFork(entry) && !this.#mayBeLost(agent, entry.id)) this.#onFork(named);
      else world.request(this.#random.pick(world.nodes), { type: 'forkDelete', ...named });
    }
    return left.length === 0;
  }

  /** The counts of an agent's forks that the operator has saved. */
  saved(agent: string): Record<string, number>[] {
    return [...this.#forks.values()].flatMap(({ agent: owner, counts }) => (owner === agent && counts ? [counts] : []));
  }

  /**
   * Returns the listed forks that are still to be read: a deletion without an answer may yet remove the others. Throws
   * a `Violation` for a listed fork whose deletion was confirmed.
   */
  unsaved(agent: string, listed: readonly BranchEntry[]): BranchEntry[] {
    return listed.filter(({ id, number }) => {
      const fork = this.#forks.get(keyOf({ agent, fork: id, number }));
      if (fork?.isDeleted) throw new Violation(name, `${agent} lists the fork ${id}, which an operator deleted`);
      return fork?.counts === undefined;
    });
  }

  #onFork(named: ForkName): void {
    // Every node reports the event.
    if (this.#forks.has(keyOf(named))) return;
    const fork: Fork = { ...named, counts: undefined, isDeleted: false };
    this.#forks.set(keyOf(named), fork);
    this.#ask({ type: 'fork', ...named }, (read) => {
      // `clear` may have given the fork up.
      if (!read.ok && this.#isCapacityScarce && this.#mayBeLost(fork.agent, fork.fork)) return;
      if (!read.ok) throw new Violation(name, `a fork is gone before its deletion: ${read.error.message}`);
      fork.counts = readTally((read.result as Results['fork']).state).counts;
      this.#world.act('fault', 'world', `an operator has saved the fork ${fork.fork} of ${fork.agent}, and deletes it`);
      // A repeated deletion is refused if an earlier one took effect.
      this.#ask({ type: 'forkDelete', ...named }, () => (fork.isDeleted = true));
    });
  }

  /** Repeats a request until it succeeds, or until a node says that there is no such fork. */
  #ask(operation: OperationOf<'fork' | 'forkDelete'>, done: (outcome: Outcome) => void, afterMs = 0): void {
    const world = this.#world;
    world.timeline.after(afterMs + this.#random.between(0, this.#settings.thinkMsMax), () => {
      // Even a healthy cluster cannot answer for a fork whose disk is lost.
      const mayBeLost = this.#mayBeLost(operation.agent, operation.fork);
      // A disk also counts as lost while its node is being removed, which may be taken back.
      if (this.isAway || (mayBeLost && this.#isCapacityScarce)) return this.#ask(operation, done, retryMs);
      if (this.#isStopped || mayBeLost) return;
      world.request(this.#random.pick(world.nodes), operation, ({ outcome }) => {
        if (outcome !== undefined && (outcome.ok || outcome.error.code === 'forkUnknown')) done(outcome);
        else this.#ask(operation, done, retryMs);
      });
    });
  }
}

export interface TallyRolloutSettings {
  /** Mean time between two requests, ms. */
  everyMs: number;
}

/** Draws the operator; undefined in most runs, since a branch of another version is never merged. */
export const drawTallyRollouts = (random: Random): TallyRolloutSettings | undefined =>
  random.chance(0.2) ? { everyMs: random.pick([1_500, 6_000]) } : undefined;

/** Probability that the operator acts when a branch is found, shortly before its merge. */
const atMergeChance = 0.5;
const atMergeMsMax = 1_000;

/**
 * An operator who rolls out new versions of the tallies' code and takes them back. All versions behave alike, so the
 * guarantees of the tallies stay the same. Only the log shows whether a request took effect.
 */
export class TallyRollouts {
  readonly #world: World;
  readonly #random: Random;
  readonly #settings: TallyRolloutSettings;
  /** The types whose deployment was confirmed. */
  readonly #types: readonly string[];
  #untilMs = 0;
  #versions = 0;

  constructor(world: World, settings: TallyRolloutSettings, types: readonly string[]) {
    this.#world = world;
    this.#random = world.random.fork('tally rollouts');
    this.#settings = settings;
    this.#types = types;
  }

  /** Sends requests until `untilMs`. */
  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    let seenIndex = 0;
    this.#world.watch({
      reported: (_node, { kind, index }) => {
        if (kind !== 'branchFound' || index <= seenIndex) return;
        seenIndex = index;
        if (!this.#random.chance(atMergeChance)) return;
        this.#world.timeline.after(this.#random.between(0, atMergeMsMax), () => this.#act());
      },
    });
    this.#next();
  }

  #next(): void {
    this.#world.timeline.after(this.#random.between(0, 2 * this.#settings.everyMs), () => {
      this.#act();
      if (this.#world.nowMs < this.#untilMs) this.#next();
    });
  }

  #act(): void {
    const random = this.#random;
    if (this.#types.length === 0) return;
    const agentType = random.pick(this.#types);
    const upgrade = { type: 'upgrade', agentType, settleMs: random.pick([20, 300, 2_000]) } as const;
    if (this.#versions > 0 && random.chance(0.4))
      return this.#ask({ ...upgrade, previous: true }, `goes back to the previous version of ${agentType}`);
    this.#ask({ ...upgrade, source: `simulated ${++this.#versions}` }, `rolls out a new version of ${agentType}`);
    if (!random.chance(0.4)) return;
    this.#world.timeline.after(random.between(0, upgrade.settleMs), () =>
      this.#ask({ type: 'cancelUpgrade', agentType }, `takes the rollout of ${agentType} back`),
    );
  }

  #ask(operation: Operation, what: string): void {
    const world = this.#world;
    if (world.nowMs >= this.#untilMs || world.running.length === 0) return;
    world.act('fault', 'world', `an operator ${what}`);
    world.request(this.#random.pick(world.running), operation);
  }
}
