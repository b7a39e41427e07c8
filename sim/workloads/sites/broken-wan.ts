import type { HomeView, SiteView } from '../../../node/features/sites/model.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { defaultSettings, timeoutProfiles } from '../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Plan } from '../../faults/plan.ts';
import { valuesOf } from '../../faults/settings.ts';
import { highestTerm, LeaderChangeReasons } from '../../invariants/progress.ts';
import { partlyReached } from '../../invariants/settled.ts';
import { envoyAt } from './operators.ts';
import type { WanBreak } from './settings.ts';
import type { Cluster, RemoteSite, SitesWorld } from './sites-world.ts';
import type { Repair } from './wan.ts';

const name = 'eventually-autonomous-site';
/** Far more than a refusal takes, so that a request that waits for the WAN does not end by its own limit, ms. */
const ttlMs = 3_000;
const atOnceMs = 1_000;
/** No caller has this serial number, so the agent's final state shows whether a refused task took effect. */
const probe = { type: 'task', task: 'refused', payload: toBytes('{"serial":0}') } as const;

const isUnreachable = (outcome: Outcome): boolean =>
  !outcome.ok && outcome.error.code === 'siteUnreachable' && outcome.error.details['mayHaveHappened'] !== true;

/**
 * A WAN that stays broken when the other faults have ended, and what `docs/extend/sites.md` promises meanwhile.
 *
 * Checks `eventually-autonomous-site`: while a WAN stays broken, all healthy nodes of both sides show the site as
 * autonomous, and those of home refuse its tasks and reads with `siteUnreachable` within 1 s, and undecided moves to
 * the site are aborted; over a flapping WAN, a read gets some answer within its time limit.
 */
export class BrokenWan {
  readonly site: Cluster;
  readonly isFlapping: boolean;
  readonly #all: SitesWorld;
  /** Time of silence after which the WAN counts as cut, ms. */
  readonly #silentMs: number;
  #repair: Repair | undefined;
  #isHealed = false;

  /** Breaks the WAN. */
  constructor(all: SitesWorld, plan: Plan, { site, how }: WanBreak) {
    const remote = all.sites[site] as RemoteSite;
    const factors = valuesOf(plan, 'timeoutProfile').map((profile) => timeoutProfiles[profile].election);
    this.site = remote.cluster;
    this.#all = all;
    this.isFlapping = how === 'flapping';
    this.#silentMs = defaultSettings.siteSilentMs * Math.max(...factors);
    all.home.world.act('phase', 'world', `the line of ${this.site.name} stays broken`);
    if (how === 'flapping') this.#flap(remote);
    else this.#repair = how === 'refused' ? remote.wan.refuse() : remote.wan.cut(how);
  }

  /** Some of the cuts are long enough to be noticed, and some of the pauses between them too short for a new link. */
  #flap({ cluster: { world }, wan }: RemoteSite): void {
    const random = world.random.fork('flapping line');
    const after = (silences: number, run: () => void): void =>
      world.timeline.after(random.between(0, silences * this.#silentMs), () => this.#isHealed || run());
    const cut = (): void => {
      this.#repair = wan.cut(random.pick(['both', 'up', 'down'] as const));
      after(2, () => {
        this.#repair?.();
        after(1, cut);
      });
    };
    cut();
  }

  heal(): void {
    this.#isHealed = true;
    this.#repair?.();
  }

  /**
   * Both sides must say that the site is autonomous, and every healthy node of home must refuse requests for it at once.
   * A flapping WAN may be up at any moment, so a request only has to get some answer within its time limit.
   */
  expectRefusals(): void {
    const { home } = this.#all;
    const { site } = this;
    const agent = `${site.name}:${envoyAt(site.name)}`;
    const read = { type: 'state', agent, ttlMs } as const;
    if (this.isFlapping) return this.#expect(home, `answer a read of ${agent}`, read, () => true, ttlMs + atOnceMs);
    const isCut = ({ state }: SiteView | HomeView): boolean => state === 'autonomous';
    const isCutAtHome = (outcome: Outcome): boolean =>
      outcome.ok && (outcome.result as SiteView[]).some((view) => view.name === site.name && isCut(view));
    const isCutAtSite = (outcome: Outcome): boolean => outcome.ok && isCut(outcome.result as HomeView);
    this.#expect(home, `show ${site.name} as autonomous`, { type: 'sites' }, isCutAtHome);
    this.#expect(site, 'show its site as autonomous', { type: 'home' }, isCutAtSite);
    this.#expect(home, `refuse a read of ${agent} at once`, read, isUnreachable);
    this.#expect(home, `refuse a task of ${agent} at once`, { ...probe, agent, ttlMs }, isUnreachable);
  }

  /**
   * Asks all healthy nodes until each has given the right answer within `answerMs`. A cut takes up to three times the
   * silence to be noticed: one side hears the other until that gives up the link, and a new leader counts anew.
   */
  #expect(
    cluster: Cluster,
    what: string,
    operation: Operation,
    isRight: (outcome: Outcome) => boolean,
    answerMs = atOnceMs,
  ): void {
    const { world } = cluster;
    const endMs = world.nowMs + 3 * this.#silentMs;
    for (const node of this.#all.nodesOf(cluster)) {
      for (;;) {
        const asked = world.request(node, operation);
        while (asked.state === 'waiting' && world.nowMs < asked.askedMs + answerMs) world.runFor(50);
        if (asked.outcome !== undefined && isRight(asked.outcome)) break;
        const answer = JSON.stringify(asked.outcome ?? `nothing within ${answerMs} ms`).slice(0, 300);
        const text = `the line of ${this.site.name} stays broken, and ${node} does not ${what}; it answers ${answer}`;
        if (world.nowMs >= endMs) throw world.failure(text, new Violation(name, text));
        world.runFor(250);
      }
    }
  }
}

