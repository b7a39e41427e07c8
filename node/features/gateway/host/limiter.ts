import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { Allowance, limitsOf } from '../loans.ts';
import type { Provider, Share } from '../schemas.ts';
import { Refusal } from './replies.ts';

/** Corrects the estimate of a call by the tokens that it has used. */
export type Settle = (realTokens: number) => void;

export interface LimiterInit {
  provider: string;
  node: NodeId;
  ask(operation: Operation): Promise<Outcome>;
  nowMs(): number;
}

interface Waiter {
  estimatedTokens: number;
  cost: Share;
  limits: Share;
  untilMs: number;
  resolve(settle: Settle): void;
  reject(refusal: Refusal): void;
}

const askAgainMs = 1_000;
const retryAfterMsMax = 600_000;
/** The turns of refused calls may always spread over this time. */
const spreadMsMin = 60_000;
/** A series of refusals ends if there is no further one for this long after the last turn. */
const calmMs = 15_000;

/** Keeps this node's calls of one provider within its loans, and borrows ahead so that calls seldom wait. */
export class Limiter {
  readonly #init: LimiterInit;
  readonly #allowance = new Allowance();
  #waiting: Waiter[] = [];
  #isAsking = false;
  #askFromMs = 0;
  /** The leader expects no room before this time for a call of `#askedTokens`. */
  #freeFromMs = 0;
  #askedTokens = 0;
  /** The time that the last refused call was told. */
  #lastTurnMs = Number.NEGATIVE_INFINITY;
  #refusingSinceMs = 0;

  constructor(init: LimiterInit) {
    this.#init = init;
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0;
  }

  /** Rejects with a `Refusal` if the call cannot begin within `waitMs`. */
  take(provider: Provider, tokens: number, waitMs: number): Promise<Settle> {
    const limits = limitsOf(provider);
    // A call that is larger than the limit would wait for ever.
    const cost = { requests: 1, tokens: Math.min(tokens, limits.tokens) };
    const untilMs = this.#init.nowMs() + waitMs;
    return new Promise((resolve, reject) => {
      this.#waiting.push({ estimatedTokens: tokens, cost, limits, untilMs, resolve, reject });
      this.follow();
    });
  }

  /** To be called each second. */
  follow(): void {
    const { provider, node, ask } = this.#init;
    const nowMs = this.#init.nowMs();
    this.#serve(nowMs);
    if (this.#isAsking || nowMs < this.#askFromMs) return;
    const waiting = this.#waiting.map(({ cost }) => cost.tokens);
    const borrowing = this.#allowance.next(waiting, nowMs);
    if (borrowing === undefined) return;
    this.#isAsking = true;
    void ask({ type: 'borrow', provider, node, ...borrowing }).then((outcome) => {
      if (!outcome.ok) this.#allowance.owe(borrowing.excessTokens);
      this.#onAnswer(outcome as Outcome<'borrow'>, nowMs, waiting[0]);
    });
  }

  #onAnswer(outcome: Outcome<'borrow'>, askedMs: number, neededTokens: number | undefined): void {
    const wasNeeded = neededTokens !== undefined;
    const nowMs = this.#init.nowMs();
    const { loan, waitMs } = outcome.ok ? outcome.result : { loan: undefined, waitMs: 0 };
    this.#isAsking = false;
    if (loan !== undefined) this.#allowance.add(loan.id, loan, askedMs);
    if (wasNeeded) [this.#freeFromMs, this.#askedTokens] = [nowMs + waitMs, neededTokens];
    if (loan === undefined && (wasNeeded || !outcome.ok)) this.#askFromMs = nowMs + askAgainMs;
    // Borrowing ahead is tried again by the next call or second.
    if (this.#waiting.length > 0) this.follow();
  }

  #serve(nowMs: number): void {
    // Limits change and loans come back, so the leader's word holds only until it may be asked again.
    const wordMs = nowMs < this.#askFromMs ? this.#freeFromMs : nowMs;
    let isBlocked = false;
    this.#waiting = this.#waiting.filter((waiter) => {
      // A much smaller call may find room, so it waits for its own answer.
      const hopeFromMs = 2 * waiter.cost.tokens < this.#askedTokens ? nowMs : wordMs;
      const settle = isBlocked ? undefined : this.#allowance.take(waiter.cost.tokens, nowMs);
      if (settle !== undefined) waiter.resolve(settle);
      else if (waiter.untilMs < hopeFromMs) waiter.reject(this.#refusal(waiter, nowMs));
      else isBlocked = true;
      return settle === undefined && waiter.untilMs >= hopeFromMs;
    });
  }

  /**
   * Refused calls are told to come back at the pace of the limit, and not all at once. Many never come back, so the turns
   * spread no further than the refusals have lasted: a burst delays others by a minute, and a long queue backs off.
   */
  #refusal(waiter: Waiter, nowMs: number): Refusal {
    const { cost, limits } = waiter;
    const paceMs = 60_000 * Math.max(cost.requests / limits.requests, cost.tokens / limits.tokens);
    if (nowMs > this.#lastTurnMs + calmMs) this.#refusingSinceMs = nowMs;
    const earliestMs = Math.max(this.#freeFromMs, nowMs + askAgainMs);
    const latestMs = earliestMs + Math.max(spreadMsMin, nowMs - this.#refusingSinceMs);
    this.#lastTurnMs = Math.min(Math.max(this.#lastTurnMs + paceMs, earliestMs), latestMs, nowMs + retryAfterMsMax);
    return new Refusal(429, 'rate_limit_exceeded', whyRefused(this.#init.provider, waiter), this.#lastTurnMs - nowMs);
  }
}

/** No room is kept for a large call: that would stop the calls of all nodes for a minute, for one that may not come back. */
function whyRefused(provider: string, { estimatedTokens, limits }: Waiter): string {
  const raise = 'or raise the limit with "conclave provider set".';
  if (2 * estimatedTokens <= limits.tokens) {
    const cause = `The cluster's limit for the provider "${provider}" is used up, or the leader does not answer.`;
    return `${cause} No provider was asked. Try again later, ${raise}`;
  }
  const others = estimatedTokens < limits.tokens ? 'with few' : 'without';
  return (
    `The call is estimated at ${estimatedTokens} tokens, and the cluster's limit for the provider "${provider}" is ` +
    `${limits.tokens} a minute. It can begin only after a minute ${others} other calls, and while the leader answers. ` +
    `No provider was asked. Lower its max_tokens, shorten the request, ${raise}`
  );
}
