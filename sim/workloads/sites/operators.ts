import type { CodeSpec } from '../../../node/agents/model/agent-spec.ts';
import type { Order } from '../../../node/features/sites/model.ts';
import { type Allowance, allowanceDefault, runtimes } from '../../../node/features/sites/model.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Plan } from '../../faults/plan.ts';
import { deploymentOf, RetryingClient, retried } from '../../world/clients.ts';
import { sourceOf } from '../../world/counter.ts';
import { constraintsOf } from '../../world/needs.ts';
import { builtinType, ownAgent } from './checkers/sites-checker.ts';
import { Parting } from './parting.ts';
import type { RemoteSites } from './settings.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

/** The types that home orders at its sites, one of each runtime, with their code. All of them count. */
export const crews = {
  crew: { source: 'simulated' },
  'process-crew': { source: 'simulated', interpreter: 'node' },
  'container-crew': { container: { image: 'crew:1', memoryMb: 64, cpus: 0.25, pids: 16 } },
  'remote-crew': { remote: true },
} as const satisfies Record<string, CodeSpec>;

/** What a node needs to host all crews that an owner may allow. */
export const crewNode = {
  capabilities: ['interpreter:node', 'container:crew:1'],
  traits: { labels: [], taints: [], dedicated: [], capacity: { cpu: 4_000 } },
};

/** What the owners allow at the beginning and at the end of a run. */
export const generous: Allowance = { ...allowanceDefault, code: true, agentsMax: 8, movesIn: true, movesOut: true };

/** The agents that move between home and the sites. */
export const roamers = ['roamer-1', 'roamer-2'];
/** The agent that home deploys to a site for the whole run. */
export const envoyAt = (site: string): string => `${site}-envoy-1`;

/** Requests of one kind that may wait for an answer at a time. */
const openMax = 3;
/** How home refuses an order for a site that was removed, and for one that has left. */
const afterParting: ReadonlySet<string> = new Set(['remoteSiteUnknown', 'commandInvalid']);

/**
 * The operators of home, who send directives and move agents, and the owners of the sites, who change what they allow.
 * All repeat a request until its outcome is known.
 */
export class SitesOperators {
  readonly parting: Parting;
  readonly #all: SitesWorld;
  readonly #settings: RemoteSites;
  readonly #workload: Plan['workload'];
  readonly #spec: { strategy: string; capabilities: string[]; holders: number };
  readonly #random: Random;
  /** The requests whose outcome is not known yet. */
  readonly #open: Operation[] = [];
  #requestCount = 0;
  #isStopped = false;

  /** The agents get the strategy, the replicas and the isolation of `workload`. */
  constructor(all: SitesWorld, settings: RemoteSites, workload: Plan['workload']) {
    const { strategy = 'least_loaded', holders = 3 } = workload;
    this.#spec = { strategy, capabilities: [], holders };
    this.#workload = workload;
    this.#all = all;
    this.#settings = settings;
    this.#random = all.home.world.random.fork('operators of sites');
    this.parting = new Parting(all, (...request) => this.ask(...request));
  }

  /** Whether every request has its outcome. `full`: a site for which home takes no further order. */
  isIdle(full?: string): boolean {
    return this.#open.every((operation) => operation.type === 'siteOrder' && operation.site === full);
  }

  /** Whether every order and every move has its outcome. The owner of a lost site would wait forever. */
  get isIdleAtHome(): boolean {
    return this.#open.every(({ type }) => type === 'homeAllow');
  }

  get tight(): RemoteSites['tight'] {
    return this.#settings.tight;
  }

