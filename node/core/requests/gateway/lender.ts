import type { Serial } from '../../../../consensus/sessions.ts';
import type { Context } from '../../interface/context.ts';
import type { Done, OperationOf } from '../../interface/operation.ts';
import type { Decisions } from '../../log/decisions.ts';
import { type Borrowing, LoanAges, limitsOf, noShare, type Share, shareOf } from '../../model/gateway/loans.ts';
import type { NodeId } from '../../wire/message.ts';

const waitMsMin = 1_000;
/** A node that got nothing keeps its claim for this long after the time at which it was told to ask again. */
const claimMs = 3_000;

/** Lends parts of the providers' limits while this node leads. It notes the age of loans also while it follows. */
export class Lender {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #ages = new LoanAges();
  /** The nodes that wait for a loan, by provider and node. */
  readonly #claims = new Map<string, { provider: string; node: NodeId; untilMs: number }>();

  constructor(context: Context, decisions: Decisions) {
    this.#context = context;
    this.#decisions = decisions;
  }

  tick(): void {
    const { nowMs } = this.#context;
    this.#ages.observe(this.#decisions.state.gateway.book, nowMs);
    for (const [key, { untilMs }] of this.#claims) if (nowMs >= untilMs) this.#claims.delete(key);
  }

  lend(operation: OperationOf<'borrow'>, by: Serial, done: Done<'borrow'>): void {
    const { type: _, ...asked } = operation;
    const { book, providers } = this.#decisions.state.gateway;
    const provider = providers.find(({ name }) => name === asked.provider);
    if (provider === undefined) return done({ ok: true, result: { waitMs: waitMsMin } });
    const limits = limitsOf(provider);
    const { expired } = this.#ages;
    const borrowing = { ...asked, most: this.#mostFor(asked, limits) };
    const hasNews = asked.returned.length > 0 || asked.excessTokens > 0;
    // A retry may find no room because of its own loan, which the node could then neither use nor return.
    const needsLog = hasNews || this.#decisions.state.sessions.isDone(by);
    if (!needsLog && book.offer(borrowing, limits, expired).requests === 0) return this.#putOff(asked, limits, done);
    this.#decisions.propose({ kind: 'shareLend', borrowing, expired, by }, (result) => {
      if (!result.ok) return done(result);
      const share = book.shareOf(result.index);
      if (share === undefined) this.#putOff(asked, limits, done);
      else done({ ok: true, result: { loan: { id: result.index, ...share }, waitMs: 0 } });
    });
  }

  /** A node gets at most a quarter of what is free, and no more than its equal part while other nodes wait. */
  #mostFor({ provider, node, least, most }: Borrowing, limits: Share): Share {
    const { book } = this.#decisions.state.gateway;
    const [all, own] = [book.lent(provider, this.#ages.expired), book.lent(provider, this.#ages.expired, node)];
    const others = [...this.#claims.values()].filter((claim) => claim.provider === provider && claim.node !== node);
    const part = shareOf((unit) => limits[unit] / (others.length + 1) - own[unit]);
    if (others.length > 0 && (part.requests <= 0 || part.tokens <= 0)) return noShare;
    return shareOf((unit) =>
      Math.max(least[unit], Math.floor(Math.min(most[unit], part[unit], (limits[unit] - all[unit]) / 4))),
    );
  }

  #putOff(asked: Borrowing, limits: Share, done: Done<'borrow'>): void {
    const { nowMs } = this.#context;
    const { provider, node, least } = asked;
    const freeInMs = this.#ages.waitMs(this.#decisions.state.gateway.book, asked, limits, nowMs);
    const waitMs = Math.max(waitMsMin, Math.ceil(freeInMs));
    if (least.requests > 0)
      this.#claims.set(`${provider} ${node}`, { provider, node, untilMs: nowMs + waitMs + claimMs });
    done({ ok: true, result: { waitMs } });
  }
}
