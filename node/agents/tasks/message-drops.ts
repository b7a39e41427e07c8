import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Address } from './agent-outputs.ts';

/**
 * Dropped messages that are reported per agent and host within a minute. The first report after that minute says how
 * many others there were.
 */
export const dropsReportedMax = 8;
const spanMs = 60_000;

/** A message that no agent will handle, and for whose answer nobody waits. */
export interface Dropped {
  /** Id of the message, if it was already under way. */
  task?: string;
  to: Address;
  /** Error code, as in `errors`. */
  code: string;
  message: string;
}

/**
 * Reports an agent's dropped messages to operators. The agent itself asked for no answers, so it does not learn of
 * them.
 */
export class MessageDrops {
  readonly #context: Context;
  readonly #agent: string;
  #sinceMs = Number.NEGATIVE_INFINITY;
  #reportedCount = 0;
  #unreportedCount = 0;

  constructor(context: Context, agent: string) {
    this.#context = context;
    this.#agent = agent;
  }

  report({ task, to, code, message }: Dropped): void {
    const { nowMs } = this.#context;
    if (nowMs - this.#sinceMs >= spanMs) {
      this.#sinceMs = nowMs;
      this.#reportedCount = 0;
    }
    if (this.#reportedCount >= dropsReportedMax) {
      this.#unreportedCount += 1;
      return;
    }
    this.#reportedCount += 1;
    const text = `a message from ${this.#agent} to ${nameOf(to)} was dropped: ${message}`;
    const more = this.#unreportedCount > 0 ? { untold: this.#unreportedCount } : {};
    this.#unreportedCount = 0;
    reportLocally(this.#context, 'letterDropped', text, {
      agent: this.#agent,
      to: nameOf(to),
      code,
      ...(task !== undefined && { task }),
      ...more,
    });
  }
}

function nameOf(to: Address): string {
  if (typeof to === 'string') return to;
  if ('topic' in to) return `topic ${to.topic}`;
  if (!('type' in to)) return 'container' in to ? `container ${to.container}` : 'all containers';
  return to.key === undefined ? `type ${to.type}` : `type ${to.type}, key ${to.key}`;
}
