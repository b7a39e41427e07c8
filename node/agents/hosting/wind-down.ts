import type { Context } from '../../kernel/interface/context.ts';
import { nodeCodeOf, windDown } from '../model/node-code.ts';
import type { CodeHost, InstanceRunner } from './instance-runner.ts';

const requestPrefix = 'wind-down ';
/** After the limit, new calls are held for this much longer. A move that has not happened by then no longer holds them up. */
const holdAfterLimitMs = 10_000;

/** The agent whose code has answered, if the request of a query is that of a wind-down. */
export const agentWindingDown = (request: string): string | undefined =>
  request.startsWith(requestPrefix) ? request.split(' ')[1] : undefined;

/**
 * Lets the model calls of a flow agent finish before the agent leaves this process, which would pay for them again. They
 * run outside of tasks, so the core asks the code by a query, which the code answers once no call is open. The query
 * is also a lease during which the code sends no new call. So nothing has to be undone when a move is given up.
 */
export class WindDown {
  readonly #context: Context;
  readonly #instance: Pick<CodeHost, 'name' | 'assignment'>;
  readonly #runner: Pick<InstanceRunner, 'epoch' | 'isReady' | 'starts'>;
  #sinceMs = 0;
  #wantedMs = Number.NEGATIVE_INFINITY;
  #askedMs = Number.NEGATIVE_INFINITY;
  #deadlineMs = 0;
  /** The latest request that was sent, and the latest that the code has answered. */
  #asked = '';
  #answered = '';

  constructor(
    context: Context,
    instance: Pick<CodeHost, 'name' | 'assignment'>,
    runner: Pick<InstanceRunner, 'epoch' | 'isReady' | 'starts'>,
  ) {
    this.#context = context;
    this.#instance = instance;
    this.#runner = runner;
  }

  /** Whether a wind-down is under way, and has neither found the code without open calls nor reached its limit. */
  get isWaiting(): boolean {
    return (
      this.#isWanted &&
      this.#answered !== this.#request &&
      this.#runner.isReady &&
      this.#context.nowMs < this.#deadlineMs
    );
  }

  get #isWanted(): boolean {
    return this.#context.nowMs - this.#wantedMs < windDown.leaseMs / 2;
  }

  /** An answer to an earlier wind-down, or of code that has started again, says nothing about the calls that have begun since. */
  get #request(): string {
    return `${requestPrefix}${this.#instance.name} ${this.#sinceMs} ${this.#runner.starts}`;
  }

  /** Begins or continues the wind-down. Call it at each tick while the agent is about to leave. */
  want(deadlineMs = Number.POSITIVE_INFINITY): void {
    const { name: agent, assignment } = this.#instance;
    if (nodeCodeOf(assignment.source) !== 'flows') return;
    const { nowMs, out } = this.#context;
    if (!this.#isWanted) {
      this.#sinceMs = nowMs;
      this.#deadlineMs = nowMs + windDown.waitMsMax;
    }
    this.#wantedMs = nowMs;
    this.#deadlineMs = Math.min(this.#deadlineMs, deadlineMs);
    const isDue = this.#asked !== this.#request || nowMs - this.#askedMs >= windDown.leaseMs / 4;
    if (!isDue || !this.#runner.isReady || nowMs > this.#deadlineMs + holdAfterLimitMs) return;
    this.#asked = this.#request;
    this.#askedMs = nowMs;
    const { question } = windDown;
    out.push({ type: 'queryAgent', agent, epoch: this.#runner.epoch, request: this.#request, question });
  }

  onAnswered(request: string): void {
    if (request === this.#request) this.#answered = request;
  }
}
