import type { Order } from '../../../node/features/sites/model.ts';
import { homeOf, movesOf, sitesOf } from '../../../node/features/sites/state.ts';
import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import type { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { awaitSettled } from '../../invariants/settled.ts';
import { ttlMs } from '../../world/clients.ts';
import type { World } from '../../world/world.ts';
import { backupOf } from '../backup/backup-operator.ts';
import { countsIn } from '../backup/checkers.ts';
import { restoreInto } from '../backup/new-cluster.ts';
import { type Backup, type Taken, takeBackup } from '../backup/restorer.ts';
import { backupWorkload } from '../backup/workload.ts';
import { awaitAgreed, type Picture } from './checkers/moves.ts';
import { onEntry, ownAgent } from './checkers/sites-checker.ts';
import { type Fate, TakenOver } from './checkers/taken-over.ts';
import { createReplacement, type NamedSimulation } from './clusters.ts';
import { LoggedMoves, type MoveEvent } from './excuses.ts';
import { LostMajority, PendingMessages } from './lost-majority.ts';
import { envoyAt, generous, roamers, type SitesOperators } from './operators.ts';
import type { TakeOverSettings } from './settings.ts';
import type { SitesWorld } from './sites-world.ts';

/** Tries of a move whose name is still taken at its target, and the pause between them, ms. */
const moveAttemptsMax = 6;
const movePauseMs = 5_000;

export interface TakeOverInit {
  all: SitesWorld<NamedSimulation>;
  settings: TakeOverSettings;
  operators: SitesOperators;
  moves: LoggedMoves;
  parted: NonNullable<Picture['parted']>;
  /** Whether an agent never leaves its cluster, and may need nodes that a new one lacks. */
  isJudgedInPlace(agent: string): boolean;
}

/** Above the serials of all other clients. */
const firstSerial = 10_000_000;
/** Longest time of work before the backup, ms. */
const busyMsMax = 2_000;
/** Longest life of a first link that is reset, ms. */
const resetMsMax = 60;

/** Whether the loss of a cluster ends the link between home and a site. */
const isCutBy = (lost: string, site: unknown): boolean => lost === 'home' || lost === site;

/**
 * The end of some runs. Directives, moves and tasks begin again. Meanwhile home or a site is backed up, lost for good,
 * and restored into a new cluster with `--take-over`; or it loses its majority, and is recovered from a survivor. Then
 * the clusters must agree, and work together as before.
 */
export class TakeOver {
  readonly #init: TakeOverInit;
  readonly #checker = new TakenOver();
  /** The world of the first home, which tells the story to its end. */
  readonly #world: World;
  readonly #random: Random;
  /** The clusters and home's moves: from the loss on, with the new cluster. */
  #all: SitesWorld<NamedSimulation>;
  #moves: LoggedMoves;
  /** The agents that get tasks, each with its fate. */
  readonly #agents = new Map<string, Fate>();
  /** The agents of which home has reported an event of a site since the loss. */
  readonly #reported = new Set<string>();
  /** The sites that have connected since the loss. */
  readonly #linked = new Set<unknown>();
  /** Undefined if the run's agents send no messages. */
  readonly #messages: PendingMessages | undefined;
  #serial = firstSerial;
  #isLost = false;

  constructor(init: TakeOverInit) {
    this.#init = init;
    this.#all = init.all;
    this.#moves = init.moves;
    this.#world = init.all.home.world;
    this.#random = this.#world.random.fork('take-over');
    this.#messages = init.all.home.plan.remoteSites?.messageChance ? new PendingMessages() : undefined;
  }

  /** The observer of a checker that knows only one history of each cluster, while a restore begins a second one. */
  untilLoss(observer: Observer): Observer {
    const hooks = Object.entries(observer) as [string, (...args: unknown[]) => void][];
    return Object.fromEntries(
      hooks.map(([hook, callback]) => [hook, (...args: unknown[]) => this.#isLost || callback.apply(observer, args)]),
    );
  }

  /** The clusters must be healthy and at rest. Throws a `WorldFailure` when a guarantee is violated. */
  run(): void {
    const { settings, moves } = this.#init;
    const lost = settings.lost === 'home' ? this.#all.home : this.#random.pick(this.#losableSites);
    this.#world.act('phase', 'world', `intents, moves and tasks begin again, before ${lost.name} is lost`);
    this.#beginWork();
    const ended = new Set(moves.latest.filter((move) => !moves.open.includes(move)));
    const chosen = settings.isRecovered && LostMajority.choose(this.#all, lost, this.#random.fork('lost majority'));
    const majority = chosen?.goOn(settings.goesOnMs) && chosen;
    const state = majority ? this.#recover(lost, majority) : this.#backUpAndRestore(lost);
    this.#expectLinks(lost.name);
    const crossing = moves.latest.filter((move) => !ended.has(move) && isCutBy(lost.name, move.site));
    const inDoubt = [...new Set(crossing.map(({ agent }) => String(agent)))];
    for (const agent of this.#agents.keys()) {
      const fate = this.#fateOf(agent, lost.name, crossing);
      this.#agents.set(agent, majority && fate === 'restored' ? 'recovered' : fate);
    }
    this.#awaitAgreed(inDoubt);
    this.#expectDirectives(state);
    // The owner of a recovered site has gone on with the requests that had no answer.
    if (!majority) this.#expectAllowance(lost.name, state);
    for (const site of this.#sites) this.#all.carryOut(site, { type: 'homeAllow', allow: generous });
    for (const agent of inDoubt) this.#keepOneCopy(agent);
    this.#awaitAgreed();
    this.#expectStates();
    const wrong = this.#messages?.whatStaysWrong(this.#all, [envoyAt(lost.name)], this.#withinMs);
    if (wrong !== undefined) throw this.#failure(wrong);
    this.#expectOrders();
    for (const agent of roamers.filter((each) => this.#agents.has(each))) this.#expectMoves(agent, lost.name);
    this.#expectStates();
    this.#world.act('phase', 'world', 'every promise of the take-over held');
  }

  /** The sites that have not parted. */
  get #sites(): NamedSimulation[] {
    return this.#all.clusters.slice(1).filter(({ name }) => !this.#init.parted.has(name));
  }

  /** A recovery prefers the sites that have a minority. */
  get #losableSites(): NamedSimulation[] {
    const large = this.#sites.filter(({ ledger }) => ledger.voters.length >= 3);
    return this.#init.settings.isRecovered && large.length > 0 ? large : this.#sites;
  }

  // ---- before the loss ----

  #beginWork(): void {
    const { operators } = this.#init;
    const random = this.#random;
    const places = [this.#all.home, ...this.#sites];
    for (const agent of [...roamers, ...this.#sites.map(({ name }) => envoyAt(name))]) {
      if (!places.some(({ ledger }) => ledger.agents.has(agent))) continue;
      this.#agents.set(agent, 'survived');
      this.#checker.began(agent, this.#read(agent));
    }
    for (const cluster of places) this.#watch(cluster);
    for (const agent of this.#agents.keys()) this.#keepBusy(agent);
    const envoys = this.#sites.map(({ name }) => envoyAt(name));
    this.#messages?.begin(this.#all, envoys, () => !this.#isLost);
    operators.begin();
    this.#world.runFor(random.between(0, busyMsMax));
    // Directives then wait in the backup, whether the site has had them or not.
    for (const { wan } of this.#all.sites) if (random.chance(0.3)) wan.cut(random.pick(['up', 'down'] as const));
    // Otherwise nearly every roamer would move after the backup, and little could be demanded of it.
    if (random.chance(0.3)) operators.stop();
    this.#world.runFor(random.between(0, busyMsMax / 2));
  }

  #watch({ name, world }: NamedSimulation): void {
    const checker = this.#checker;
    const observer = onEntry((report) => (name === 'home' ? checker.atHome(report) : checker.atSite(name, report)));
    world.watch({ ...observer, outlastsCluster: true });
  }

  #keepBusy(agent: string): void {
    const world = this.#world;
    if (this.#isLost) return;
    const { serial, task } = this.#nextTask(agent);
    world.request(this.#random.pick(world.nodes), task, ({ outcome }) => {
      if (outcome?.ok) this.#checker.acknowledged(agent, serial);
      world.timeline.after(this.#random.between(0, 400), () => this.#keepBusy(agent));
    });
  }

  #nextTask(agent: string): { serial: number; task: Operation } {
    const serial = ++this.#serial;
    const payload = toBytes(`{"serial":${serial}}`);
    return { serial, task: { type: 'task', agent, task: `task-${serial}`, payload, ttlMs } };
  }

  /** A backup may fail while agents arrive or types change, so the operator retries. */
  #backUp({ name, world, settleTimeoutMs }: NamedSimulation): Backup {
    this.#checker.backupBegins();
    for (const endMs = world.nowMs + settleTimeoutMs; ; world.runFor(200)) {
      const results: Taken[] = [];
      takeBackup(world, this.#random.pick(world.running), (taken) => results.push(taken));
      this.#await(`the end of a backup of ${name}`, () => results.length > 0);
      const taken = results[0] as Taken;
      if (taken.ok) return backupOf(taken.backup);
      if (world.nowMs > endMs) throw this.#failure(`no backup of ${name} succeeds: ${taken.error}`);
      // A move that waits for a cut WAN may keep its copy unreadable.
      for (const { wan } of this.#all.sites) wan.heal();
    }
  }

  // ---- the loss and the restore ----

  /** Returns the state in the backup. */
  #backUpAndRestore(lost: NamedSimulation): ClusterState {
    const backup = this.#backUp(lost);
    this.#world.runFor(this.#init.settings.goesOnMs);
    this.#restore(lost, backup, this.#lose(lost, backup));
    return backup.state;
  }

  /** Returns the state in the survivor's log. */
  #recover(lost: NamedSimulation, majority: LostMajority): ClusterState {
    const { operators } = this.#init;
    this.#isLost = true;
    operators.stop();
    const state = majority.loseAndRecover();
    this.#beginHistory(lost, state);
    if (lost.name === 'home') {
      this.#moves.continueFrom(state);
      // A link that replaces one in the survivor's log is no event. The orders will show that it works.
      for (const { name } of this.#sites) this.#linked.add(name);
    }
    this.#await('an answer to every operator', () => operators.isIdle());
    return state;
  }

  /** The new history of a cluster begins with `state`. */
  #beginHistory({ name, world }: NamedSimulation, state: ClusterState): void {
    if (name === 'home') {
      this.#checker.homeLost();
      this.#moves = new LoggedMoves();
      world.watch(onEntry((report) => this.#moves.onEntry(report)));
    } else {
      this.#checker.siteLost(name, homeOf(state).record?.outcomes.map(({ id }) => id) ?? []);
    }
    for (const { wan } of this.#all.sites) {
      wan.heal();
      // The keys are part of what is taken over.
      wan.readsKeys = true;
    }
    this.#watchLinks();
  }

  /** Returns the empty cluster that the WANs lead to from now on. */
  #lose(lost: NamedSimulation, backup: Backup): NamedSimulation {
    const { settings, operators } = this.#init;
    this.#world.act(
      'phase',
      'world',
      `${lost.name} is lost for good, and restored into a new ${settings.nodes}-node cluster`,
    );
    this.#isLost = true;
    operators.stop();
    const how = this.#random.pick(['noticed', 'silent'] as const);
    for (const node of lost.world.nodes) {
      lost.world.crash(node, how);
      lost.world.gone.add(node);
    }
    const replacement = createReplacement(this.#all, lost, settings.nodes);
    this.#all = this.#all.withReplacement(lost, replacement);
    this.#watch(replacement);
    this.#beginHistory(replacement, backup.state);
    if (settings.lost === 'home' && this.#random.chance(0.3)) this.#readdress();
    return replacement;
  }

  /** The new home has other addresses, so the owners run `conclave site address`. */
  #readdress(): void {
    for (const site of this.#sites)
      this.#all.carryOut(site, { type: 'homeAddresses', addresses: this.#all.site(site.name).wan.readdress() });
  }

  /** A site dials for seconds, and the faults of the restore may be over by then. So some first links break at once. */
  #watchLinks(): void {
    const { world } = this.#all.home;
    const random = this.#random.fork('first links');
    const observer = onEntry(({ kind, details: { site, agents } }) => {
      if (kind === 'siteEvent') for (const agent of agents as string[]) this.#reported.add(agent);
      if (kind !== 'siteConnected' || this.#linked.has(site)) return;
      this.#linked.add(site);
      if (random.chance(0.5))
        world.timeline.after(random.between(0, resetMsMax), () => this.#all.site(String(site)).wan.reset());
    });
    world.watch(observer);
  }

  #restore({ name, ledger }: NamedSimulation, backup: Backup, replacement: NamedSimulation): void {
    const { agents, skipped } = backup.state;
    const [sites, siteMoves] = [sitesOf(backup.state), movesOf(backup.state)];
    const { losesMinority = false } = this.#init.settings;
    // Home ends its own moves. A copy that is sealed at a site stays so.
    const runs = (agent: string): boolean => {
      const { sealedFor } = agents.get(agent) ?? {};
      const isSealed = sealedFor !== undefined && !siteMoves.open.some(({ id }) => id === sealedFor);
      return !isSealed && sites.ofAgent(agent) === undefined;
    };
    // A directive that waits at home may take a roamer away from a restored site at once.
    const staying = [...this.#agents.keys()].filter(
      (agent) => replacement === this.#all.home || !roamers.includes(agent),
    );
    restoreInto(replacement, replacement.of(backupWorkload).restored, {
      backup,
      counters: [ownAgent, ...staying].filter(runs),
      index: ledger.raftIndexOf(ledger.index) + skipped,
      consequences: undefined,
      losesMinority,
      inMajority: (majority) => {
        this.#all.majorities.set(replacement, majority);
        this.#expectLinks(name);
        this.#all.majorities.clear();
      },
      // The restored agents run meanwhile, and send their messages.
      takeOverAfterMs: this.#messages ? this.#random.pick([0, 300, 2_000]) : 0,
      mayRepeat: () => false,
    });
    // Until a healed node has caught up with the log, it may take a WAN for cut.
    const excused = (): string[] => [...replacement.ledger.agents.keys()];
    if (losesMinority) awaitSettled(replacement.world, { wanted: [], excused }, this.#withinMs);
  }

  // ---- afterwards ----

  #expectLinks(lost: string): void {
    const sites = this.#sites.filter(({ name }) => isCutBy(lost, name));
    this.#await('a new link of each site', () => sites.every(({ name }) => this.#linked.has(name)));
    this.#world.runFor(resetMsMax);
    // Home may show a site as connected whose link is reset. The outcome of an order needs a link that works.
    for (const site of this.#sites) this.#order(site, { kind: 'scale', group: `${site.name}-envoy`, replicas: 1 });
    // A home that has survived may still get a repeated request.
    if (lost !== 'home') this.#await('an answer to every operator of home', () => this.#init.operators.isIdleAtHome);
  }

  /** `crossing`: the moves to or from the lost cluster that had not ended when the backup began. */
  #fateOf(agent: string, lost: string, crossing: readonly MoveEvent[]): Fate {
    const isCommitted = ({ phase }: MoveEvent): boolean => ['switching', 'done', 'unknown'].includes(String(phase));
    if (crossing.some((move) => move.agent === agent && isCommitted(move))) return 'moved';
    const { direction, site } = this.#init.moves.lastCommitOf(agent) ?? {};
    // After a parting, home may have run its sealed copy although the move was committed.
    const place = direction === 'out' && !this.#init.parted.has(String(site)) ? site : 'home';
    const isThere = roamers.includes(agent) ? place === lost : agent === envoyAt(lost);
    return isThere ? 'restored' : 'survived';
  }

  /** Home learns the outcome of each directive that waited in its backup, or in its survivor's log. */
  #expectDirectives(state: ClusterState): void {
    const pending = sitesOf(state)
      .values()
      .flatMap((site) => site.pending.map(({ id }) => id));
    const wrong = this.#checker.wrongIntent([...pending]);
    if (wrong !== undefined) throw this.#failure(wrong);
  }

  /** A restored site has its owner's allowance. */
  #expectAllowance(lost: string, state: ClusterState): void {
    const views = this.#all.carryOut(this.#all.home, { type: 'sites' }) as Results['sites'];
    const [now, saved] = [views.find(({ name }) => name === lost)?.status?.allow, homeOf(state).record?.allow];
    if (JSON.stringify(now) !== JSON.stringify(saved))
      throw this.#failure(`${lost} allows ${JSON.stringify(now)}, and its backup ${JSON.stringify(saved)}`);
  }

  /** Keeps only the copy that home knows of an agent whose move the restore has undone or interrupted. */
  #keepOneCopy(agent: string): void {
    const all = this.#all;
    const viewAt = (cluster: NamedSimulation) => {
      const outcome = all.outcomeOf(cluster, { type: 'agent', agent, consistency: 'linearizable' });
      return outcome.ok ? (outcome.result as Results['agent']) : undefined;
    };
    const known = viewAt(all.home);
    for (const site of this.#sites) {
      const copy = viewAt(site);
      if (copy === undefined) continue;
      // A copy whose state had not arrived is of no use.
      const isKept = known?.site?.name === site.name && site.ledger.agents.get(agent)?.active !== undefined;
      if (!isKept) this.#order(site, { kind: 'delete', name: agent, isAgent: true, force: true });
      else if (copy.sealed !== undefined) this.#move(agent, all.home);
    }
    if (known?.sealed?.isOrphaned) all.carryOut(all.home, { type: 'cancelMigration', agent });
    const isGone = ![all.home, ...this.#sites].some(({ ledger }) => ledger.agents.has(agent));
    if (isGone && this.#agents.get(agent) === 'moved') this.#agents.delete(agent);
  }

  /** Every agent must answer through home, under its name. */
  #expectStates(): void {
    for (const [agent, fate] of this.#agents) {
      const { serial, task } = this.#nextTask(agent);
      this.#all.carryOut(this.#all.home, task);
      const counts = this.#read(agent);
      const wrong = this.#checker.lostTask(agent, fate, counts) ?? this.#checker.repeatedTask(agent, counts);
      if (wrong !== undefined) throw this.#failure(wrong);
      // From here on the agent may lose nothing.
      this.#checker.began(agent, { [serial]: 1, ...counts });
    }
  }

  /** Home still owns its groups and types at each site, names their new agents, and gets their events. */
  #expectOrders(): void {
    const added = this.#sites.flatMap((site) => {
      const { name } = site;
      // The owner allows only a few agents.
      const crews = [`${name}-red`, `${name}-blue`].filter((crew) =>
        site.ledger.agents.keys().some((agent) => agent.startsWith(`${crew}-`)),
      );
      for (const crew of crews) this.#order(site, { kind: 'delete', name: crew, force: true });
      this.#order(site, { kind: 'scale', group: `${name}-envoy`, replicas: 2 });
      this.#order(site, this.#init.operators.envoyOrder(`${name}-new`));
      return [`${name}-envoy-2`, `${name}-new-1`];
    });
    for (const agent of added) this.#agents.set(agent, 'survived');
    this.#awaitAgreed();
    this.#await(`an event at home about each of ${added}`, () => added.every((agent) => this.#reported.has(agent)));
  }

  /** The roamer crosses a WAN in both directions. */
  #expectMoves(agent: string, lost: string): void {
    const { home } = this.#all;
    const site = this.#sites.find(({ name }) => name === lost) ?? this.#random.pick(this.#sites);
    for (const target of home.ledger.agents.has(agent) ? [site, home] : [home, site]) {
      this.#move(agent, target);
      this.#awaitAgreed();
    }
  }

  #move(agent: string, target: NamedSimulation, attemptsLeft = moveAttemptsMax): void {
    const { home } = this.#all;
    // The outcome may be the refusal of a repeated request, so the logs decide.
    const outcome = this.#all.outcomeOf(home, {
      type: 'siteMove',
      agent,
      ...(target !== home && { site: target.name }),
    });
    this.#await(`the end of the move of ${agent}`, () => this.#moves.open.length === 0);
    if (target.ledger.agents.has(agent)) return;
    // A deleted copy whose replicas were lost keeps its name until its host has had the time to stop.
    if (attemptsLeft > 1 && !outcome.ok && outcome.error.message.includes(`the name ${agent} is taken`)) {
      home.world.runFor(movePauseMs);
      return this.#move(agent, target, attemptsLeft - 1);
    }
    throw this.#failure(`${agent} did not move to ${target.name}: ${outcome.ok ? 'ok' : outcome.error.message}`);
  }

  #order({ name: site }: NamedSimulation, order: Order): void {
    const operation = { type: 'siteOrder', site, order, request: `order-${++this.#serial}` } as const;
    const { id, text } = (this.#all.carryOut(this.#all.home, operation) as Results['siteOrder']).intent;
    this.#await(`an outcome of "${text}" at ${site}`, () => this.#checker.outcomeOf(id) !== undefined);
    const outcome = this.#checker.outcomeOf(id);
    if (outcome !== 'applied') throw this.#failure(`home's order "${text}" at ${site} is ${outcome}`);
  }

  #read(agent: string): ReturnType<typeof countsIn> {
    return countsIn((this.#all.carryOut(this.#all.home, { type: 'state', agent, ttlMs }) as Results['state']).state);
  }

  /** `inDoubt`: agents that may be anywhere. */
  #awaitAgreed(inDoubt: readonly string[] = []): void {
    const { home, clusters } = this.#all;
    const { parted, isJudgedInPlace } = this.#init;
    const look = () => ({
      clusters: clusters.map(({ name, ledger, world }) => ({
        name,
        logged: [...ledger.agents.keys()],
        running: world.instances().map(({ agent }) => agent),
      })),
      wanted: [...this.#agents.keys()],
      excused: [...inDoubt, ...[...home.ledger.agents.keys()].filter(isJudgedInPlace)],
      parted,
      underWay: this.#moves.open.map(({ text }) => text),
    });
    awaitAgreed(home.world, look, this.#withinMs);
  }

  get #withinMs(): number {
    return this.#init.all.home.settleTimeoutMs;
  }

  #await(what: string, holds: () => boolean): void {
    this.#all.home.world.runUntil(holds, this.#withinMs, what, this.#checker.name);
  }

  #failure(what: string): Error {
    return this.#all.home.world.failure(what, new Violation(this.#checker.name, what));
  }
}
