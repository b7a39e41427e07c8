import type { Need } from './need.ts';
import type { Reason } from './reason.ts';
import type { SiteStanding } from './strategy.ts';

/** Number of agents of a type on each site, and the sites that may take another one. */
export class SiteSpread {
  readonly #counts: ReadonlyMap<string, number>;
  readonly #least: number;
  readonly #most: number;
  /** Whether there is an eligible site. */
  readonly #isOpen: boolean;

  /** `eligible`: sites with a node that could take the agent if it had room. */
  constructor(counts: ReadonlyMap<string, number>, eligible: Iterable<string>) {
    this.#counts = counts;
    let least = Number.POSITIVE_INFINITY;
    let most = 0;
    for (const site of eligible) {
      const count = counts.get(site) ?? 0;
      least = Math.min(least, count);
      most = Math.max(most, count);
    }
    this.#isOpen = least !== Number.POSITIVE_INFINITY;
    this.#least = Math.min(least, most);
    this.#most = most;
  }

  standing(site: string): SiteStanding {
    return { count: this.#counts.get(site) ?? 0, least: this.#least, most: this.#most };
  }

  /** Why the limit per site excludes the nodes of a site; undefined when it does not. */
  whyNot(site: string, { spread }: Need): Reason | undefined {
    const skewMax = spread?.skewMax;
    const { count, least } = this.standing(site);
    if (skewMax === undefined || count + 1 - least <= skewMax) return undefined;
    return { code: 'spread', site, count, least, skewMax };
  }
  /**
   * Number of agents of the type that must leave a site before another one may be placed there. `more`: agents to add
   * to the current count first.
   */
  excess(site: string, { spread }: Need, more: number): number {
    if (spread?.skewMax === undefined || !this.#isOpen) return 0;
    const { count, least } = this.standing(site);
    return Math.max(0, count + more + 1 - least - spread.skewMax);
  }
}
