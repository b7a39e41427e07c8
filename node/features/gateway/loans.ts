import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { CommandCall } from '../../kernel/module.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Borrowing, Provider, Share } from './schemas.ts';
import { loansMax, perMinuteMax, returnedMax } from './settings.ts';

// A provider's limits hold for the whole cluster. The leader's `Lender` lends parts of them, the replicated
// `LoanBook` counts what is lent, and each node spends its `Allowance`.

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

export interface Loan extends Share {
  /** The log index of its command. */
  id: number;
  provider: string;
  node: NodeId;
}

/**
 * The loans that still count against the limits. Every call in a minute was made under a loan that counts at the end of
 * that minute, so a sum of loans within the limits keeps the calls within them. The book is replicated, so a new leader
 * knows what earlier ones have lent.
 *
 * With loans in the leader's memory, a new leader would have to wait for a minute. With a fixed share for each node,
 * one busy agent could use only a fraction of the limit.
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

const waitMsMin = 1_000;
/** A node that got nothing keeps its claim for this long after the time at which it was told to ask again. */
const claimMs = 3_000;

/** `expired`: by the leader's clock, the loans up to this id count no more. */
export type LendCommand = { kind: 'shareLend'; borrowing: Borrowing; expired: number };

/** `waitMs`: without a loan, the time after which there may be one. */
type Lent = { loan?: Share & { id: number }; waitMs: number };

interface LenderState {
  readonly book: LoanBook;
  provider(name: string): Provider | undefined;
}

/** Lends parts of the providers' limits while this node leads. It notes the age of loans also while it follows. */
export class Lender {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #state: LenderState;
  readonly #ages = new LoanAges();
  /** The nodes that wait for a loan, by provider and node. */
  readonly #claims = new Map<string, { provider: string; node: NodeId; untilMs: number }>();

  constructor(context: Context, log: ReplicatedLog, state: LenderState) {
    this.#context = context;
    this.#log = log;
    this.#state = state;
  }

  tick(): void {
    const { nowMs } = this.#context;
    this.#ages.observe(this.#state.book, nowMs);
    for (const [key, { untilMs }] of this.#claims) if (nowMs >= untilMs) this.#claims.delete(key);
  }

  lend(asked: Borrowing, { by, done, propose }: CommandCall<Lent, LendCommand>): void {
    const { book } = this.#state;
    const provider = this.#state.provider(asked.provider);
    if (provider === undefined) return done({ ok: true, result: { waitMs: waitMsMin } });
    const limits = limitsOf(provider);
    const { expired } = this.#ages;
    const borrowing = { ...asked, most: this.#mostFor(asked, limits) };
    const hasNews = asked.returned.length > 0 || asked.excessTokens > 0;
    // A retry may find no room because of its own loan, which the node could then neither use nor return.
    const needsLog = hasNews || this.#log.state.sessions.isDone(by);
    if (!needsLog && book.offer(borrowing, limits, expired).requests === 0)
      return done({ ok: true, result: this.#putOff(asked, limits) });
    propose({ kind: 'shareLend', borrowing, expired }, (id) => {
      const share = book.shareOf(id);
      return share === undefined ? this.#putOff(asked, limits) : { loan: { id, ...share }, waitMs: 0 };
    });
  }

  /** A node gets at most a quarter of what is free, and no more than its equal part while other nodes wait. */
  #mostFor({ provider, node, least, most }: Borrowing, limits: Share): Share {
    const { book } = this.#state;
    const [all, own] = [book.lent(provider, this.#ages.expired), book.lent(provider, this.#ages.expired, node)];
    const others = [...this.#claims.values()].filter((claim) => claim.provider === provider && claim.node !== node);
    const part = shareOf((unit) => limits[unit] / (others.length + 1) - own[unit]);
    if (others.length > 0 && (part.requests <= 0 || part.tokens <= 0)) return noShare;
    return shareOf((unit) =>
      Math.max(least[unit], Math.floor(Math.min(most[unit], part[unit], (limits[unit] - all[unit]) / 4))),
    );
  }

  #putOff(asked: Borrowing, limits: Share): Lent {
    const { nowMs } = this.#context;
    const { provider, node, least } = asked;
    const freeInMs = this.#ages.waitMs(this.#state.book, asked, limits, nowMs);
    const waitMs = Math.max(waitMsMin, Math.ceil(freeInMs));
    if (least.requests > 0)
      this.#claims.set(`${provider} ${node}`, { provider, node, untilMs: nowMs + waitMs + claimMs });
    return { waitMs };
  }
}

interface Held {
  id: number;
  lent: Share;
  used: Share;
  untilMs: number;
}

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
