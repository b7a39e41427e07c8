import type { Allowance } from '../../node/features/sites/model.ts';
import type { Operation, Outcome, Results } from '../../node/kernel/interface/operation.ts';
import type { Program } from '../../sim/engine/program.ts';
import { calmPlan, type Plan } from '../../sim/faults/plan.ts';
import { workloads } from '../../sim/workloads/all.ts';
import { createClusters, type NamedSimulation } from '../../sim/workloads/sites/clusters.ts';
import type { SitesWorld } from '../../sim/workloads/sites/sites-world.ts';
import type { Wan } from '../../sim/workloads/sites/wan.ts';
import type { World } from '../../sim/world/world.ts';

const answerWithinMs = 60_000;

interface SitesOptions {
  /** 1: eu-1. 2, the default: eu-1 and us-1. */
  sites?: 1 | 2;
  /** Nodes of each site; 3 when omitted. */
  nodes?: number;
  /** Nodes of home; as many as a site has when omitted. */
  homeNodes?: number;
  /** What the owners allow beyond the default and code from home. */
  allow?: Partial<Allowance>;
  plan?: Partial<Plan>;
  programs?: Readonly<Record<string, Program>>;
}

/** Home or a site, as a test uses it. Its nodes are h1, h2, … at home, a1, … at eu-1 and b1, … at us-1. */
export class Place {
  readonly simulation: NamedSimulation;
  readonly world: World;

  constructor(simulation: NamedSimulation) {
    this.simulation = simulation;
    this.world = simulation.world;
  }

  get leader(): string {
    const { leader } = this.simulation.ledger;
    if (leader === undefined) throw this.world.failure(`${this.simulation.name} has had no leader yet`);
    return leader;
  }

  /** Sends a request and waits for the answer. The default is the last node that runs. */
  ask(operation: Operation, node = this.world.running.at(-1) as string): Outcome {
    const asked = this.world.request(node, operation);
    this.world.runUntil(() => asked.state !== 'waiting', answerWithinMs, `the answer to ${operation.type}`);
    if (asked.outcome === undefined) throw this.world.failure(`${node} was lost`);
    return asked.outcome;
  }

  /** The same for a request that has to succeed. */
  result<T extends Operation>(operation: T, node?: string): Results[T['type']] {
    const outcome = this.ask(operation, node);
    if (!outcome.ok) throw this.world.failure(`${operation.type} was refused: ${outcome.error.message}`);
    return outcome.result as Results[T['type']];
  }
}

/**
 * Home and its sites as production nodes with the checkers of a single cluster; the test advances them. Each cluster
 * runs an agent of its own, `counter`, without clients. The types `envoy` and `roamer` are counters, too.
 */
export class Sites {
  readonly all: SitesWorld<NamedSimulation>;
  readonly home: Place;
  readonly #allow: SitesOptions['allow'];

  constructor(seed: string, { sites = 2, nodes = 3, homeNodes = nodes, allow, plan, programs }: SitesOptions = {}) {
    const sizes = [homeNodes, ...Array.from({ length: sites }, () => nodes)];
    this.all = createClusters(
      calmPlan(seed, { workload: { agents: 1, clients: 0 }, ...plan }),
      sizes,
      workloads,
      programs,
    );
    this.home = new Place(this.all.home);
    this.#allow = allow;
  }

  /** Founds the clusters, which know nothing of each other yet. Returns this. */
  found(): this {
    for (const cluster of this.all.clusters) cluster.begin();
    return this;
  }

  /** Founds the clusters, lets the sites join, and waits until they are connected. Returns this. */
  begin(): this {
    this.found();
    const names = this.all.sites.map(({ cluster }) => cluster.name);
    for (const name of names) this.all.join(name, { code: true, ...this.#allow });
    const reports = () => this.home.world.reports.get(this.home.leader) ?? [];
    const isConnected = (name: string): boolean =>
      reports().some(({ kind, details }) => kind === 'siteConnected' && details['site'] === name);
    this.runUntil(() => names.every(isConnected), answerWithinMs, 'a link from every site');
    return this;
  }

  site(name = 'eu-1'): Place {
    return new Place(this.all.site(name).cluster);
  }

  wan(name = 'eu-1'): Wan {
    return this.all.site(name).wan;
  }

  runFor(forMs: number): void {
    this.home.world.runFor(forMs);
  }

  /** Returns how long it took, ms. The condition is asked after every step, and must not advance the world. */
  runUntil(condition: () => boolean, withinMs = answerWithinMs, what?: string): number {
    return this.home.world.runUntil(condition, withinMs, what);
  }

  /** Asks again every 200 ms of virtual time until the condition holds; it may send requests. */
  poll(condition: () => boolean, withinMs = answerWithinMs, what = 'the condition'): void {
    const { world } = this.home;
    for (const endMs = world.nowMs + withinMs; !condition(); world.runFor(200))
      if (world.nowMs > endMs) throw world.failure(`${what} did not hold within ${withinMs} ms`);
  }
}
