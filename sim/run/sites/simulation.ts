import { AccountInOrder } from '../../checkers/anytime/sites/account-in-order.ts';
import { AsAllowed } from '../../checkers/anytime/sites/as-allowed.ts';
import { IntentOnce } from '../../checkers/anytime/sites/intent-once.ts';
import { OnePlace } from '../../checkers/anytime/sites/one-place.ts';
import { Parted } from '../../checkers/anytime/sites/parted.ts';
import { SealedSource } from '../../checkers/anytime/sites/sealed-source.ts';
import { SitesApart } from '../../checkers/anytime/sites/sites-apart.ts';
import { onEntry, type SitesChecker } from '../../checkers/anytime/sites/sites-checker.ts';
import { awaitAgreed } from '../../checkers/eventually-agreed.ts';
import { Linearizable } from '../../checkers/eventually-linearizable.ts';
import { guarded } from '../../engine/guard.ts';
import { faults } from '../../faults/catalog.ts';
import type { Plan, RemoteSites, SitesStrike } from '../../faults/plan.ts';
import { Callers } from '../../sites/callers.ts';
import { type SitesFaultKind, sitesFaults } from '../../sites/faults.ts';
import { SitesMoments } from '../../sites/moments.ts';
import { generous, roamers, SitesOperators } from '../../sites/operators.ts';
import type { SitesWorld } from '../../sites/sites-world.ts';
import type { World } from '../../world/world.ts';
import { settleWithinMs } from '../simulation.ts';
import { createClusters, type NamedSimulation } from './clusters.ts';

/**
 * One run of home and its sites. First the sites join. Then faults strike the lines and all clusters while intents,
 * tasks and moves go on. Finally everything heals, and the clusters have to come to an agreement.
 */
export class SitesSimulation {
  readonly plan: Plan;
  readonly all: SitesWorld<NamedSimulation>;
  /** Home's world, which has the time and the trace of all. */
  readonly world: World;
  readonly callers: Callers;
  /** Number of entries of home's log, by the kind of their event. */
  readonly events = new Map<string, number>();
  /** Number of strikes of lines and aimed strikes so far. */
  strikeCount = 0;
  onProgress: ((virtualMs: number) => void) | undefined;
  readonly #settings: RemoteSites;
  readonly #operators: SitesOperators;
  readonly #moments: SitesMoments;
  readonly #intents = new IntentOnce();
  readonly #accounts = new AccountInOrder();
  readonly #parted = new Parted();
  readonly #checkers: readonly SitesChecker[];
  readonly #linearizable = new Linearizable(() => this.world.nowMs);
  /** The last event of each move, by its id. */
  readonly #moves = new Map<unknown, { index: number; phase: unknown; site: unknown; text: string }>();
  #areFaultsOver = false;

