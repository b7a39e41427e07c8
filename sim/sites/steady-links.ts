import { Violation } from '../engine/checker.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

/**
 * Returns a check that these sites have opened no further link since this call. A site has a reason for one only if a
 * leader has changed, or its link ends at a broken node of home.
 */
export function watchLinks(all: SitesWorld, sites: readonly Cluster[]): () => void {
  const { home } = all;
  const checks = sites.map(({ name, ledger }) => {
    const { line } = all.site(name);
    const { acceptedCount, homeNode = '' } = line;
    const terms = (): number => home.ledger.term + ledger.term;
    const before = terms();
    return (): void => {
      if (line.acceptedCount === acceptedCount || terms() > before || !all.nodesOf(home).includes(homeNode)) return;
      const text = `${name} has opened a new link, though both leaders stayed and ${homeNode} is healthy`;
      throw home.world.failure(text, new Violation('eventually-steady', text));
    };
  });
  return () => checks.forEach((check) => check());
}
