import { type Borrowing, covers, loanMs, noShare, plus, type Share, shareOf } from './loans.ts';

interface Held {
  id: number;
  lent: Share;
  used: Share;
  untilMs: number;
}

export const returnedMax = 64;
/** A node with calls asks for its next loan this long before its last one ends. */
const renewBeforeMs = 1_500;
/** A node borrows ahead for this long after its last call. */
const demandMs = 10_000;
/** Each request is an entry of the log, so lowered loans alone cause one only after this time without any. */
const lowerAfterMs = 2_000;

/** The loans of one node from the limits of one provider, and how much of them it needs next. */
export class Allowance {
  #held: Held[] = [];
  /** Returned loans of which a call has since used less than its estimate. The book takes the amount that it is told last. */
  readonly #lowered = new Set<Held>();
  #toldMs = 0;
  #excessTokens = 0;
  /** The calls of the last seconds, in one entry for each second. */
  #recent: (Share & { second: number })[] = [];

  /** Takes one request with its estimated tokens. Returns the function that settles the real number, or undefined. */
  take(tokens: number, nowMs: number): ((realTokens: number) => void) | undefined {
    const cost = { requests: 1, tokens };
    const held = this.#held.find((one) => nowMs < one.untilMs && covers(one.lent, plus(one.used, cost)));
    if (held === undefined) return undefined;
    held.used = plus(held.used, cost);
    const second = Math.floor(nowMs / 1_000);
    const before = this.#recent.at(-1)?.second === second ? this.#recent.pop() : undefined;
    this.#recent = [...this.#recentAt(nowMs), { second, ...plus(before ?? noShare, cost) }];
    return (realTokens) => {
      if (realTokens > tokens) this.#excessTokens += realTokens - tokens;
      else held.used = plus(held.used, { requests: 0, tokens: realTokens - tokens });
      if (realTokens < tokens && !this.#held.includes(held)) this.#lowered.add(held);
    };
  }

  /** `askedMs`: when the node asked for the loan, which is before any node has applied it. */
  add(id: number, lent: Share, askedMs: number): void {
    this.#held.push({ id, lent, used: noShare, untilMs: askedMs + loanMs });
  }

  /** Keeps the excess of a failed request for the next one. If the log has it after all, it counts again, which is safe. */
  owe(excessTokens: number): void {
    this.#excessTokens += excessTokens;
  }

  /**
   * What to tell the leader now; undefined if there is nothing. `waiting`: the tokens of the calls that `take` has refused.
   * The returned loans are given up by this call.
   */
  next(waiting: readonly number[], nowMs: number): Omit<Borrowing, 'provider' | 'node'> | undefined {
    const recent = this.#recentAt(nowMs).reduce(plus, noShare);
    const left = this.#held
      .filter(({ untilMs }) => untilMs - nowMs > renewBeforeMs)
      .reduce((sum, { lent, used }) => shareOf((unit) => sum[unit] + lent[unit] - used[unit]), noShare);
    const isLow = shareOf((unit) => recent[unit] / 8 - left[unit]);
    const wants = waiting.length > 0 || isLow.requests > 0 || isLow.tokens > 0;
    const isOver = ({ untilMs }: Held): boolean => waiting.length > 0 || nowMs >= untilMs;
    const isLoweringDue = this.#lowered.size > 0 && nowMs - this.#toldMs >= lowerAfterMs;
    if (!wants && !this.#held.some(isOver) && this.#excessTokens === 0 && !isLoweringDue) return undefined;
    const over = [...this.#held.filter(isOver), ...this.#lowered].slice(0, returnedMax);
    for (const held of over) this.#lowered.delete(held);
    this.#toldMs = nowMs;
    this.#held = this.#held.filter((held) => !over.includes(held));
    const excessTokens = this.#excessTokens;
    this.#excessTokens = 0;
    const needed = { requests: waiting.length, tokens: waiting.reduce((sum, tokens) => sum + tokens, 0) };
    return {
      returned: over.map(({ id, used }) => ({ id, ...used })),
      excessTokens,
      least: waiting[0] === undefined ? noShare : { requests: 1, tokens: waiting[0] },
      most: wants ? shareOf((unit) => 2 * needed[unit] + recent[unit]) : noShare,
    };
  }

  #recentAt(nowMs: number): (Share & { second: number })[] {
    return this.#recent.filter(({ second }) => nowMs - second * 1_000 < demandMs);
  }
}
