import type { EventPage } from '../../flows/model/views.ts';

type ReadPage = (after: number) => Promise<EventPage>;

/**
 * Lets the followers of a run that are at the same position share one query. A page may have 1 MiB, and a copy for each
 * follower would overflow the connection to the agent's host. Only queries under way take memory.
 */
export class SharedPages {
  /** By position and run. `number` counts the queries from 1 as they begin. */
  readonly #underWay = new Map<string, { number: number; page: Promise<EventPage> }>();
  #begunCount = 0;

  /** How a follower that connects now reads its pages. `read` is not called for a page that it gets from another one. */
  forFollower(run: string, read: ReadPage): ReadPage {
    const earlierCount = this.#begunCount;
    return async (after) => {
      const key = `${after} ${run}`;
      const { number, page } = this.#underWay.get(key) ?? {
        number: ++this.#begunCount,
        page: read(after).finally(() => this.#underWay.delete(key)),
      };
      this.#underWay.set(key, { number, page });
      const { events, isOver } = await page;
      // An ended run can be retried, so only a query that began after the follower connected may end its stream.
      return { events, isOver: isOver && number > earlierCount };
    };
  }
}
