import { newId } from './connection.ts';

/** The header `Date` has whole seconds, and an answer may be slow. */
const toleranceMs = 60_000;

/**
 * Makes ids for tasks and runs that carry their time, in the format of `node/lib/timed-id.ts`. An agent refuses such an id when
 * it is too old to be remembered, so the time is that of the cluster wherever this machine's clock differs from it.
 */
export class TimedIds {
  #offsetMs = 0;

  /** Takes the header `Date` of a node's response. */
  note(date: string | undefined): void {
    const offsetMs = Date.parse(date ?? '') - Date.now();
    if (!Number.isNaN(offsetMs)) this.#offsetMs = Math.abs(offsetMs) > toleranceMs ? offsetMs : 0;
  }

  next(): string {
    const time = Math.max(0, Date.now() + this.#offsetMs)
      .toString(16)
      .padStart(12, '0');
    const random = newId();
    return `${time.slice(0, 8)}-${time.slice(8)}-8c1a-b${random.slice(0, 3)}-${random.slice(3, 15)}`;
  }

  /**
   * Sends a request under a new id. `wasNeverRun`: the error says that the id has expired, and no attempt can have taken
   * effect. Then this clock is behind, which the refusal corrects for later ids, or the cluster's clocks once ran ahead. An id
   * without a time passes in both cases.
   */
  async use<T>(send: (id: string) => Promise<T>, wasNeverRun: (error: unknown) => boolean): Promise<T> {
    try {
      return await send(this.next());
    } catch (error) {
      if (wasNeverRun(error)) return send(newId());
      throw error;
    }
  }
}
