import { afterEach, expect, test } from 'vitest';
import { salvage } from '../../node/recover/snapshots.ts';
import { remains, removeMachines } from './machines.ts';

afterEach(removeMachines);

test('the newest log is taken, and the members without a directory are named', async () => {
  const { best, other } = await remains();
  expect(await salvage([other.directory, best.directory])).toMatchObject({
    log: { node: 'node-1', index: 12, lastMs: 1 },
    absent: ['node-3', 'node-4', 'node-5'],
  });
});

test('a directory of another cluster is refused', async () => {
  const { best, other } = await remains({}, { cluster: 'cccc3333.other' });
  await expect(salvage([best.directory, other.directory])).rejects.toThrow(/belongs to cluster cccc3333\.other/);
});
