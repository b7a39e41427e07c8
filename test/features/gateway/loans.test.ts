import { expect, test } from 'vitest';
import { Allowance, LoanAges, LoanBook, noShare } from '../../../node/features/gateway/loans.ts';
import type { Share } from '../../../node/features/gateway/schemas.ts';
import { Random } from '../../../sim/engine/random.ts';
import { busiestMinute } from './busiest-minute.ts';

/** Nodes with clocks of their own call as much as they may, while messages are late or lost and leaders change. */
function callsOf(random: Random, limits: Share) {
  const book = new LoanBook();
  const nodes = Array.from({ length: 1 + random.below(4) }, (_, at) => {
    const [originMs, rate] = [random.below(1e9), random.between(0.995, 1.005)];
    const clock = (ms: number): number => originMs + ms * rate;
    return { node: `n${at}`, clock, allowance: new Allowance(), ages: new LoanAges(), isAsking: false };
  });
  const calls: (Share & { atMs: number })[] = [];
  const due = new Map<number, (() => void)[]>();
  let [leader, index, atMs] = [random.pick(nodes), 0, 0];
  const later = (run: () => void): void => {
    const dueMs = atMs + 250 * (1 + random.below(random.chance(0.1) ? 40 : 2));
    due.set(dueMs, [...(due.get(dueMs) ?? []), run]);
  };
  for (; atMs < 240_000; atMs += 250) {
    if (random.chance(0.01)) leader = random.pick(nodes);
    for (const run of due.get(atMs) ?? []) run();
    for (const one of nodes) {
      const { node, allowance } = one;
      const nowMs = one.clock(atMs);
      if (random.chance(0.001)) Object.assign(one, { allowance: new Allowance(), ages: new LoanAges() });
      one.ages.observe(book, nowMs);
      const waiting = Array.from({ length: random.below(4) }, () => 1 + random.below(200)).filter((estimate) => {
        const settle = allowance.take(estimate, nowMs);
        const tokens = random.below(estimate + 1);
        if (settle !== undefined) calls.push({ atMs, requests: 1, tokens });
        if (settle !== undefined) later(() => settle(tokens));
        return settle === undefined;
      });
      const borrowing = one.isAsking ? undefined : allowance.next(waiting, nowMs);
      if (borrowing === undefined) continue;
      one.isAsking = true;
      later(() => {
        const id = ++index;
        if (random.chance(0.95)) book.lend(id, { provider: 'p', node, ...borrowing }, limits, leader.ages.expired);
        const share = random.chance(0.95) ? book.shareOf(id) : undefined;
        later(() => {
          if (share !== undefined) allowance.add(id, share, nowMs);
          one.isAsking = false;
        });
      });
    }
  }
  return calls;
}

test('the calls of all nodes in any minute stay within the limits, and reach them', () => {
  let fullest = 0;
  for (let seed = 0; seed < 30; seed++) {
    const random = new Random(`loans ${seed}`);
    const limits = { requests: 1 + random.below(200), tokens: 200 + random.below(20_000) };
    const { requests, tokens } = busiestMinute(callsOf(random, limits));
    const part = Math.max(requests / limits.requests, tokens / limits.tokens);
    expect(part, `seed ${seed}`).toBeLessThanOrEqual(1);
    fullest = Math.max(fullest, part);
  }
  expect(fullest).toBeGreaterThan(0.95);
});

test('tokens beyond an estimate are taken from the next loans', () => {
  const [book, allowance, limits] = [new LoanBook(), new Allowance(), { requests: 10, tokens: 1_000 }];
  const lend = (id: number, waiting: number[]): Share => {
    const borrowing = allowance.next(waiting, 0);
    if (borrowing !== undefined) book.lend(id, { provider: 'p', node: 'n1', ...borrowing }, limits, 0);
    allowance.add(id, book.shareOf(id) ?? noShare, 0);
    return book.shareOf(id) ?? noShare;
  };
  lend(1, [100]);
  allowance.take(100, 0)?.(850);
  expect([lend(2, [100]).tokens, lend(3, [200]).tokens]).toEqual([150, 0]);
  expect(book.lent('p', 0)).toEqual({ requests: 1, tokens: 850 });
});

test('calls that end after the return of their loan lower it together, in one further request', () => {
  const allowance = new Allowance();
  allowance.add(1, { requests: 2, tokens: 200 }, 0);
  const settles = [allowance.take(100, 0), allowance.take(100, 0)];
  expect(allowance.next([], 20_000)?.returned).toEqual([{ id: 1, requests: 2, tokens: 200 }]);
  for (const settle of settles) {
    settle?.(10);
    expect(allowance.next([], 21_000)).toBeUndefined();
  }
  expect(allowance.next([], 22_000)?.returned).toEqual([{ id: 1, requests: 2, tokens: 20 }]);
  expect(allowance.next([], 30_000)).toBeUndefined();
});
