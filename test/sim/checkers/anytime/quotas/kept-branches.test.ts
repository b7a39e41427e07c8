import { expect, test } from 'vitest';
import { keys } from '../../../../../node/kernel/log/records.ts';
import type { BranchHere } from '../../../../../node/kernel/wire/message.ts';
import { KeptBranchQuota } from '../../../../../sim/checkers/anytime/quotas/kept-branches.ts';

/** A node that may keep one branch, and keeps `a~b1`. */
function keeper() {
  let nowMs = 0;
  const checker = new KeptBranchQuota(1, () => nowMs);
  const write = (name: string, value: Uint8Array | undefined): void =>
    checker.queued('n1', { type: 'persist', writes: [{ key: keys.branch(name), value }] } as never);
  const report = (branches: Partial<BranchHere>[]): void => {
    nowMs += 2_000;
    checker.sent('n1', 'cluster', { type: 'autonomy', body: { branches } } as never);
  };
  checker.started('n1');
  write('a~b1', new Uint8Array());
  return { write, report };
}

test('anytime-kept-branches counts a branch until its record is deleted', () => {
  const { write } = keeper();
  write('a~b1', undefined);
  write('a~b2', new Uint8Array());
  expect(() => write('a~b3', new Uint8Array())).toThrow('n1 keeps 2 branches, at most 1');
});

test('anytime-kept-branches finds reports that list a running branch without its copy', () => {
  const { report } = keeper();
  const running = { agent: 'a', branch: 'b1', runs: true };
  for (let count = 0; count < 2; count++) report([running, { ...running, runs: false }]);
  report([running]);
  expect(() => report([running])).toThrow('n1 keeps a~b1, and its reports do not list that copy');
});
