import { siteLimits } from '../model/limits.ts';
import type { NamedAgent } from '../model/move.ts';
import type { RemovedSite, Site } from '../model/site.ts';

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

  /** The sites' `named`, by agent. Made again after a change. */
  #names: Map<string, { site: string; agent: NamedAgent }> | undefined;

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

  /** The agent at a site to which home has given this name. */
  ofAgent(name: string): { site: Site; agent: NamedAgent } | undefined {
    if (this.#sites.size === 0) return undefined;
    this.#names ??= new Map(
      this.values().flatMap(({ name: site, named = [] }) => named.map((agent) => [agent.id, { site, agent }] as const)),
    );
    const found = this.#names.get(name);
    return found && { site: this.#sites.get(found.site) as Site, agent: found.agent };
  }

  /** The versions of a type's code that agents ran when they moved to a site. Home keeps them for the way back. */
  versionsAway(type: string): number[] {
    const away = this.values().flatMap(({ named = [] }) => named.filter((agent) => agent.type === type));
    return away.flatMap(({ moved }) => (moved === undefined ? [] : [moved.version])).toArray();
  }

  values(): MapIterator<Site> {
    return this.#sites.values();
  }

  /** The fields keep a fixed order, however the record was made: equal states have equal snapshots. */
  set(site: Site): void {
    if (site.named !== this.#sites.get(site.name)?.named) this.#names = undefined;
    const fields = Object.entries(site).sort(([a], [b]) => (a < b ? -1 : 1));
    this.#sites.set(site.name, Object.fromEntries(fields) as unknown as Site);
  }

  remove(site: Site): void {
    this.#sites.delete(site.name);
    this.#names = undefined;
    this.noteRemoved(site);
  }

  noteRemoved({ name, id, secretHash, homeCluster, homeKey, relay, publicKey }: RemovedSite): void {
    this.#removed = [...this.#removed, { name, id, secretHash, homeCluster, homeKey, relay, publicKey }].slice(
      -siteLimits.sitesMax,
    );
  }

  /** Undefined in a cluster that never had a site, whose snapshots stay as they were. */
  encode(): StoredSites | undefined {
    if (this.#sites.size + this.#removed.length === 0) return undefined;
    return { sites: [...this.#sites.values()], removed: this.#removed };
  }

  load(stored: StoredSites | undefined): void {
    this.#sites.clear();
    this.#names = undefined;
    for (const site of stored?.sites ?? []) this.set(site);
    this.#removed = stored?.removed ?? [];
  }
}
