import type { ServerResponse } from 'node:http';
import type { Outcome, Results } from '../../core/interface/operation.ts';
import { errors } from '../../core/model/errors.ts';
import { asProblem, type Problem, problemOf } from '../json/problem.ts';
import { jsonText, taskText, toSafeJson } from '../json/views.ts';
import { streamHeaders } from './stream-headers.ts';

export interface TaskStreamLimits {
  streamsMax: number;
  /** A comment goes out this often, so that both ends notice a dead connection. */
  heartbeatMs: number;
  /**
   * Limit of the bytes that wait for a slow reader. Above it, progress values are dropped; the result is always sent.
   */
  waitingBytesMax: number;
}

export const taskStreamLimits: TaskStreamLimits = {
  streamsMax: 256,
  heartbeatMs: 15_000,
  waitingBytesMax: 1024 * 1024,
};

type Ask = (progress: (number: number, value: Uint8Array) => void) => Promise<Outcome>;

/**
 * Sends the response to a task as server-sent events (WHATWG HTML, section 9.2): `progress` for each progress value,
 * with its number; `dropped` in place of missing values; then `result` or `error`. Closing the connection does not
 * cancel the task.
 */
export class TaskStreams {
  readonly #limits: TaskStreamLimits;
  readonly #open = new Set<ServerResponse>();

  constructor(limits: TaskStreamLimits) {
    this.#limits = limits;
  }

  /** Throws `backlogFull` if the limit of streams is reached. Call it before the response is hijacked. */
  admit(): void {
    const { streamsMax } = this.#limits;
    if (this.#open.size < streamsMax) return;
    throw errors.backlogFull({ what: 'tasks that are followed at this node', max: streamsMax });
  }

  /** `isWithdrawn`: whether the reader's token is no longer valid. The stream then ends, and the task goes on. */
  async run(
    response: ServerResponse,
    headers: Record<string, string>,
    ask: Ask,
    isWithdrawn: () => boolean,
  ): Promise<void> {
    const { heartbeatMs, waitingBytesMax } = this.#limits;
    // If the client has disconnected already, the task runs all the same.
    if (!response.destroyed) this.#open.add(response);
    response.on('close', () => this.#open.delete(response));
    response.on('error', () => this.#open.delete(response));
    response.writeHead(200, { ...headers, ...streamHeaders });
    response.write(': conclave\n\n');
    const send = (text: string): void => {
      if (response.writableEnded) return;
      // `tokenInvalid` would say that nothing was changed. The client gets that error when it repeats the task.
      if (isWithdrawn()) response.end(errorEvent(problemOf(errors.outcomeUnknown({ what: 'task' }))));
      else response.write(text);
    };
    const heartbeat = setInterval(() => send(': still here\n\n'), heartbeatMs).unref();
    try {
      const heard = new Heard();
      const outcome = await ask((number, value) => {
        if (response.writableLength > waitingBytesMax || response.destroyed) return heard.miss(number);
        send(droppedEvent(heard.take(number)) + eventText('progress', jsonText(value), number));
      });
      send(droppedEvent(heard.missedCount) + lastEvent(outcome));
      response.end();
    } finally {
      clearInterval(heartbeat);
    }
  }

  close(): void {
    for (const response of this.#open) response.destroy();
  }
}

/**
 * Counts the progress values that a client missed. A number that is not higher than the last one means that the task
 * was started again.
 */
class Heard {
  #last = 0;
  #missedCount = 0;

  /** Number of values that were lost or dropped since the last one sent. */
  get missedCount(): number {
    return this.#missedCount;
  }

  miss(number: number): void {
    this.#missedCount += number > this.#last ? number - this.#last : number;
    this.#last = number;
  }

  /** Notes a value that is sent. Returns how many values before it the client missed. */
  take(number: number): number {
    this.miss(number);
    const missed = this.#missedCount - 1;
    this.#missedCount = 0;
    return missed;
  }
}

const droppedEvent = (count: number): string => (count === 0 ? '' : eventText('dropped', `{"count":${count}}`));

function lastEvent(outcome: Outcome): string {
  if (outcome.ok) return eventText('result', taskText(outcome.result as Results['task']));
  return errorEvent(asProblem(outcome.error));
}

const errorEvent = ({ status, body }: Problem): string => eventText('error', toSafeJson({ status, ...body }));

/** Formats an event. Each line of the text becomes a `data` line of the same event. */
function eventText(event: string, data: string, id?: number): string {
  const lines = data.split(/\r\n|\r|\n/).map((line) => `data: ${line}\n`);
  return `event: ${event}\n${id === undefined ? '' : `id: ${id}\n`}${lines.join('')}\n`;
}
