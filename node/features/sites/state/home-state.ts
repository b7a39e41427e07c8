import type { SiteEvent } from '../model/account.ts';
import type { Home } from '../model/home.ts';
import { siteLimits } from '../model/limits.ts';

/** A site's home as a snapshot has it. */
export interface StoredHome {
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