  /** Deploys the agents that get tasks. */
  deploy(): void {
    const { hasBuiltinType, movesBuiltinType, roamerNeeds: needs } = this.#settings;
    const { isolation } = this.#workload;
    this.ask(this.#all.home, {
      ...deploymentOf('roamer', roamers.length, this.#spec.holders),
      ...this.#spec,
      ...(isolation && { isolation }),
      ...(needs && { capabilities: [...needs.capabilities], constraints: constraintsOf(needs) }),
      ...(hasBuiltinType && movesBuiltinType && { agentType: builtinType, builtin: true }),
    });
    for (const { cluster } of this.#all.sites) this.order(cluster.name, this.envoyOrder(`${cluster.name}-envoy`));
  }

  /** May be called again after `stop`. */
  begin(): void {
    this.#isStopped = false;
    const { intentEveryMs, allowanceEveryMs, moveEveryMs, upgradeEveryMs } = this.#settings;
    this.#repeat('intents', intentEveryMs, (random, done) => {
      const { name } = random.pick(this.#all.sites).cluster;
      this.order(name, this.#drawOrder(random, name), done);
    });
    this.#repeat('owners', allowanceEveryMs, (random, done) => {
      this.ask(random.pick(this.#all.sites).cluster, { type: 'homeAllow', allow: drawAllowance(random) }, done);
    });
    this.#repeat('moves', moveEveryMs, (random, done) => this.ask(this.#all.home, this.#drawMove(random), done));
    if (this.#settings.hasBuiltinType)
      this.#repeat('built-in type', intentEveryMs, (random, done) => this.#tryBuiltin(random, done));
    if (this.#settings.variesRuntimes)
      this.#repeat('runtimes', Math.min(intentEveryMs, 500), (random, done) => this.#tryRuntime(random, done));
    if (upgradeEveryMs !== undefined)
      this.#repeat('upgrades', upgradeEveryMs, (random, done) => this.#upgradeRoamers(random, done));
  }

  /**
   * Upgrades the roamers' type at home and at most sites, so that the clusters number its versions differently. No version
   * migrates, since a counter names the format of its state by that number.
   */
  #upgradeRoamers(random: Random, done: () => void): void {
    const source = sourceOf({ serial: random.below(3), migrates: false, reverses: false, breaks: undefined });
    const upgrade = { agentType: 'roamer', source, settleMs: 200 };
    for (const { cluster } of this.#all.sites)
      if (random.chance(0.7)) this.order(cluster.name, { kind: 'upgrade', ...upgrade });
    this.ask(this.#all.home, { type: 'upgrade', ...upgrade, request: `upgrade-${++this.#requestCount}` }, done);
  }

  /** An owner allows other runtimes or resources, or home orders a crew of any runtime that may reserve some. */
  #tryRuntime(random: Random, done: () => void): void {
    const { cluster } = random.pick(this.#all.sites);
    const amounts = (cpu: number[], memory: number[]) => ({
      ...(random.chance(0.8) && { cpu: random.pick(cpu) }),
      ...(random.chance(0.8) && { memory: random.pick(memory) }),
    });
    if (random.chance(0.35)) {
      const resources = amounts([250, 500, 2_000], [64, 128, 512]);
      const allow = { runtimes: runtimes.filter(() => random.chance(0.75)), resources };
      return this.ask(cluster, { type: 'homeAllow', allow }, done);
    }
    const [agentType, code] = random.pick(Object.entries(crews));
    // No registrant registers at a site, so the remote crew has a group that nobody scales.
    const [name, replicas] = 'remote' in code ? ['idle', 0] : [random.pick(['red', 'blue']), random.below(4)];
    const needs = random.chance(0.6) && { constraints: { resources: amounts([100, 500], [32, 100]) } };
    const group = { group: `${cluster.name}-${name}`, agentType, replicas };
    this.order(cluster.name, { kind: 'deploy', ...this.#spec, ...group, ...code, ...needs }, done);
  }

  /** An owner offers the built-in type or ends that, or home orders it, at times with its own code to fall back on. */
  #tryBuiltin(random: Random, done: () => void): void {
    const { cluster } = random.pick(this.#all.sites);
    if (random.chance(0.4))
      return this.ask(cluster, { type: 'homeAllow', allow: { types: random.pick([[], [], [builtinType]]) } }, done);
    const group = { group: `${cluster.name}-stock`, agentType: builtinType, replicas: random.below(2) };
    const fallback = random.chance(0.4) && { source: 'simulated', isFallback: true as const };
    this.order(cluster.name, { kind: 'deploy', ...this.#spec, ...group, ...fallback }, done);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** The owners allow again what they allowed at first, so that every task can be answered. */
  relent(): void {
    for (const { cluster } of this.#all.sites) this.ask(cluster, { type: 'homeAllow', allow: generous });
  }

  /** The sites that have not parted. */
  get sites(): Cluster[] {
    return this.#all.sites.flatMap(({ cluster }) => (cluster === this.parting.site ? [] : cluster));
  }

  /** The order of a group with one envoy. */
  envoyOrder(group: string): Order {
    return { kind: 'deploy', ...this.#spec, group, agentType: 'envoy', source: 'simulated', replicas: 1 };
  }

  /**
   * Orders an agent at every site, and capacity for it and the roamers. Returns the names of these agents. They are of the
   * built-in type, if the nodes have one.
   */
  deployLate(): string[] {
    return this.sites.map(({ name }) => {
      const group = `${name}-late`;
      const type = this.#settings.hasBuiltinType
        ? { agentType: builtinType }
        : { agentType: 'envoy', source: 'simulated' };
      const deploy: Order = { kind: 'deploy', ...this.#spec, ...type, group, replicas: 1 };
      const remove = (crew: string, then: () => void): void =>
        this.order(name, { kind: 'delete', name: `${name}-${crew}`, force: true }, then);
      remove('red', () => remove('blue', () => this.order(name, deploy)));
      return `${group}-1`;
    });
  }

  /**
   * Draws where a roamer goes: from home to one of these sites, or from a site to home. Undefined if it is no longer
   * home's, or there is no site.
   */
  targetOf(agent: string, sites: readonly Cluster[]): Cluster | undefined {
    const { home } = this.#all;
    if (sites.length === 0 || this.parting.site?.ledger.agents.has(agent)) return undefined;
    return home.ledger.agents.has(agent) ? this.#random.pick(sites) : home;
  }

  move(agent: string, target: Cluster): void {
    const { home } = this.#all;
    this.ask(home, { type: 'siteMove', agent, ...(target !== home && { site: target.name }) });
  }

  /** Does what `conclave site address` does. The site finds home again only if its log keeps the addresses. */
  setAddresses(site: Cluster, addresses: string[]): void {
    this.ask(site, { type: 'homeAddresses', addresses });
  }

  #repeat(name: string, everyMs: number, act: (random: Random, done: () => void) => void): void {
    const random = this.#random.fork(name);
    let open = 0;
    const next = (): void =>
      this.#all.home.world.timeline.after(random.between(0, 2 * everyMs), () => {
        if (this.#isStopped) return;
        next();
        if (open >= openMax) return;
        open += 1;
        act(random, () => (open -= 1));
      });
    next();
  }

  /** Few names, so that the effect of an order depends on those before it. Many orders are refused. */
  #drawOrder(random: Random, site: string): Order {
    const group = `${site}-${random.pick(['red', 'blue'])}`;
    const replicas = random.pick([0, 1, 1, 2, 3, 9]);
    const source = sourceOf({ serial: random.below(3), migrates: false, reverses: false, breaks: undefined });
    const deploy: Order = { kind: 'deploy', ...this.#spec, group, agentType: 'crew', source, replicas };
    const scale: Order = { kind: 'scale', group, replicas };
    const upgrade: Order = { kind: 'upgrade', agentType: 'crew', source, settleMs: 200 };
    const remove: Order = { kind: 'delete', name: random.chance(0.8) ? group : ownAgent };
    return random.pick([deploy, deploy, deploy, scale, scale, remove, remove, upgrade]);
  }

  #drawMove(random: Random): Operation {
    const agent = random.pick(roamers);
    if (random.chance(0.15)) return { type: 'cancelMigration', agent, unseal: false };
    // Mostly the way that is open: from home to a site, or back.
    const isOutward = this.#all.home.ledger.agents.has(agent) === random.chance(0.9);
    const site = isOutward ? random.pick(this.#all.sites).cluster.name : undefined;
    return { type: 'siteMove', agent, ...(site && { site }), wait: random.chance(0.3) };
  }

  /** Home must accept the order. Its outcome at the site is not awaited. */
  order(site: string, order: Order, done = (): void => {}): void {
    const request = `order-${++this.#requestCount}`;
    this.ask(this.#all.home, { type: 'siteOrder', site, order, request }, (outcome) => {
      if (!outcome.ok && !(site === this.parting.site?.name && afterParting.has(outcome.error.code)))
        throw new Violation('workload', `home did not accept ${request}: ${outcome.error.message}`);
      done();
    });
  }

  /** Repeats a request until its outcome is known. */
  ask(cluster: Cluster, operation: Operation, done: (outcome: Outcome) => void = () => {}): void {
    this.#open.push(operation);
    const entryNodes = () => this.#all.nodesOf(cluster);
    const client = new RetryingClient({ world: cluster.world, random: this.#random, askedAgain: retried, entryNodes });
    client.ask(operation, (outcome) => {
      this.#open.splice(this.#open.indexOf(operation), 1);
      done(outcome);
    });
  }
}

function drawAllowance(random: Random): Partial<Allowance> {
  if (random.chance(0.5)) return generous;
  const field = random.pick(['code', 'tasks', 'stateReads', 'movesIn', 'movesOut', 'agentsMax'] as const);
  return field === 'agentsMax' ? { agentsMax: random.below(5) } : { [field]: false };
}
