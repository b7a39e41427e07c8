import type { ServerResponse } from 'node:http';
import type { Outcome, Results } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { asProblem, type Problem, problemOf } from '../json/problem.ts';
import { jsonText, taskText, toSafeJson } from '../json/views.ts';
import { eventText, greeting, SseWriter } from './sse.ts';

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
 * Sends the response to a task as server-sent events: `progress` for each progress value,
 * with its number; `dropped` in place of missing values; then `result` or `error`. Closing the connection does not
 * cancel the task.
 */
export class TaskStreams {
  readonly #limits: TaskStreamLimits;
  readonly #open = new Set<SseWriter>();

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
    const endIfWithdrawn = (): void => {
      // `tokenInvalid` would say that nothing was changed. The client gets that error when it repeats the task.
      if (isWithdrawn()) writer.end(errorEvent(problemOf(errors.outcomeUnknown({ what: 'task' }))));
    };
    const onClose = (): void => void this.#open.delete(writer);
    // If the client has disconnected already, the task runs all the same.
    const writer = new SseWriter(response, headers, { heartbeatMs, onBeat: endIfWithdrawn, onClose });
    this.#open.add(writer);
    writer.write(greeting);
    const heard = new Heard();
    const onProgress = (number: number, value: Uint8Array): void => {
      if (response.writableLength > waitingBytesMax || !writer.isOpen) return heard.miss(number);
      endIfWithdrawn();
      writer.write(droppedEvent(heard.take(number)) + eventText(jsonText(value), 'progress', number));
    };
    const last = await Promise.try(ask, onProgress).then(lastEvent, (error) => errorEvent(problemOf(error)));
    endIfWithdrawn();
    writer.end(droppedEvent(heard.missedCount) + last);
  }

  close(): void {
    for (const writer of this.#open) writer.destroy();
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

const droppedEvent = (count: number): string => (count === 0 ? '' : eventText(`{"count":${count}}`, 'dropped'));

function lastEvent(outcome: Outcome): string {
  if (outcome.ok) return eventText(taskText(outcome.result as Results['task']), 'result');
  return errorEvent(asProblem(outcome.error));
}

const errorEvent = ({ status, body }: Problem): string => eventText(toSafeJson({ status, ...body }), 'error');
