import type { ServerResponse } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { errors } from '../../core/model/errors.ts';
import type { EventPage } from '../../flows/model/views.ts';
import { problemOf } from '../json/problem.ts';
import { runEventJson } from '../json/run-json.ts';
import { toSafeJson } from '../json/views.ts';
import { SharedPages } from './shared-pages.ts';
import { streamHeaders } from './stream-headers.ts';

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

export interface RunSource {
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
 * Sends the events of runs as server-sent events (WHATWG HTML, section 9.2). The next page is asked for when the reader
 * has taken the last one, so the journal is the only queue.
 */
export class RunStreams {
  readonly #limits: RunStreamLimits;
  readonly #open = new Set<ServerResponse>();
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
    // The client may have disconnected while its run was looked for.
    if (response.destroyed) return;
    const heartbeat = setInterval(() => {
      if (mayGoOn(response, source) && !response.writableNeedDrain) response.write(': still here\n\n');
    }, this.#limits.heartbeatMs).unref();
    const forget = (): void => {
      clearInterval(heartbeat);
      this.#open.delete(response);
    };
    this.#open.add(response.on('close', forget).on('error', forget));
    response.writeHead(200, { ...headers, ...streamHeaders });
    response.write(': conclave\nretry: 1000\n\n');
    await this.#send(response, source).catch((error) => fail(response, error));
  }

  /** Readers take an end without `over` as the sign to resume at another node. */
  close(): void {
    for (const response of this.#open) response.end();
  }

  async #send(response: ServerResponse, source: RunSource): Promise<void> {
    const pageAfter = this.#pages.forFollower(source.key, (after) => source.events(after, waitMs));
    let position = source.after;
    while (isOpen(response)) {
      const page = await pageAfter(position).catch((error) => this.#waitOut(error));
      if (!mayGoOn(response, source) || page === undefined) continue;
      const texts = page.events.map(
        (event) => `id: ${++position}\nevent: ${event.type}\ndata: ${JSON.stringify(runEventJson(event))}\n\n`,
      );
      if (page.isOver) response.end(`${texts.join('')}event: over\ndata: {}\n\n`);
      else if (texts.length > 0 && !response.write(texts.join(''))) await this.#drained(response);
    }
  }

  /** An agent that is recovered or moved answers again later. Throws any other error. */
  async #waitOut(error: unknown): Promise<undefined> {
    if (![429, 503, 504].includes(problemOf(error).status)) throw error;
    return delay(this.#limits.retryMs, undefined, { ref: false });
  }

  #drained(response: ServerResponse): Promise<void> {
    return new Promise((resolve) => {
      const stalled = setTimeout(() => response.destroy(), this.#limits.stalledMsMax).unref();
      const done = (): void => {
        clearTimeout(stalled);
        response.off('drain', done).off('close', done);
        resolve();
      };
      response.on('drain', done).on('close', done);
    });
  }
}

const isOpen = (response: ServerResponse): boolean => !response.writableEnded && !response.destroyed;

/** Ends the stream if the reader may read no longer. */
function mayGoOn(response: ServerResponse, source: RunSource): boolean {
  const refusal = source.refusal();
  if (refusal !== undefined) fail(response, refusal);
  return isOpen(response);
}

function fail(response: ServerResponse, error: unknown): void {
  const { status, body } = problemOf(error);
  if (isOpen(response)) response.end(`event: error\ndata: ${toSafeJson({ status, ...body })}\n\n`);
}
