import { expect, test } from 'vitest';
import type { Write } from '../../../../../node/kernel/interface/effect.ts';
import { SameResults } from '../../../../../sim/checkers/anytime/holders/same-results.ts';
import { putHolder, putResult } from '../../planted.ts';

/** n1 alone has the task "lost" as step 10 of epoch 1, and n2 has "kept" as step 10 of epoch 2. n1 then writes `copy`. */
function rejoin(copy: readonly Write[]): void {
  const records = new Map<string, Uint8Array | undefined>();
  const checker = new SameResults({ running: () => ['n1', 'n2'], read: (node, key) => records.get(`${node} ${key}`) });
  const write = (node: string, writes: readonly Write[]): void => {
    for (const { key, value } of writes) records.set(`${node} ${key}`, value);
    checker.durable(node, writes);
  };
  write('n1', [putResult('a', 'lost', 10), putHolder('a', 1, 1, 10)]);
  write('n2', [putResult('a', 'kept', 10), putHolder('a', 2, 2, 10)]);
  write('n1', copy);
}

test('a copy that replaces the result of a deposed host is accepted', () => {
  expect(() => rejoin([putResult('a', 'kept', 10), putHolder('a', 2, 2, 10)])).not.toThrow();
});

test('holders of different epochs may have different results', () => {
  expect(() => rejoin([putHolder('a', 3, 3, 10)])).not.toThrow();
});

test('a result of a deposed host that stays on the disk in the next epoch is a violation', () => {
  expect(() => rejoin([putHolder('a', 2, 2, 10)])).toThrow(
    'in epoch 2 of a, step 10 is lost on the disk of n1, and kept on that of n2',
  );
});
