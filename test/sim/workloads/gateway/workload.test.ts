import { afterEach, expect, test, vi } from 'vitest';
import { Allowance, LoanBook, noShare } from '../../../../node/features/gateway/loans.ts';
import { UsageLedger } from '../../../../node/features/gateway/usage.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { runPlan } from '../../../../sim/workloads/all.ts';

const plan = calmPlan('gateways', {
  nodes: 3,
  faultsMs: 2_000,
  workload: { agents: 1, clients: 0 },
  gateways: { thinkMsMax: 100, limit: { requestsPerMinute: 8 } },
});

afterEach(() => void vi.restoreAllMocks());

test('the gateways of a sound cluster pass', () => {
  expect(runPlan(plan).violation).toBeUndefined();
});

test('a leader that overlooks earlier loans is a violation', () => {
  vi.spyOn(LoanBook.prototype, 'lent').mockReturnValue(noShare);
  expect(runPlan(plan).violation?.what).toContain('9 calls');
});

test('a batch of usage that counts again when it is repeated is a violation', () => {
  const { count } = UsageLedger.prototype;
  vi.spyOn(UsageLedger.prototype, 'count').mockImplementation(function (this: UsageLedger, batch) {
    this.batches.clear();
    count.call(this, batch, () => true);
  });
  expect(runPlan(plan).violation?.what).toMatch(/is counted [2-9] times/);
});

test('a confirmed batch of usage that does not count is a violation', () => {
  vi.spyOn(UsageLedger.prototype, 'count').mockReturnValue();
  expect(runPlan(plan).violation?.what).toContain('is counted 0 times');
});

test('a node that gives back the tokens of calls which are still under way is a violation', () => {
  const gateways = { thinkMsMax: 100, limit: { tokensPerMinute: 800 }, hasMixedCalls: true };
  const mixed = { ...plan, faultsMs: 4_000, gateways };
  expect(runPlan(mixed).violation).toBeUndefined();
  const { take } = Allowance.prototype;
  vi.spyOn(Allowance.prototype, 'take').mockImplementation(function (this: Allowance, tokens, nowMs) {
    const settle = take.call(this, tokens, nowMs);
    settle?.(0);
    return settle && (() => {});
  });
  expect(runPlan(mixed).violation?.checker).toBe('anytime-within-limits');
});
