import type { ServerResponse } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { problemOf } from '../../../http/json/problem.ts';
import { toSafeJson } from '../../../http/json/views.ts';
import { eventText, resumableGreeting, SseWriter } from '../../../http/streams/sse.ts';
import { errors } from '../../../kernel/model/errors.ts';
import type { EventPage } from '../../flows/model/views.ts';
import { runEventJson } from './run-json.ts';

type ReadPage = (after: number) => Promise<EventPage>;

/**
 * Lets the followers of a run that are at the same position share one query. A page may have 1 MiB, and a copy for each
 * follower would overflow the connection to the agent's host. Only queries in flight take memory.
 */
class SharedPages {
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

export interface RunStreamLimits {
  streamsMax: number;
  /** A comment goes out this often, so that both ends notice a dead connection. The token is checked as often. */
  heartbeatMs: number;
  /** A reader that takes nothing for this long is disconnected. */
  stalledMsMax: number;
  /** Pause after the agent did not answer. */
  retryMs: number;
}

export const runStreamLimits: RunStreamLimits = {
  streamsMax: 1_024,
  heartbeatMs: 5_000,
  stalledMsMax: 60_000,
  retryMs: 250,
};

interface RunSource {
  /** Equal for all readers of one run, and for no others. */
  key: string;
  /** The position of the last event that the reader has. */
  after: number;
  events(after: number, waitMs: number): Promise<EventPage>;
  /** Why the reader may read no longer; undefined while it may. */
  refusal(): Error | undefined;
}

/** The query of a reader that has gone stays at the agent for at most this long. */
const waitMs = 10_000;

/**
 * Sends the events of runs as server-sent events. The next page is asked for when the reader
 * has taken the last one, so the journal is the only queue.
 */
export class RunStreams {
  readonly #limits: RunStreamLimits;
  readonly #open = new Set<SseWriter>();
  readonly #pages = new SharedPages();

  constructor(limits: RunStreamLimits) {
    this.#limits = limits;
  }

  /** Throws `backlogFull` if the limit of streams is reached. Call it before the response is hijacked. */
  admit(): void {
    const { streamsMax } = this.#limits;
    if (this.#open.size < streamsMax) return;
    throw errors.backlogFull({ what: 'runs that are followed at this node', max: streamsMax });
  }

  async follow(response: ServerResponse, headers: Record<string, string>, source: RunSource): Promise<void> {
    const { heartbeatMs, stalledMsMax } = this.#limits;
    const writer: SseWriter = new SseWriter(response, headers, {
      heartbeatMs,
      stalledMsMax,
      onBeat: () => mayGoOn(writer, source),
      onClose: () => this.#open.delete(writer),
    });
    this.#open.add(writer);
    writer.write(resumableGreeting);
    await this.#send(writer, source).catch((error) => fail(writer, error));
  }

  /** Readers take an end without `over` as the sign to resume at another node. */
  close(): void {
    for (const writer of this.#open) writer.end();
  }

  async #send(writer: SseWriter, source: RunSource): Promise<void> {
    const pageAfter = this.#pages.forFollower(source.key, (after) => source.events(after, waitMs));
    let position = source.after;
    while (writer.isOpen) {
      const page = await pageAfter(position).catch((error) => this.#waitOut(error));
      if (!mayGoOn(writer, source) || page === undefined) continue;
      const texts = page.events.map((event) => eventText(JSON.stringify(runEventJson(event)), event.type, ++position));
      if (page.isOver) writer.end(texts.join('') + eventText('{}', 'over'));
      else if (texts.length > 0) await writer.send(texts.join(''));
    }
  }

  /** An agent that is recovered or moved answers again later. Throws any other error. */
  async #waitOut(error: unknown): Promise<undefined> {
    if (![429, 503, 504].includes(problemOf(error).status)) throw error;
    return delay(this.#limits.retryMs, undefined, { ref: false });
  }
}

/** Ends the stream if the reader may read no longer. */
function mayGoOn(writer: SseWriter, source: RunSource): boolean {
  const refusal = source.refusal();
  if (refusal !== undefined) fail(writer, refusal);
  return writer.isOpen;
}

function fail(writer: SseWriter, error: unknown): void {
  const { status, body } = problemOf(error);
  writer.end(eventText(toSafeJson({ status, ...body }), 'error'));
}
