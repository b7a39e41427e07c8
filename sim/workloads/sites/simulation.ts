import { siteLimits } from '../../../node/features/sites/limits.ts';
import { Violation } from '../../engine/checker.ts';
import { faults } from '../../faults/catalog.ts';
import type { Plan } from '../../faults/plan.ts';
import type { ClusterWorkload } from '../../harness/cluster.ts';
import { Run, settleWithinMs } from '../../harness/run.ts';
import { Linearizable } from '../../invariants/linearizability/linearizable.ts';
import { demandOf, requestsTo } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import { type Broken, brokenBy, type Verdict } from '../../world/verdict.ts';
import type { World } from '../../world/world.ts';
import { breakLink } from '../outages/broken-link.ts';
import { abandonUpgrade } from '../upgrade/workload.ts';
import { BrokenWan, watchLeaders, watchLinks } from './broken-wan.ts';
import { Callers } from './callers.ts';
import { CapacityDemands } from './capacity-demands.ts';
import { AsAllowed } from './checkers/allowance.ts';
import { DirectiveOnce, Parted, SitesApart, StatusReportsInOrder } from './checkers/links.ts';
import { awaitAgreed, OnePlace, SealedSource } from './checkers/moves.ts';
import { isFiller, namesake, onEntry, type SitesChecker, sharedCodeOf } from './checkers/sites-checker.ts';
import { createClusters, type NamedSimulation } from './clusters.ts';
import { Excuses, LoggedMoves, type MoveEvent } from './excuses.ts';
import { type SitesFaultKind, SitesMoments, sitesFaults } from './faults.ts';
import { Namesakes } from './namesakes.ts';
import { envoyAt, generous, roamers, SitesOperators } from './operators.ts';
import { isScarce, type RemoteSites, type SitesStrike } from './settings.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';
import { TakeOver } from './take-over.ts';

/** Time for which the leaders must stay once a broken WAN is noticed: longer than a dial and the pause after it, ms. */
const brokenMsMin = 15_000;

/** Time after which a leader avoids a broken link between followers, ms. The time limit of a move may be shorter. */
const brokenLinkKnownMs = 8_000;

/** Time for which a break waits for a move, ms. */
const aimMsMax = 2_000;
/** Time in which home must abort a move once its log has the cut, ms. */
const abortWithinMs = 10_000;

/**
 * One run of home and its sites. First the sites join. Then faults strike the WANs and all clusters while directives,
 * tasks and moves go on. In some runs a bare majority of each cluster must then do all that alone, and one WAN
 * may stay broken meanwhile. Finally everything heals, and the clusters have to come to an agreement.
 * Some runs then lose a cluster, whose place a restored one takes.
 */
export class SitesSimulation extends Run {
  readonly plan: Plan;
  readonly all: SitesWorld<NamedSimulation>;
  /** Home's world, which has the time and the trace of all. */
  readonly world: World;
  readonly callers: Callers;
  /** Number of entries of home's log, by the kind of their event. */
  readonly events = new Map<string, number>();
  readonly #settings: RemoteSites;
  readonly #operators: SitesOperators;
  readonly #moments: SitesMoments;
  readonly #directives = new DirectiveOnce();
  readonly #statusReports = new StatusReportsInOrder();
  readonly #parted = new Parted();
  readonly #checkers: readonly SitesChecker[];
  readonly linearizable = new Linearizable(() => this.world.nowMs);
  readonly #moves = new LoggedMoves();
  readonly #excuses: Excuses;
  /** Undefined while every cluster has capacity for every agent. */
  readonly #capacity: CapacityDemands | undefined;
  readonly #takeOver: TakeOver | undefined;
  readonly #namesakes: Namesakes | undefined;
  /** Undefined unless a WAN stays broken at present. */
  #broken: BrokenWan | undefined;
  /** Agents that were ordered at a site while its WAN was broken. They must run in the end. */
  #orderedLate: string[] = [];
  #areFaultsOver = false;