/**
 * Returns a check that these sites have opened no further link since this call, and that home has recorded no cut.
 * Either is right only if a leader has changed, the link ends at a broken node of home, or a late dial of a broken node of
 * the site has replaced it.
 */
export function watchLinks(all: SitesWorld, sites: readonly Cluster[]): () => void {
  const { home } = all;
  const checks = sites.map((site) => {
    const { name, ledger } = site;
    const { wan } = all.site(name);
    const { homeNode = '' } = wan;
    const healed = all.nodesOf(site);
    const accepted = wan.acceptedFrom(healed);
    const broken = site.world.nodes.filter((node) => !healed.includes(node));
    const late = wan.acceptedFrom(broken);
    const terms = (): number => home.ledger.term + ledger.term;
    const before = terms();
    // A healed node that was asked to stop during the faults may end only now.
    let hasEnded = false;
    let wasCut = false;
    const { index: since } = home.ledger;
    home.world.watch({
      ended: (node) => void (hasEnded ||= node === homeNode),
      reported: (_node, { index, kind, details }) =>
        void (wasCut ||= index > since && kind === 'siteAutonomous' && details['site'] === name),
    });
    return (): void => {
      const hasReason = terms() > before || hasEnded || !all.nodesOf(home).includes(homeNode);
      if ((wan.acceptedFrom(healed) === accepted && !wasCut) || hasReason || wan.acceptedFrom(broken) > late) return;
      const text = `${name} ${wasCut ? 'counted as cut' : 'has opened a new link'}, though both leaders stayed and ${homeNode} is healthy`;
      throw home.world.failure(text, new Violation('eventually-steady', text));
    };
  });
  return () => checks.forEach((check) => check());
}

const electionsMax = 3;

/**
 * Returns a check that no cluster has elected a leader since this call, unless it had a reason of its own. A term that
 * some node has begun already may cost an election.
 */
export function watchLeaders(all: SitesWorld): () => void {
  const checks = all.clusters.map((cluster) => {
    const { name, world, ledger } = cluster;
    const majority = all.nodesOf(cluster);
    const reasons = new LeaderChangeReasons(ledger, majority, partlyReached(world, majority).length > 0);
    world.watch(reasons);
    const { term } = ledger;
    const begun = highestTerm(world, world.nodes);
    // A leader that learns of such a term steps down, and the votes for its successor may be split.
    const termMax = begun > term ? begun + electionsMax : term;
    return (): void => {
      if (ledger.term <= termMax || reasons.isGiven) return;
      const text = `${name} went from term ${term} to term ${ledger.term} while a line stayed broken`;
      throw world.failure(text, new Violation('eventually-steady', text));
    };
  });
  return () => checks.forEach((check) => check());
}
