import type { Report } from '../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Callers } from './callers.ts';
import { type EndedMove, judgeMove } from './checkers/moves.ts';
import { filler, onEntry } from './checkers/sites-checker.ts';
import type { NamedSimulation } from './clusters.ts';
import { roamers, type SitesOperators } from './operators.ts';
import { emptying, filling } from './scarcity.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

export interface CapacityDemandsInit {
  all: SitesWorld<NamedSimulation>;
  operators: SitesOperators;
  callers: Callers;
  /** Waits until all requests, directives and moves have ended, and these agents run or have no capacity. */
  settle(ordered?: readonly string[]): void;
}

/** The move of an agent between two nodes of one cluster. */
interface Migration {
  agent: string;
  nodes: unknown[];
  isOver: boolean;
}

const checker = 'eventually-moved';

/** The demands of a run in which a cluster is tight, or the roamers have constraints. */
export class CapacityDemands {
  readonly #init: CapacityDemandsInit;
  readonly #random: Random;
  /** What home's log has said of the move that is judged. */
  #seen: Pick<EndedMove, 'agent' | 'wasSealed' | 'reason'> = { agent: '', wasSealed: false, reason: undefined };
  /** The migrations within the clusters that were under way at some time during that move. */
  #migrations: Migration[] = [];

  constructor(init: CapacityDemandsInit) {
    this.#init = init;
    const { world } = init.all.home;
    this.#random = world.random.fork('room');
    world.watch(
      onEntry(({ kind, details: { agent, phase, reason } }) => {
        if (agent !== this.#seen.agent) return;
        if (kind === 'siteMoveAdvanced' && phase === 'sealing') this.#seen.wasSealed = true;
        if (kind === 'siteMoveAborted') this.#seen.reason = String(reason);
      }),
    );
    for (const cluster of init.all.clusters) cluster.world.watch(onEntry((report) => this.#followMigrations(report)));
  }

  #followMigrations({ kind, details: { agent, host, target } }: Report): void {
    if (['migrationFailed', 'migrationCancelled', 'agentPlaced', 'agentDeleted'].includes(kind))
      for (const migration of this.#migrations.filter((each) => each.agent === agent)) {
        const [from, to] = migration.nodes;
        // A change of replicas places the agent on its own host again, and its migration goes on.
        migration.isOver ||= kind !== 'agentPlaced' || host !== from || from === to;
      }
    if (kind === 'migrationBegun')
      this.#migrations.push({ agent: String(agent), nodes: [host, target], isOver: false });
  }

  /** Time for which a move waits whose copy finds no capacity at the target, ms. */
  get stuckMs(): number {
    return this.#init.all.home.plan.settings?.migrationTimeoutMs ?? defaultSettings.migrationTimeoutMs;
  }

  /**
   * Moves roamers over the WANs of these sites. They take turns, so that it is known what capacity each of them finds.
   */
  expectMoves(agents: readonly string[], sites: readonly Cluster[]): void {
    for (const agent of agents) {
      const target = this.#init.operators.targetOf(agent, sites);
      if (target !== undefined) this.#expectMove(agent, target);
    }
  }

  /** Moves a roamer while nothing else happens, and judges the end. `meanwhile` runs as the move is requested. */
  #expectMove(agent: string, target: Cluster, meanwhile = (): void => {}): void {
    const { all, operators, callers, settle } = this.#init;
    const isHealthy = (node: string): boolean => all.nodesOf(target).includes(node);
    const places = this.#placesFor(agent, target);
    const hadCapacity = places.length > 0;
    this.#seen = { agent, wasSealed: false, reason: undefined };
    this.#migrations = this.#migrations.filter(({ isOver }) => !isOver);
    callers.poke();
    operators.move(agent, target);
    meanwhile();
    settle();
    const keptCapacity = places.some(isHealthy) && this.#placesFor(agent, target, this.#migrations).some(isHealthy);
    const hasArrived = target.ledger.agents.has(agent);
    const violation = judgeMove({ target: target.name, hadCapacity, keptCapacity, hasArrived, ...this.#seen });
    if (violation !== undefined) throw all.home.world.failure(violation.message, violation);
  }

  /**
   * The living nodes of a cluster that could take a roamer now. An agent of `migrations` has capacity on both of its
   * nodes.
   */
  #placesFor(agent: string, target: Cluster, migrations: readonly Migration[] = []): string[] {
    const { all } = this.#init;
    const { eligibility } = target;
    const type = all.clusters.flatMap(({ ledger }) => ledger.agents.get(agent)?.type ?? [])[0] ?? '';
    const tenant = { ...eligibility.tenant(agent), type };
    const layout = (node: string) => {
      const migrating = migrations.flatMap((each) => (each.nodes.includes(node) ? each.agent : []));
      return [...new Set([...target.ledger.othersOn(node, agent), ...migrating])].map((one) => eligibility.tenant(one));
    };
    return eligibility.openNodes.filter((node) => eligibility.fits(tenant, node, layout));
  }

  /**
   * Deletes the agents that may keep the capacity from an envoy or a roamer. Home cannot do that at a site that has
   * parted.
   */
  freeCapacity(): void {
    const { all, operators } = this.#init;
    for (const cluster of all.clusters) {
      const crews = cluster === operators.parting.site ? [`${cluster.name}-red`, `${cluster.name}-blue`] : [];
      for (const group of [filler, ...crews])
        if (cluster.ledger.groups.has(group)) all.outcomeOf(cluster, { type: 'deleteGroup', group });
    }
  }

  /**
   * Takes the capacity of a healthy cluster away, before a move there or during it. The roamer must go on, and an ordered
   * agent must wait. With capacity again, the ordered agent must run and the move must succeed.
   */
  expectRecovery(): void {
    const { all, operators, settle } = this.#init;
    const random = this.#random;
    const { home } = all;
    const { tight } = home.plan.remoteSites ?? {};
    const site = random.pick(operators.sites);
    const target = tight ? (all.clusters[tight.cluster] as Cluster) : random.pick([home, site]);
    const agent = roamers.find((each) => !operators.parting.site?.ledger.agents.has(each));
    if (agent === undefined || target === operators.parting.site) return;
    for (const { name } of operators.sites)
      for (const group of ['late', 'stock'])
        operators.order(name, { kind: 'delete', name: `${name}-${group}`, force: true });
    settle();
    // The roamer has to be on the other side of the target's WAN.
    if (home.ledger.agents.has(agent) === (target === home)) this.#expectMove(agent, target === home ? site : home);
    if (home.ledger.agents.has(agent) === (target === home)) return;
    home.world.act('phase', 'world', `${target.name} loses its room for ${agent}, and gets it back`);
    const hadCapacity = this.#placesFor(agent, target).length > 0;
    const { take, giveBack } = this.#requestsAt(target, agent, tight?.agentsMax);
    const send = (requests: Operation[]): void => requests.forEach((request) => operators.ask(target, request));
    if (random.chance(0.4)) {
      send(take);
      settle();
      this.#expectMove(agent, target);
    } else this.#expectMove(agent, target, () => this.#duringMove(() => send(take)));
    this.#expectAnswers();
    const ordered = tight && target !== home ? [`${target.name}-queued`] : [];
    for (const group of ordered) operators.order(target.name, operators.envoyOrder(group));
    settle(ordered.map((group) => `${group}-1`));
    send(giveBack);
    settle(ordered.map((group) => `${group}-1`));
    for (const name of ordered) operators.order(target.name, { kind: 'delete', name, force: true });
    settle();
    if (!target.ledger.agents.has(agent)) this.#expectMove(agent, target);
    // A rebalance may follow the return of the capacity, and a migrating agent takes capacity on two nodes.
    if (!target.ledger.agents.has(agent) && this.#migrations.length > 0) this.#expectMove(agent, target);
    if (!hadCapacity || target.ledger.agents.has(agent)) return;
    const what = `${agent} did not move to ${target.name}, which has got its room back: ${this.#seen.reason}`;
    throw home.world.failure(what, new Violation(checker, what));
  }

  /** A tight cluster is filled. In another one, the nodes that could take the roamer are drained. */
  #requestsAt(target: Cluster, agent: string, agentsMax: number | undefined): Record<'take' | 'giveBack', Operation[]> {
    if (agentsMax !== undefined)
      return { take: [filling(agentsMax * target.world.nodes.length)], giveBack: [emptying] };
    const nodes = this.#placesFor(agent, target);
    return {
      take: nodes.map((node) => ({ type: 'drain', node })),
      giveBack: nodes.map((node) => ({ type: 'undrain', node })),
    };
  }

  /** Runs `act` at about the time when the target has agreed, or when the move has been refused. */
  #duringMove(act: () => void): void {
    const { world, settleTimeoutMs } = this.#init.all.home;
    const isAnswered = (): boolean => this.#seen.wasSealed || this.#seen.reason !== undefined;
    world.runUntil(isAnswered, settleTimeoutMs, "the target's answer to a move", checker);
    world.runFor(this.#random.pick([0, 0, 0, 10, 40]));
    act();
  }

  #expectAnswers(): void {
    const { all, callers } = this.#init;
    callers.poke();
    all.home.world.runUntil(() => callers.isIdle, all.home.settleTimeoutMs, 'an answer to every task', checker);
  }
}
