import { hasEnded, moveLimits, type SiteMove } from '../model/move.ts';

/** The moves between home and its sites, oldest first: all that are under way, and the latest that have ended. */
export class MoveTable {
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