  constructor(plan: Plan) {
    const { remoteSites: settings } = plan;
    if (settings === undefined) throw new RangeError(`the plan of seed ${plan.seed} has no sites`);
    this.plan = plan;
    this.#settings = settings;
    const all = createClusters({ ...plan, strikes: [] }, [plan.nodes, ...settings.nodes]);
    this.all = all;
    this.world = all.home.world;
    this.#operators = new SitesOperators(all, settings);
    this.callers = new Callers(all, this.#operators.parting, this.#linearizable.clients, all.home.limits);
    this.#moments = new SitesMoments(all);
    const named = (name: string): NamedSimulation => all.clusters.find((each) => each.name === name) ?? all.home;
    this.#checkers = [
      this.#intents,
      this.#accounts,
      this.#parted,
      new OnePlace({ nowMs: () => this.world.nowMs, ledgerOf: (name) => named(name).ledger }),
      new SealedSource({
        activeEpoch: (name, agent) => named(name).ledger.agents.get(agent)?.active?.epoch,
        instances: (name) => named(name).world.instances(),
      }),
      new AsAllowed(generous),
      new SitesApart(all.sites.map(({ cluster }) => cluster.name)),
    ];
    for (const { name, world } of all.clusters) for (const checker of this.#checkers) world.watch(checker.at(name));
    this.world.watch(
      onEntry(({ index, kind, text, details: { move, phase, site } }) => {
        this.events.set(kind, (this.events.get(kind) ?? 0) + 1);
        if (phase !== undefined && index > (this.#moves.get(move)?.index ?? 0))
          this.#moves.set(move, { index, phase, site, text });
      }),
    );
  }

  /** Throws a `WorldFailure` when a guarantee is violated, or on an unexpected exception. */
  run(): void {
    guarded(() => {
      this.#begin();
      this.world.runFor(this.plan.faultsMs, this.onProgress);
      this.#heal();
      this.#judge();
    });
  }

  #begin(): void {
    const { all, world, plan } = this;
    for (const cluster of all.clusters) cluster.begin();
    world.act('phase', 'world', 'the sites join');
    for (const { cluster } of all.sites) all.join(cluster.name, generous);
    this.#operators.deploy();
    this.#reconcile();
    world.act('phase', 'world', 'faults begin');
    this.#operators.begin();
    this.callers.begin(this.#settings.taskEveryMs);
    for (const [at, cluster] of all.clusters.entries()) {
      const own = plan.strikes.filter(({ draw }) => draw % all.clusters.length === at);
      // A single node has no peers to be cut off from.
      cluster.director.begin(own.filter(({ kind }) => cluster.plan.nodes > 1 || faults[kind].group !== 'partition'));
    }
    for (const strike of this.#settings.strikes) this.#later(strike.atMs, () => this.#strike(strike));
  }

  #later(afterMs: number, run: () => void): void {
    this.world.timeline.after(afterMs, () => {
      if (!this.#areFaultsOver) run();
    });
  }

  #strike({ kind, lastsMs, draw }: SitesStrike): void {
    this.strikeCount += 1;
    sitesFaults[kind as SitesFaultKind].strike({
      all: this.all,
      operators: this.#operators,
      random: this.world.random.fork(`strike of sites ${draw}`),
      lastsMs,
      later: (afterMs, run) => this.#later(afterMs, run),
      next: (moment, onMoment) => this.#moments.next(moment, onMoment),
    });
  }

  #heal(): void {
    const { all } = this;
    this.#areFaultsOver = true;
    this.#operators.stop();
    this.callers.stop();
    for (const { director } of all.clusters) director.end();
    for (const { line } of all.sites) line.heal();
    for (const cluster of all.clusters) cluster.healAll();
  }

  #judge(): void {
    const { world, callers, all } = this;
    const awaitIdle = (clients: { isIdle: boolean }, what: string): number =>
      world.runUntil(() => clients.isIdle, settleWithinMs, what, 'eventually-progress');
    awaitIdle(this.#operators, 'an answer to every operator');
    this.#operators.parting.complete(this.#parted, roamers, () => this.#openMoves().length === 0, settleWithinMs);
    // Intents and moves have to end under the allowance that the faults have left, too.
    this.#reconcile();
    this.#operators.relent();
    awaitIdle(callers, 'an answer to every task');
    callers.judge();
    awaitIdle(callers, 'a task and a read of every agent');
    this.#reconcile();
    for (const checker of [...this.#checkers, this.#linearizable]) checker.finish?.();
    // Home comes last, since its verdict ends the story of the run.
    for (const cluster of all.clusters.reverse()) cluster.judge();
  }

  /** The last events of the moves that have not ended. Only a parting may leave the end of a move unknown. */
  #openMoves(): string[] {
    return [...this.#moves.values()].flatMap(({ phase, site, text }) => {
      const isGivenUp = phase === 'unknown' && this.#parted.atHome.has(String(site));
      return phase === 'done' || phase === 'failed' || isGivenUp ? [] : text;
    });
  }

  #reconcile(): void {
    const look = () => ({
      clusters: this.all.clusters.map(({ name, ledger, world }) => ({
        name,
        logged: [...ledger.agents.keys()],
        running: world.instances().map(({ agent }) => agent),
      })),
      wanted: this.callers.agents,
      parted: this.#parted.atHome,
      underWay: [
        ...this.#intents.pending.map((id) => `intent ${id} has no outcome`),
        ...this.#openMoves(),
        ...[this.#accounts.difference ?? []].flat(),
      ],
    });
    awaitAgreed(this.world, look, settleWithinMs);
  }
}
