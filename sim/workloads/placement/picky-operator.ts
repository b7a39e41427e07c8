import type { AgentSpec } from '../../../node/agents/model/agent-spec.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { type AskOnce, askingOnce } from '../../world/clients.ts';
import {
  type Demand,
  demandOf,
  type Majority,
  type MajorityWithStates,
  noneWaits,
  requestsTo,
} from '../../world/demand.ts';
import { constraintsOf } from '../../world/needs.ts';
import type { Eligibility } from '../../world/oracle/eligibility.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { type PickySet, type PickySettings, type Rivals, setOf } from './picky-sets.ts';
import { Placed } from './placed.ts';
import { VaryingGroup } from './varying-group.ts';

const name = 'eventually-placed';
const conditionName = 'anytime-group-condition';
const lookMs = 100;
const askAgainMs = 2_000;
const moveEnds = ['agentPlaced', 'agentDeleted', 'migrationFailed', 'migrationCancelled'];
/** Pause between the first declarations, so that an agent finds the agents to which it has an affinity, ms. */
const firstGapMs = 150;
/** A size that no group ever has. */
const staleReplicas = 9;

/**
 * An operator whose agents have constraints. During the faults it moves them to any node, scales its groups and makes
 * their requirements stricter. The invariants judge each placement; in the end, every agent that fits somewhere must run.
 *
 * Checks `anytime-group-condition`: a command that would shrink a group is refused exactly if it expects another number
 * of agents.
 *
 * Checks `eventually-placed`: an agent with constraints runs if a node has capacity or agents to preempt, and a gang if
 * all of it fits; of two gangs that wait for the same capacity, the one of higher priority gets it; agents follow their
 * group's new requirements, and run again by their earlier ones if no node meets these; new agents keep their skew
 * between sites and get a node that they prefer.
 */
export class PickyOperator implements Participant {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #settings: PickySettings;
  readonly #placed: Placed;
  readonly #random: Random;
  readonly #ask: AskOnce;
  /** Number of refused deployments of each type: the log repeats a refusal for the same request id. */
  readonly #refusals = new Map<string, number>();
  /** The reports of degraded nodes that were not taken back, by reporter and node. */
  readonly #degraded = new Set<string>();
  /** The agents with constraints whose move has begun and not ended, up to the log index `#index`. */
  readonly #moving = new Set<string>();
  #index = 0;
  #isLost: (agent: string) => boolean = () => false;

