import { highestTerm } from '../checkers/eventually-steady.ts';
import { LeaderChangeReasons } from '../checkers/leader-change-reasons.ts';
import { partlyReached } from '../checkers/partly-reached.ts';
import { Violation } from '../engine/checker.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

/**
 * Returns a check that these sites have opened no further link since this call, and that home has recorded no cut.
 * Either is right only if a leader has changed, the link ends at a broken node of home, or a late dial of a broken node of
 * the site has replaced it.
 */
export function watchLinks(all: SitesWorld, sites: readonly Cluster[]): () => void {
  const { home } = all;
  const checks = sites.map((site) => {
    const { name, ledger } = site;
    const { line } = all.site(name);
    const { homeNode = '' } = line;
    const healed = all.nodesOf(site);
    const accepted = line.acceptedFrom(healed);
    const broken = site.world.nodes.filter((node) => !healed.includes(node));
    const late = line.acceptedFrom(broken);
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
      if ((line.acceptedFrom(healed) === accepted && !wasCut) || hasReason || line.acceptedFrom(broken) > late) return;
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
