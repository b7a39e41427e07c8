import { siteLimits } from '../../model/sites/limits.ts';
import type { RemovedSite, Site } from '../../model/sites/site.ts';

/** The sites as a snapshot has them. */
export interface StoredSites {
  sites: Site[];
  removed: RemovedSite[];
}

/** The sites of a home, by name. Records are replaced, never changed. */
export class SiteTable {
  readonly #sites = new Map<string, Site>();
  /** The latest removed sites, oldest first. */
  #removed: RemovedSite[] = [];

  get size(): number {
    return this.#sites.size;
  }

  get(name: string): Site | undefined {
    return this.#sites.get(name);
  }

  withId(id: string): Site | undefined {
    return this.values().find((site) => site.id === id);
  }

  removedWithId(id: string): RemovedSite | undefined {
    return this.#removed.find((site) => site.id === id);
  }

  values(): MapIterator<Site> {
    return this.#sites.values();
  }

  /** The fields keep a fixed order, however the record was made: equal states have equal snapshots. */
  set(site: Site): void {
    const fields = Object.entries(site).sort(([a], [b]) => (a < b ? -1 : 1));
    this.#sites.set(site.name, Object.fromEntries(fields) as unknown as Site);
  }

  remove(site: Site): void {
    this.#sites.delete(site.name);
    this.noteRemoved(site);
  }

  noteRemoved({ name, id, secretHash, homeKey, relay, publicKey }: RemovedSite): void {
    this.#removed = [...this.#removed, { name, id, secretHash, homeKey, relay, publicKey }].slice(-siteLimits.sitesMax);
  }

  /** Undefined in a cluster that never had a site, whose snapshots stay as they were. */
  encode(): StoredSites | undefined {
    if (this.#sites.size + this.#removed.length === 0) return undefined;
    return { sites: [...this.#sites.values()], removed: this.#removed };
  }

  load(stored: StoredSites | undefined): void {
    this.#sites.clear();
    for (const site of stored?.sites ?? []) this.set(site);
    this.#removed = stored?.removed ?? [];
  }
}