  constructor(plan: Plan, workloads: readonly ClusterWorkload[]) {
    super();
    const { remoteSites: settings } = plan;
    if (settings === undefined) throw new RangeError(`the plan of seed ${plan.seed} has no sites`);
    this.plan = plan;
    this.#settings = settings;
    const all = createClusters({ ...plan, strikes: [] }, [plan.nodes, ...settings.nodes], workloads);
    this.all = all;
    this.world = all.home.world;
    this.#operators = new SitesOperators(all, settings, plan.workload);
    const { parting } = this.#operators;
    this.callers = new Callers(all, parting, this.linearizable.clients, settings);
    this.#namesakes = settings.hasNamesakes && new Namesakes(all, this.#operators);
    this.#moments = new SitesMoments(all);
    this.#excuses = new Excuses({
      all,
      moves: this.#moves,
      parting,
      parted: this.#parted,
      brokenSite: () => this.#broken?.site,
    });
    this.#capacity = isScarce(settings) ? this.#createCapacityDemands() : undefined;
    const named = (name: string): NamedSimulation => all.clusters.find((each) => each.name === name) ?? all.home;
    this.#checkers = [
      this.#directives,
      this.#statusReports,
      this.#parted,
      new OnePlace({ nowMs: () => this.world.nowMs, ledgerOf: (name) => named(name).ledger }),
      new SealedSource({
        activeEpoch: (name, agent) => named(name).ledger.agents.get(agent)?.active?.epoch,
        instances: (name) => named(name).world.instances(),
      }),
      new AsAllowed(generous, settings.movesBuiltinType && sharedCodeOf),
      new SitesApart(all.sites.map(({ cluster }) => cluster.name)),
    ];
    this.#takeOver =
      settings.takeOver &&
      new TakeOver({
        all,
        settings: settings.takeOver,
        operators: this.#operators,
        moves: this.#moves,
        parted: this.#parted.atHome,
        isJudgedInPlace: (agent) => this.#excuses.isJudgedInPlace(agent),
      });
    for (const { name, world } of all.clusters)
      for (const observer of this.#checkers.map((checker) => checker.at(name)))
        world.watch(this.#takeOver?.untilLoss(observer) ?? observer);
    const counting = onEntry((report) => {
      this.events.set(report.kind, (this.events.get(report.kind) ?? 0) + 1);
      this.#moves.onEntry(report);
    });
    // A recovered home may end the same moves in another way.
    this.world.watch({ ...counting, ...(settings.takeOver?.lost === 'site' && { outlastsCluster: true }) });
  }

  #createCapacityDemands(): CapacityDemands {
    const { all, callers } = this;
    const settle = (ordered?: readonly string[]): void => {
      this.#awaitOperators(all.home.settleTimeoutMs);
      this.#reconcile(all.home.settleTimeoutMs, ordered);
    };
    return new CapacityDemands({ all, operators: this.#operators, callers, settle });
  }

  counts(): Verdict['counts'] {
    const sum = (of: (ledger: Ledger) => number): number =>
      this.all.clusters.reduce((total, { ledger }) => total + of(ledger), 0);
    return {
      acknowledged: this.callers.oracle.acknowledgedCount(),
      terms: sum(({ term }) => term),
      faults: this.world.trace.faultCount,
      decisions: sum((ledger) => ledger.raftIndexOf(ledger.index)),
      undecided: this.linearizable.undecided.length,
      intents: this.events.get('intentAccepted') ?? 0,
      moves: this.events.get('siteMoveCommitted') ?? 0,
    };
  }

  explain(error: unknown): Broken {
    return brokenBy(error, this.world, this.all.nodes);
  }

  begin(): void {
    const { all, world, plan } = this;
    // These operators stop nodes, or have to meet the moves, so they wait until the sites have joined.
    const waiting = all.clusters.filter(
      ({ plan: own }) => own.upgrades ?? own.backups ?? own.picky ?? own.tallies ?? own.fillers,
    );
    for (const cluster of all.clusters) {
      cluster.deploy();
      if (!waiting.includes(cluster)) cluster.disturb();
    }
    world.act('phase', 'world', 'the sites join');
    for (const { cluster } of all.sites) all.join(cluster.name, generous);
    this.#operators.deploy();
    this.#reconcile();
    world.act('phase', 'world', 'faults begin');
    for (const cluster of waiting) cluster.disturb();
    this.#operators.begin();
    this.callers.begin(this.#settings.taskEveryMs);
    this.#namesakes?.begin(this.#directives);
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
    sitesFaults[kind as SitesFaultKind].strike({
      all: this.all,
      operators: this.#operators,
      callers: this.callers,
      random: this.world.random.fork(`strike of sites ${draw}`),
      lastsMs,
      later: (afterMs, run) => this.#later(afterMs, run),
      next: (moment, onMoment) => this.#moments.next(moment, onMoment),
    });
  }

  healMajority(): void {
    this.#aimBreak();
    this.#endFaults();
    if (this.#settings.leavesMinority) this.#healMajorities();
  }

  healAll(): void {
    for (const cluster of this.all.clusters) {
      cluster.healAll();
      // The large tasks that are left of a burst wait for each other on the WAN.
      if (this.callers.isBursting) this.all.home.prompt.end();
    }
  }

  /** A lasting break is hardest in the middle of a move, whose phases take only some milliseconds. */
  #aimBreak(): void {
    const { world } = this;
    const { brokenLine, leavesMinority } = this.#settings;
    if (brokenLine === undefined || !leavesMinority) return;
    const name = this.all.sites[brokenLine.site]?.cluster.name;
    const aim = world.random.fork('aim of the break').pick(['sealing', 'copying', 'copying', 'switching']);
    const isDue = (): boolean => this.#moves.latest.some(({ site, phase }) => site === name && phase === aim);
    for (const endMs = world.nowMs + aimMsMax; world.nowMs < endMs && !isDue();) world.runFor(10);
  }

  #endFaults(): void {
    const { all } = this;
    this.#areFaultsOver = true;
    this.#operators.stop();
    this.callers.stop();
    this.#namesakes?.stop();
    for (const { director } of all.clusters) director.end();
    for (const { wan } of all.sites) wan.heal();
  }

  /** The healed WANs still lead to the broken nodes: a site has to find a node of home's majority. */
  #healMajorities(): void {
    const { all, world, callers } = this;
    const { brokenLine } = this.#settings;
    this.#broken = brokenLine && new BrokenWan(all, this.plan, brokenLine);
    const random = world.random.fork('minorities');
    const majorities = all.clusters.map((cluster) => {
      const carriers = cluster === all.home ? all.sites.map(({ wan }) => wan.homeNode) : [];
      const majority = cluster.leaveMinority(
        random.pick([undefined, cluster.ledger.leader, cluster.ledger.leader, ...carriers]),
      );
      all.majorities.set(cluster, majority);
      return { cluster, majority };
    });
    for (const { cluster, majority } of majorities) cluster.awaitMajority(majority);
    // A site whose nodes are all drained could take no agent.
    for (const { cluster, majority } of majorities) abandonUpgrade(cluster, majority);
    this.#expectCut();
    this.#completeRequests(all.home.settleTimeoutMs);
    this.#deployLate(all.home.settleTimeoutMs);
    const checkAutonomy = this.#broken && this.#watchAutonomy(this.#broken.site);
    const checkLinks = watchLinks(all, this.#connectedSites);
    // Each roamer goes both ways.
    this.#moveRoamers();
    this.#moveRoamers();
    for (const { cluster, majority } of majorities) cluster.expectProgress(majority);
    callers.poke();
    world.runUntil(
      () => callers.areAnswered((agent) => this.#excuses.isUnreachable(agent)),
      all.home.settleTimeoutMs,
      'an answer to every task, from the majorities',
      'eventually-progress',
    );
    checkAutonomy?.();
    checkLinks();
    // These demands come last, since a drain may change the leader and the link.
    const plain = [...roamers, ...all.sites.map(({ cluster }) => envoyAt(cluster.name))];
    for (const { cluster, majority } of majorities) cluster.expectFinished(majority, plain);
    if (this.plan.lateCommands !== undefined) this.#reconcile(all.home.settleTimeoutMs);
    this.#broken?.heal();
    this.#broken = undefined;
    all.majorities.clear();
  }

  /** Home must refuse requests for a site whose WAN is broken, and must not wait for it with an undecided move. */
  #expectCut(): void {
    const broken = this.#broken;
    // After a parting neither side has a WAN to report.
    if (broken === undefined || broken.site === this.#operators.parting.site) return;
    broken.expectRefusals();
    if (broken.isFlapping) return;
    const { name } = broken.site;
    // A move home may still succeed, if home has the checkpoint.
    const isUndecided = ({ site, direction, phase }: MoveEvent): boolean =>
      site === name && direction === 'out' && ['asking', 'sealing', 'copying'].includes(String(phase));
    const areDecided = (): boolean => !this.#moves.latest.some(isUndecided);
    this.world.runUntil(areDecided, abortWithinMs, `the abort of the moves to ${name}`, 'eventually-autonomous-site');
  }

  /** Returns the check that a site whose WAN is broken has gone on since this call, and that all leaders have stayed. */
  #watchAutonomy(site: Cluster): () => void {
    const { all, world } = this;
    const checkLeaders = watchLeaders(all);
    const untilMs = world.nowMs + brokenMsMin;
    return () => {
      world.runFor(Math.max(0, untilMs - world.nowMs));
      // A site that parts during a move keeps its copy sealed, though home has ended the move.
      const guests = site === this.#operators.parting.site ? [] : roamers;
      const agents = [
        envoyAt(site.name),
        ...guests.filter((agent) => this.#excuses.isAway(agent) && !this.#excuses.isMoving(agent)),
      ];
      for (const agent of agents.filter((each) => !this.#excuses.isStranded(each))) {
        const what = `an answer from ${agent} at ${site.name}, whose line stays broken`;
        world.runUntil(this.callers.pokeAt(site, agent), all.home.settleTimeoutMs, what, 'eventually-progress');
      }
      this.#expectCut();
      checkLeaders();
    };
  }

  /** The sites that have not parted, and whose WAN works. */
  get #connectedSites(): Cluster[] {
    return this.#operators.sites.filter((site) => site !== this.#broken?.site);
  }

  /** An order must succeed once the owners have relented. */
  #deployLate(withinMs: number): void {
    this.#awaitOperators(withinMs);
    const ordered = this.#operators.deployLate();
    const { site } = this.#broken ?? {};
    this.#orderedLate = ordered.filter((agent) => site !== undefined && agent.startsWith(site.name));
    this.#reconcile(
      withinMs,
      ordered.filter((agent) => !this.#orderedLate.includes(agent)),
    );
  }

  /** Moves the roamers over the WANs, with a task under way. Nothing may abort these moves. */
  #moveRoamers(): void {
    const { world, all } = this;
    const excuses = this.#excuses;
    const isFree = (agent: string): boolean =>
      !excuses.isUnreachable(agent) && !excuses.isMoving(agent) && !excuses.isNameHeld(agent);
    // The time limit of a move may be shorter than the time in which a cluster gives up a dead replica.
    const haveReplicas = (): boolean =>
      !excuses.hasUnnoticedLoss() && !roamers.filter(isFree).some((agent) => excuses.lacksReplicas(agent));
    world.runUntil(
      haveReplicas,
      all.home.settleTimeoutMs,
      'that the roamers have living holders',
      'eventually-progress',
    );
    const areCopiesGone = (): boolean => !roamers.filter(isFree).some((agent) => excuses.isBeingDeleted(agent));
    world.runUntil(
      areCopiesGone,
      all.home.settleTimeoutMs,
      'that deleted copies of roamers are gone',
      'eventually-progress',
    );
    const free = roamers.filter(isFree);
    if (this.#capacity !== undefined) return this.#capacity.expectMoves(free, this.#connectedSites);
    this.callers.poke();
    const moves = free.map((agent) => {
      const target = this.#operators.targetOf(agent, this.#connectedSites);
      if (target !== undefined) this.#operators.move(agent, target);
      return { agent, target };
    });
    this.#awaitOperators(all.home.settleTimeoutMs);
    this.#reconcile(all.home.settleTimeoutMs);
    for (const { agent, target } of moves) {
      if (target === undefined || target.ledger.agents.has(agent)) continue;
      const last = this.#moves.latest.findLast((move) => move.agent === agent);
      const text = `the majorities did not move ${agent} to ${target.name}; its last move: ${last?.text}`;
      throw world.failure(text, new Violation('eventually-progress', text));
    }
  }

  #awaitOperators(withinMs: number): void {
    const { name } = this.#broken?.site ?? {};
    const isFull = (): boolean =>
      name !== undefined && this.#directives.pendingAt(name).length >= siteLimits.pendingMax;
    const isIdle = (): boolean => this.#operators.isIdle() || (this.#operators.isIdle(name) && isFull());
    this.world.runUntil(isIdle, withinMs, 'an answer to every operator', 'eventually-progress');
  }

  /** Waits for the end of all that operators have begun. Then the owners allow everything again. */
  #completeRequests(withinMs: number): void {
    this.#awaitOperators(withinMs);
    const { parting } = this.#operators;
    // A removed site learns of its removal only over its WAN.
    if (parting.site !== this.#broken?.site) {
      const haveMovesEnded = (): boolean => this.#excuses.openMoves().length === 0;
      parting.complete(this.#parted, roamers, haveMovesEnded, withinMs + (this.#capacity?.stuckMs ?? 0));
    }
    // Directives and moves have to end under the allowance that the faults have left, too.
    this.#reconcile(withinMs);
    this.#operators.relent();
  }

  judge(): void {
    const { world, callers, all } = this;
    const awaitIdle = (clients: { isIdle: boolean }, what: string): number =>
      world.runUntil(() => clients.isIdle, settleWithinMs, what, 'eventually-progress');
    world.runUntil(
      () => this.#namesakes?.isOver !== false,
      settleWithinMs,
      'the end of every restore',
      'eventually-restored',
    );
    this.#completeRequests(settleWithinMs);
    this.#capacity?.freeCapacity();
    if ((this.#settings.hasBuiltinType || this.#capacity) && !this.#settings.leavesMinority)
      this.#deployLate(settleWithinMs);
    awaitIdle(callers, 'an answer to every task');
    all.home.prompt.begin();
    if (this.#capacity !== undefined) {
      this.#reconcile(settleWithinMs, this.#orderedLate.splice(0));
      this.#capacity.expectRecovery();
    }
    if (this.#settings.messageChance !== undefined) {
      // The owners must have relented.
      this.#awaitOperators(settleWithinMs);
      callers.judgeMessages(all.home.settleTimeoutMs);
    }
    this.#expectBurst();
    if (this.#settings.breaksLinks) this.#expectBypassed();
    callers.judge();
    awaitIdle(callers, 'a task and a read of every agent');
    this.#reconcile(settleWithinMs, this.#orderedLate);
    for (const checker of [...this.#checkers, this.linearizable]) checker.finish?.();
    // Home comes last, since its verdict ends the story of the run.
    for (const cluster of all.clusters.reverse()) cluster.judge();
    this.#takeOver?.run();
  }

  /** A narrow WAN must carry a burst of large tasks, and does not count as cut for that. */
  #expectBurst(): void {
    const { world, all, callers } = this;
    const { burstBytesPerMs } = this.#settings;
    if (burstBytesPerMs === undefined) return;
    this.#awaitOperators(settleWithinMs);
    this.#reconcile();
    const random = world.random.fork('last burst');
    const site = random.pick(this.#operators.sites);
    const repair = all.site(site.name).wan.throttle(burstBytesPerMs);
    const checkLinks = watchLinks(all, [site]);
    // The tasks wait for the WAN.
    all.home.prompt.end();
    callers.burst([envoyAt(site.name)], random);
    world.runUntil(() => callers.isIdle, settleWithinMs, 'an answer to every large task', 'eventually-progress');
    checkLinks();
    repair();
    all.home.prompt.begin();
  }

  /**
   * Breaks a link between two followers of each cluster, at home one of a node with a site's link. Both ends must still
   * reach the sites, and moves and messages must go on.
   */
  #expectBypassed(): void {
    const { world, all, callers } = this;
    this.#awaitOperators(settleWithinMs);
    this.#reconcile();
    // An agent whose only other replica is across the link waits until the leader replaces that replica.
    for (const { prompt } of all.clusters) prompt.end();
    const random = world.random.fork('broken links');
    const carriers = all.sites.map(({ wan }) => wan.homeNode);
    const repairs = all.clusters.flatMap(({ world: own, ledger }) => {
      const followers = own.running.filter((node) => ledger.members.has(node) && node !== ledger.leader);
      if (followers.length < 2) return [];
      const one = followers.find((node) => carriers.includes(node)) ?? random.pick(followers);
      return breakLink(own, one, random.pick(followers.filter((node) => node !== one)));
    });
    const reads = world.running.flatMap((node) => {
      const { ask } = requestsTo(world, random, { nodes: [node], canRun: () => true });
      const agents = this.#operators.sites.map(({ name }) => envoyAt(name));
      return agents.map((agent) => demandOf(`${node} reads ${agent}`, ask({ type: 'state', agent, ttlMs: 5_000 })));
    });
    const isRead = (): boolean => reads.filter((read) => !read.isMet()).length === 0;
    world.runUntil(
      isRead,
      all.home.settleTimeoutMs,
      "a read of every site's agent at every node",
      'eventually-bypassed',
    );
    // Upgrades may keep a roamer in its place, and so may a lack of capacity.
    if (this.#settings.upgradeEveryMs === undefined && this.#capacity === undefined) {
      world.runFor(brokenLinkKnownMs * Math.max(...all.clusters.map((cluster) => cluster.slowestFactor('host'))));
      this.#moveRoamers();
    }
    callers.judgeMessages(all.home.settleTimeoutMs);
    world.runUntil(() => callers.isIdle, all.home.settleTimeoutMs, 'an answer to every task', 'eventually-bypassed');
    for (const repair of repairs) repair();
  }

  /** `ordered`: agents that must run beside those of the callers. */
  #reconcile(withinMs = settleWithinMs, ordered: readonly string[] = []): void {
    const { all } = this;
    const cutOff = this.#broken?.site.name;
    const look = () => ({
      clusters: all.clusters
        .filter(({ name }) => name !== cutOff)
        .map((cluster) => ({
          name: cluster.name,
          logged: [...cluster.ledger.agents.keys()],
          running: cluster.world
            .instances()
            .flatMap(({ node, agent }) => (all.nodesOf(cluster).includes(node) ? agent : [])),
        })),
      wanted: [...this.callers.agents, ...ordered],
      excused: [...this.callers.agents, ...all.clusters.flatMap(({ ledger }) => [...ledger.agents.keys()])].filter(
        (agent) =>
          this.#excuses.isUnreachable(agent) ||
          this.#excuses.isJudgedInPlace(agent) ||
          (agent === namesake && this.#namesakes?.isOver === false),
      ),
      unseen: all.clusters.flatMap(({ ledger }) => [...ledger.agents.keys()].filter(isFiller)),
      parted: this.#parted.atHome,
      underWay: [
        ...this.#directives.pending
          .filter((id) => !this.#directives.pendingAt(cutOff).includes(id))
          .map((id) => `intent ${id} has no outcome`),
        ...this.#excuses.openMoves(),
        ...[this.#statusReports.differenceWithout(cutOff) ?? []].flat(),
      ],
    });
    awaitAgreed(this.world, look, withinMs + (this.#capacity?.stuckMs ?? 0), all.majorities.get(all.home)?.[0]);
  }
}
