import { expect, test } from 'vitest';
import { BranchQuota } from '../../../../../sim/checkers/anytime/quotas/branch-quota.ts';

test('anytime-branch-quota counts a branch until it is merged, or its fork is deleted', () => {
  const checker = new BranchQuota(1);
  let index = 0;
  const log = (kind: string, branch: string, outcome?: string) =>
    checker.queued('n1', {
      type: 'report',
      report: { index: ++index, atMs: 0, kind, text: '', details: { agent: 'a', branch, number: 1, outcome } },
    });
  log('branchFound', 'b1');
  log('branchEnded', 'b1', 'merged');
  log('branchFound', 'b2');
  log('branchEnded', 'b2', 'forked');
  log('forkDeleted', 'b2');
  log('branchFound', 'b3');
  log('branchEnded', 'b3', 'forked');
  expect(() => log('branchFound', 'b4')).toThrow('lists 2 branches of a, at most 1');
});
