import type { NodeId } from '../../wire/message.ts';
import { type Provider, perMinuteMax } from './provider.ts';

export interface Share {
  requests: number;
  tokens: number;
}

export const noShare: Share = { requests: 0, tokens: 0 };

/** Computes both amounts of a share by one rule. */
export const shareOf = (amount: (unit: keyof Share) => number): Share => ({
  requests: amount('requests'),
  tokens: amount('tokens'),
});

export const plus = (a: Share, b: Share): Share => shareOf((unit) => a[unit] + b[unit]);
export const covers = (a: Share, b: Share): boolean => a.requests >= b.requests && a.tokens >= b.tokens;

export const hasLimits = ({ requestsPerMinute, tokensPerMinute }: Provider): boolean =>
  requestsPerMinute !== undefined || tokensPerMinute !== undefined;

export const limitsOf = ({ requestsPerMinute = perMinuteMax, tokensPerMinute = perMinuteMax }: Provider): Share => ({
  requests: requestsPerMinute,
  tokens: tokensPerMinute,
});

/** A node may use a loan for this long after it has asked for it. */
export const loanMs = 5_000;
/** A loan counts until a minute after its last possible use, and a second more for clocks of different speed. */
export const countedMs = loanMs + 61_000;
export const loansMax = 10_000;

export interface Loan extends Share {
  /** The log index of its command. */
  id: number;
  provider: string;
  node: NodeId;
}

/** What a node tells the leader, and asks of it. */
export interface Borrowing {
  provider: string;
  node: NodeId;
  /** The loans that the node uses no more, with what it has used of each. */
  returned: (Share & { id: number })[];
  /** Tokens that calls have used beyond their estimates. */
  excessTokens: number;
  /** Less than `least` is of no use. `most` is at least `least`. */
  least: Share;
  most: Share;
}

/**
 * The loans that still count against the limits. Every call in a minute was made under a loan that counts at the end of
 * that minute, so a sum of loans within the limits keeps the calls within them. The book is replicated, so a new leader
 * knows what earlier ones have lent (ADR 76).
 */
export class LoanBook {
  /** By rising id. */
  loans: readonly Loan[] = [];

  /** What the loans above `expired` amount to: of one node, or of all. */
  lent(provider: string, expired: number, node?: NodeId): Share {
    const counts = (loan: Loan): boolean =>
      loan.provider === provider && loan.id > expired && (node === undefined || loan.node === node);
    return this.loans.filter(counts).reduce(plus, noShare);
  }

  /** What can be lent now: nothing, or at least `least`. */
  offer({ provider, least, most }: Borrowing, limits: Share, expired: number): Share {
    const lent = this.lent(provider, expired);
    const offered = shareOf((unit) => Math.min(most[unit], limits[unit] - lent[unit]));
    const isFull = (this.loans.at(-loansMax)?.id ?? 0) > expired;
    return covers(offered, least) && !isFull ? offered : noShare;
  }

  /** Forgets the loans up to `expired`, settles the node's earlier ones, and lends it what is free under this id. */
  lend(id: number, borrowing: Borrowing, limits: Share, expired: number): void {
    const { provider, node, returned } = borrowing;
    const settled = (loan: Loan): Loan => {
      const used = loan.node === node ? returned.find((one) => one.id === loan.id) : undefined;
      return used === undefined ? loan : { ...loan, requests: used.requests, tokens: used.tokens };
    };
    const loans = this.loans.filter((loan) => loan.id > expired).map(settled);
    this.loans = loans.filter(({ requests, tokens }) => requests + tokens > 0);
    this.#addExcess(id, borrowing);
    const offered = this.offer(borrowing, limits, expired);
    if (offered.requests > 0) this.loans = [...this.loans, { id, provider, node, ...offered }];
  }

  /** The share that the command with this log index has lent. */
  shareOf(id: number): Share | undefined {
    const loan = this.loans.findLast((one) => one.id === id && one.requests > 0);
    return loan && { requests: loan.requests, tokens: loan.tokens };
  }

  /** The excess belongs to no node, so that the return of the loan with the same id leaves it alone. */
  #addExcess(id: number, { provider, excessTokens: tokens }: Borrowing): void {
    if (tokens > 0 && this.loans.length < 2 * loansMax)
      this.loans = [...this.loans, { id, provider, node: '', requests: 0, tokens }];
  }
}

/**
 * Knows by one node's own clock how old loans are at least: each was asked for before this node applied it. Clocks of
 * different nodes are never compared.
 */
export class LoanAges {
  /** The loans up to this id count no more. */
  expired = 0;
  readonly #seen: { id: number; atMs: number }[] = [];

  observe({ loans }: LoanBook, nowMs: number): void {
    const id = loans.at(-1)?.id ?? 0;
    if (id > (this.#seen.at(-1)?.id ?? this.expired)) this.#seen.push({ id, atMs: nowMs });
    while (this.#seen[0] !== undefined && nowMs - this.#seen[0].atMs >= countedMs)
      this.expired = this.#seen.shift()?.id ?? 0;
  }

  /** The time until so many loans have expired that `least` is free. */
  waitMs(book: LoanBook, { provider, least }: Borrowing, limits: Share, nowMs: number): number {
    let needed = plus(book.lent(provider, this.expired), least);
    let last = 0;
    for (const loan of book.loans) {
      if (covers(limits, needed)) break;
      if (loan.provider !== provider || loan.id <= this.expired) continue;
      needed = shareOf((unit) => needed[unit] - loan[unit]);
      last = loan.id;
    }
    return last === 0 ? 0 : (this.#seen.find(({ id }) => id >= last)?.atMs ?? nowMs) + countedMs - nowMs;
  }
}