  constructor(world: World, ledger: Ledger, eligibility: Eligibility, settings: PickySettings) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#random = world.random.fork('picky operator');
    this.#ask = askingOnce(world, this.#random, name);
    this.#placed = new Placed(
      ledger,
      eligibility,
      (agent, node) => (world.host(node).runner?.instances() ?? []).some((instance) => instance.agent === agent),
      (node) => this.#degraded.has(`${ledger.leader} ${node}`),
    );
    world.watch({
      reported: (node, { index, kind, details }) => {
        if (kind === 'nodeDegraded') this.#degraded.add(`${node} ${details['node']}`);
        if (kind === 'nodeWell') this.#degraded.delete(`${node} ${details['node']}`);
        if (index <= this.#index) return;
        this.#index = index;
        const agent = String(details['agent']);
        if (kind === 'migrationBegun' && setOf(settings, agent) !== undefined) this.#moving.add(agent);
        else if (moveEnds.includes(kind)) this.#moving.delete(agent);
      },
    });
  }

  get agents(): string[] {
    return [...this.#ledger.agents.keys()].filter((agent) => setOf(this.#settings, agent) !== undefined);
  }

  begin(untilMs: number): void {
    for (const [at, set] of this.#settings.sets.entries())
      this.#world.timeline.after(at * firstGapMs, () => this.#declare(set));
    this.#next(untilMs);
    const { varying, endsUnmet } = this.#settings;
    const group = varying && new VaryingGroup(this.#world, this.#ledger, varying);
    if (endsUnmet) group?.beginUnmet(untilMs);
    else group?.begin(untilMs);
  }

  /** The agents that the log has placed on a node of the majority must answer. */
  demands(majority: Majority): Demand[] {
    const { task } = requestsTo(this.#world, this.#random, majority);
    const isOwed = (agent: string): boolean => {
      const { placement } = this.#ledger.agents.get(agent) ?? {};
      return !this.#ledger.waits(agent) && majority.nodes.includes(placement?.host ?? '') && majority.canRun(agent);
    };
    return this.agents.map((agent) => demandOf(`${agent} answers`, task(agent), () => isOwed(agent)));
  }

  /** The agents that fit on a node of the majority must run. */
  lastDemands(majority: MajorityWithStates): Demand[] {
    return this.#settings.sets.map((set) =>
      noneWaits(() => {
        const wrong = this.#placed.whatWaitsIn(set, majority);
        return wrong && `the agents of ${set.type} run (${wrong})`;
      }),
    );
  }

  #next(untilMs: number): void {
    const { sets, everyMs } = this.#settings;
    const random = this.#random;
    this.#world.timeline.after(random.between(0, 2 * everyMs), () => {
      if (this.#world.nowMs >= untilMs) return;
      const set = random.pick(sets);
      const agents = this.#placed.agentsOf(set);
      if (agents.length === 0) this.#declare(set);
      else if (set.isGroup && random.chance(0.6)) this.#changeGroup(set);
      else
        this.#ask({ type: 'migrate', agent: random.pick(agents), target: random.pick(this.#world.nodes), wait: false });
      this.#next(untilMs);
    });
  }

  #declare(set: PickySet, isStricter = false): void {
    const { type, count } = set;
    const spec = { ...specOf(set, isStricter), source: 'simulated' };
    if (set.isGroup) return this.#ask({ type: 'setGroup', ...spec, group: type, replicas: count });
    const refusals = this.#refusals.get(type) ?? 0;
    this.#ask({ type: 'deploy', ...spec, count, name: type, request: `${type}-${refusals}` }, (outcome) => {
      const isRefused = !outcome.ok && outcome.error.code === 'agentUnplaceable';
      if (isRefused && refusals === (this.#refusals.get(type) ?? 0)) this.#refusals.set(type, refusals + 1);
    });
  }

  #changeGroup(set: PickySet): void {
    const random = this.#random;
    const group = set.type;
    if (random.chance(0.3)) return this.#declare(set, true);
    const ifReplicas = random.chance(0.3) ? staleReplicas : (this.#ledger.groups.get(group) ?? set.count);
    const isStale = ifReplicas === staleReplicas;
    const replicas = isStale ? 0 : 1 + random.below(set.count + 1);
    const commands: Operation[] = [
      { type: 'scaleGroup', group, replicas, ifReplicas },
      { type: 'setGroup', ...specOf(set, false), group, replicas, ifReplicas },
      ...(isStale ? [{ type: 'deleteGroup', group, ifReplicas } as const] : []),
    ];
    const command = random.pick(commands);
    this.#ask(command, (outcome) => {
      const what = `${command.type} for ${replicas} agents of ${group}, if it has ${ifReplicas},`;
      // The group always has agents, so a stale command would delete some that its client did not know of.
      if (outcome.ok && isStale) throw new Violation(conditionName, `${what} is accepted`);
      if (outcome.ok || outcome.error.code !== 'groupChanged') return;
      const had = Number(outcome.error.details['replicas']);
      if (had === ifReplicas || had <= replicas) throw new Violation(conditionName, `${what} is refused at ${had}`);
    });
  }

  finish(_withinMs: number, isLost: (agent: string) => boolean): void {
    this.#isLost = isLost;
    if (this.#settings.cutOffMs !== undefined) this.#cutOffReplica(this.#settings.cutOffMs);
  }

  /**
   * Lets branches compete for the capacity on one node. The faults seldom isolate a replica of several agents for so
   * long.
   */
  #cutOffReplica(forMs: number): void {
    const world = this.#world;
    const autonomous = this.agents.filter((agent) => setOf(this.#settings, agent)?.isAutonomous);
    const guestsOf = (node: string): string[] =>
      autonomous.filter((agent) => {
        const { host, holders = [] } = this.#ledger.agents.get(agent)?.active ?? {};
        return host !== node && holders.includes(node);
      });
    const [node] = this.#random.shuffle(world.running.filter((one) => guestsOf(one).length > 1));
    if (node === undefined) return;
    world.act('phase', 'world', `${node} is cut off with the states of ${guestsOf(node).join(', ')}`);
    const cut = world.partition([[node]]);
    world.runFor(forMs);
    world.mend(cut);
  }

  judge(withinMs: number): void {
    const { sets, probes, varying, endsUnmet, rivals } = this.#settings;
    this.#awaitPlaced(sets, withinMs);
    if (varying && endsUnmet) this.#await([], withinMs, () => this.#placed.whatHasStopped(varying, this.#isLost));
    for (const probe of probes) {
      const wasMoving = this.#moving.size > 0;
      this.#awaitPlaced([probe], withinMs);
      // A leader passes degraded nodes over, which may be all nodes of a site. It counts a moving agent at its target.
      const isClear = this.#degraded.size === 0 && !wasMoving && this.#moving.size === 0;
      const wrong = isClear ? this.#placed.whatIsMisplaced(probe) : undefined;
      if (wrong !== undefined) throw this.#world.failure(wrong, new Violation(name, wrong));
    }
    if (rivals !== undefined) this.#judgeRivals(rivals, withinMs);
  }

  #judgeRivals({ gangs, gate }: Rivals, withinMs: number): void {
    for (const set of [...gangs, gate]) this.#awaitPlaced([set], withinMs);
    this.#awaitPlaced(gangs, withinMs);
    const wrong = this.#placed.whatHasOvertaken(gangs);
    if (wrong !== undefined) throw this.#world.failure(wrong, new Violation(name, wrong));
  }

  /** Declares the sets as they are wanted in the end, and waits until every agent that fits somewhere runs. */
  #awaitPlaced(sets: readonly PickySet[], withinMs: number): void {
    this.#await(sets, withinMs, () =>
      sets.map((set) => this.#placed.whatWaits(set, this.#isLost)).find((text) => text !== undefined),
    );
  }

  /** Keeps declaring the sets until nothing is wrong. */
  #await(sets: readonly PickySet[], withinMs: number, whatIsWrong: () => string | undefined): void {
    const world = this.#world;
    let wrong: string | undefined;
    let askMs = 0;
    for (const endMs = world.nowMs + withinMs; world.nowMs < endMs;) {
      if (world.nowMs >= askMs) {
        askMs = world.nowMs + askAgainMs;
        for (const set of sets) if (set.isGroup || this.#placed.agentsOf(set).length === 0) this.#declare(set, true);
      }
      world.runFor(lookMs);
      wrong = whatIsWrong();
      if (wrong === undefined) return;
    }
    const what = `after ${withinMs} ms in a healthy cluster, ${wrong}`;
    throw world.failure(what, new Violation(name, what));
  }
}

function specOf(set: PickySet, isStricter: boolean): AgentSpec {
  const { type, strategy, holders, needs, later, priority, preempts, together } = set;
  const stricter = isStricter && later !== undefined && { affinities: [...(needs.affinities ?? []), later] };
  return {
    agentType: type,
    strategy,
    holders,
    capabilities: [...needs.capabilities],
    constraints: { ...constraintsOf(needs), ...stricter },
    priority,
    ...(preempts && { preempts }),
    ...(together && { together }),
    ...(set.isAutonomous && { partition: 'autonomous' }),
  };
}
