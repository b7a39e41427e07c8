import { fromBytes } from '../../../../node/lib/text.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { home, type SitesChecker } from './sites-checker.ts';

/** The receiver that a task tells its agent to write to. That is the user's data, and may name any agent. */
const addressPattern = /"to":"[^"]*"/g;

/**
 * Nothing of one site reaches another. Frames are the only way into a site, and the name of a site is part of its keys
 * and of the names of all groups and agents that are deployed there, so no frame may have the name of another site.
 */
export class SitesApart implements SitesChecker {
  readonly name = 'anytime-sites-apart';
  readonly #sites: readonly string[];

  constructor(sites: readonly string[]) {
    this.#sites = sites;
  }

  at(cluster: string): Observer {
    if (cluster === home) return {};
    const others = this.#sites.filter((site) => site !== cluster);
    return {
      happened: (node, event) => {
        if (event.type !== 'linkFrame') return;
        const text = fromBytes(event.bytes).replaceAll(addressPattern, '');
        const other = others.find((site) => text.includes(site));
        if (other === undefined) return;
        const at = text.indexOf(other);
        const part = text.slice(Math.max(0, at - 60), at + 60);
        throw new Violation(this.name, `${node} of ${cluster} got a frame about ${other}: ${part}`);
      },
    };
  }
}
