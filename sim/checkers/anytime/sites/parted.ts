import type { Report } from '../../../../node/kernel/interface/effect.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { home, onEntry, partingIn, type SitesChecker } from './sites-checker.ts';

/** Events that need the other side. A move that is under way may still be aborted, and end. */
const dealings: ReadonlySet<string> = new Set([
  'homeAllowanceSet',
  'homeConnected',
  'siteConnected',
  'siteEvent',
  'siteMoveAdvanced',
  'siteMoveBegun',
  'siteMoveCommitted',
]);

/** What one log says of the tie between home and one site. */
interface Tie {
  /** Index of the first entry that ends the tie. */
  endIndex: number;
  lastDealing?: Report;
}

/**
 * Home and a site part only at an operator's request, and then for good: after the entry that ends the tie, that log has
 * no intent, event or link of the other side, and no move gets further. Home keeps its copy of an agent that the site
 * has not confirmed, since the site may be lost for good.
 */
export class Parted implements SitesChecker {
  readonly name = 'anytime-parted';
  /** The sites that home's log has ended, each with the state that home has to show. */
  readonly atHome = new Map<string, 'left' | 'removed'>();
  /** The sites whose own log has ended the tie. */
  readonly atSites = new Set<string>();
  readonly #asked = { left: new Set<string>(), removed: new Set<string>() };
  /** Home's entries that settle an intent as applied, and those that end a move to a site as done. */
  readonly #applied: Report[] = [];
  readonly #movedOut: Report[] = [];

  at(cluster: string): Observer {
    const ties = new Map<string, Tie>();
    return {
      ...onEntry((report) => {
        const site = cluster === home ? String(report.details['site']) : cluster;
        const tie = ties.get(site) ?? { endIndex: Number.POSITIVE_INFINITY };
        ties.set(site, tie);
        if (report.kind === 'homeLeft' || partingIn(report) !== undefined) this.#onEnd(site, tie, report);
        this.#onEntry(cluster, tie, report);
        const { kind, details } = report;
        if (kind === 'intentApplied') this.#applied.push(report);
        if (details['phase'] === 'done' && details['direction'] === 'out') this.#movedOut.push(report);
      }),
      asked: (_node, _request, operation) => {
        if (operation.type === 'siteRemove') this.#asked.removed.add(operation.site);
        if (operation.type === 'homeLeave') this.#asked.left.add(cluster);
      },
    };
  }

  finish(): void {
    for (const { index: endIndex, text, details } of this.#movedOut) {
      // The id of a move is the index of its first entry.
      const during = this.#applied.filter(({ index }) => index > Number(details['move']) && index < endIndex);
      if (!during.some((each) => each.text.endsWith(`(run ${details['agent']})`)))
        throw new Violation(this.name, `${text}, though the site has not confirmed that the agent runs there`);
    }
  }

  #onEnd(site: string, tie: Tie, { index, kind, text }: Report): void {
    tie.endIndex = Math.min(tie.endIndex, index);
    // At a site, only the text tells a departure from a removal.
    const how = text.includes(' has left') ? 'left' : 'removed';
    if (!this.#asked[how].has(site)) throw new Violation(this.name, `no operator asked for this: ${text}`);
    if (kind === 'homeLeft') this.atSites.add(site);
    else if (this.atHome.get(site) !== 'removed') this.atHome.set(site, how);
  }

  /** Reports come from several nodes, and so in any order. */
  #onEntry(cluster: string, tie: Tie, report: Report): void {
    const isDealing = dealings.has(report.kind) || report.details['intentId'] !== undefined;
    if (isDealing && report.index > (tie.lastDealing?.index ?? 0)) tie.lastDealing = report;
    const { endIndex, lastDealing: last } = tie;
    if (last !== undefined && last.index > endIndex)
      throw new Violation(
        this.name,
        `${cluster} parted in entry ${endIndex}, yet entry ${last.index} says: ${last.text}`,
      );
  }
}
