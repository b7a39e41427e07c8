import type { Slice } from '../../kernel/registry.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { siteLimits } from './limits.ts';
import type { Home, RemovedSite, Site, SiteEvent } from './model.ts';
import { hasEnded, moveLimits, type NamedAgent, type SiteMove } from './model.ts';

/** The sites as a snapshot has them. */
interface StoredSites {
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

/** A site's home as a snapshot has it. */
interface StoredHome {
  record: Home;
  agents: string[];
  groups: string[];
  types: string[];
  events: SiteEvent[];
  eventsFrom: number;
}

/** What a site keeps of its home: the record, what belongs to home, and the events that home has not acknowledged. */
export class HomeState {
  /** Undefined in a cluster that is no site. */
  record: Home | undefined;
  /** The agents that home deployed or moved here, until they are gone. Home reaches no others. */
  readonly agents = new Set<string>();
  readonly groups = new Set<string>();
  /** The types whose code is from home. */
  readonly types = new Set<string>();
  #events: SiteEvent[] = [];
  #eventsFrom = 1;

  /** Number of the oldest event that is kept, or of the next one. */
  get eventsFrom(): number {
    return this.#eventsFrom;
  }

  /** Number of the latest event; 0 before the first. */
  get lastEvent(): number {
    return this.#eventsFrom + this.#events.length - 1;
  }

  /** When the backlog is full, its oldest event is lost. Home sees the gap in the numbers. */
  addEvent(event: SiteEvent): void {
    this.#events.push(event);
    if (this.#events.length > siteLimits.eventsMax) this.acknowledge(this.#eventsFrom);
  }

  /** The oldest events with a number above `after`, as many as a frame takes. */
  eventsAfter(after: number): { events: SiteEvent[]; eventsFrom: number } {
    const skipped = Math.max(0, after + 1 - this.#eventsFrom);
    const events = this.#events.slice(skipped, skipped + siteLimits.frameEventsMax);
    return { events, eventsFrom: this.#eventsFrom + skipped };
  }

  /** Drops the events up to a number. Home is ahead only of a site that has lost history: its events are renumbered. */
  acknowledge(through: number): void {
    if (through < this.#eventsFrom) return;
    if (through <= this.lastEvent) this.#events.splice(0, through + 1 - this.#eventsFrom);
    this.#eventsFrom = through + 1;
  }

  encode(): StoredHome | undefined {
    const { record, agents, groups, types, eventsFrom } = this;
    return (
      record && {
        record,
        agents: [...agents],
        groups: [...groups],
        types: [...types],
        events: this.#events,
        eventsFrom,
      }
    );
  }

  /** Without `stored`, the cluster has no home, and all agents are its owner's. */
  load(stored: StoredHome | undefined): void {
    this.record = stored?.record;
    for (const field of ['agents', 'groups', 'types'] as const) {
      this[field].clear();
      for (const name of stored?.[field] ?? []) this[field].add(name);
    }
    this.#events = [...(stored?.events ?? [])];
    this.#eventsFrom = stored?.eventsFrom ?? 1;
  }
}

/** The moves between home and its sites, oldest first: all that are under way, and the latest that have ended. */
class MoveTable {
  #moves: readonly SiteMove[] = [];
  #open: readonly SiteMove[] = [];

  /** The moves that have not ended. */
  get open(): readonly SiteMove[] {
    return this.#open;
  }

  get(id: number): SiteMove | undefined {
    return this.#moves.find((move) => move.id === id);
  }

  /** An agent has more than one only while other sites are still to be told of aborted moves. */
  openOf(agent: string): SiteMove[] {
    return this.#open.filter((move) => move.agent === agent);
  }

  latestOf(agent: string): SiteMove | undefined {
    return this.#moves.findLast((move) => move.agent === agent);
  }

  /** The fields keep a fixed order, however the record was made: equal states have equal snapshots. */
  set({ id, agent, site, siteId, direction, phase, sinceMs, source, reason }: SiteMove): void {
    const move = { id, agent, site, siteId, direction, phase, sinceMs, source, reason };
    const others = this.#moves.filter((other) => other.id !== id);
    const forgotten = hasEnded(move) ? others.filter(hasEnded).slice(0, 1 - moveLimits.endedMax) : [];
    this.load([...others.filter((other) => !forgotten.includes(other)), move].sort((a, b) => a.id - b.id));
  }

  /** Undefined in a cluster that never moved an agent, whose snapshots stay as they were. */
  encode(): readonly SiteMove[] | undefined {
    return this.#moves.length === 0 ? undefined : this.#moves;
  }

  load(moves: readonly SiteMove[] = []): void {
    this.#moves = moves;
    this.#open = moves.filter((move) => !hasEnded(move));
  }
}

/** The slice of sites. A cluster may be a home and a site at once. */
export class SitesState implements Slice {
  readonly sites = new SiteTable();
  readonly home = new HomeState();
  readonly moves = new MoveTable();

  /** Without keys the records stay, so that a restore can name the links that it cannot take over. */
  encode(_blocks?: Uint8Array[], omitsKeys = false): StoredSlice | undefined {
    const [table, home, moves] = [this.sites.encode(), this.home.encode(), this.moves.encode()];
    if ((table ?? home ?? moves) === undefined) return undefined;
    if (!omitsKeys) return { table, home, moves };
    const keyless = (site: Site): Site => ({ ...site, homeKey: '', secretHash: '', relay: undefined });
    return {
      table: table && { sites: table.sites.map(keyless), removed: [] },
      // The address of a relay may have its secret.
      home: home && { ...home, record: { ...home.record, credentials: '', addresses: [] } },
      moves,
    };
  }

  load({ table, home, moves }: StoredSlice = {}): void {
    this.sites.load(table);
    this.home.load(home);
    this.moves.load(moves);
  }
}

interface StoredSlice {
  table?: StoredSites | undefined;
  home?: StoredHome | undefined;
  moves?: readonly SiteMove[] | undefined;
}

const sliceOf = ({ slices }: ClusterState): SitesState => slices['sites'] as SitesState;
export const sitesOf = (state: ClusterState): SiteTable => sliceOf(state).sites;
export const homeOf = (state: ClusterState): HomeState => sliceOf(state).home;
export const movesOf = (state: ClusterState): MoveTable => sliceOf(state).moves;

/** Whether a record from a backup has the keys of its link. */
export const hasKeys = (link: Pick<Site, 'homeKey'> | Home): boolean =>
  ('homeKey' in link ? link.homeKey : link.credentials) !== '';

/** Where an agent runs that home knows by a name. */
export interface AtSite {
  site: Site;
  /** The agent under the name that it has there. */
  agent: NamedAgent;
}

/**
 * The agent at a site that a name means at home: a name that home has given to it, or `<site>:<agent>`. A given name
 * comes before a record of home, which is the sealed copy of a move then.
 */
export function atSite(state: ClusterState, name: string): AtSite | undefined {
  const sites = sitesOf(state);
  if (sites.size === 0) return undefined;
  const named = sites.ofAgent(name);
  const colon = name.indexOf(':');
  if (named !== undefined || colon === -1 || state.agents.has(name)) return named;
  const site = sites.get(name.slice(0, colon));
  const agent = site?.status?.agents.find(({ id }) => id === name.slice(colon + 1));
  return site && agent && { site, agent: { id: agent.id, type: agent.type } };
}

/** Whether a move decides about the agent, so that it must not be deleted. */
export const isMoving = (state: ClusterState, agent: string): boolean =>
  movesOf(state)
    .openOf(agent)
    .some(({ phase, direction }) => phase !== 'aborting' || direction === 'in');
