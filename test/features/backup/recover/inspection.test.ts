import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { closedNumber, instanceName } from '../../../../node/agents/model/branch.ts';
import { openSurvivor } from '../../../../node/features/backup/host/recover/data-directory.ts';
import { inspect } from '../../../../node/features/backup/host/recover/inspection.ts';
import { highestEpoch } from '../../../../node/features/backup/host/recover/survivor.ts';
import { commandFor, fill, recordsOf, recoverFrom, remains, removeMachines } from './machines.ts';

afterEach(removeMachines);

describe('the inspection of data directories', () => {
  test('the inspection names the best survivor and the command', async () => {
    const { best, other } = await remains();
    const before = [await recordsOf(best.directory), await recordsOf(other.directory)];
    const { inspected, best: found, command, advice } = await inspect([other.directory, best.directory]);
    expect(
      inspected.map(({ survivor }) => [survivor?.name, survivor?.term, survivor?.lastTerm, survivor?.lastIndex]),
    ).toEqual([
      ['node-2', 4, 3, 9],
      ['node-1', 4, 3, 12],
    ]);
    expect(found?.node).toBe(best.node);
    expect(command).toEqual(commandFor(best, other));
    expect(advice).toMatch(/best survivor is node-1.*Go on only if node-3, node-4, node-5 will never come back/);
    expect([await recordsOf(best.directory), await recordsOf(other.directory)]).toEqual(before);
  });

  test('the inspection gives no command while a node runs on one of the directories', async () => {
    const { best, other } = await remains();
    const { store } = await openSurvivor(other.directory);
    const inspection = await inspect([best.directory, other.directory]).finally(() => store.close());
    expect(inspection).toMatchObject({ best: undefined, command: undefined });
    expect(inspection.advice).toBe(`A node still runs on ${other.directory}. Stop every node, and inspect again.`);
  });

  test('the inspection finds a recovery that was begun, in any order of the directories', async () => {
    const { all, best, other } = await remains();
    await recoverFrom(best, [other]);
    const late = all[2];
    await fill(late, all, { index: 7 });
    for (const order of [
      [other, late, best],
      [late, best, other],
    ]) {
      const { command, advice } = await inspect(order.map(({ directory }) => directory));
      expect(advice).toContain('A recovery from node-1 was begun');
      expect(command?.slice(1, 3)).toEqual(['--force-new-cluster', best.directory]);
    }
  });

  test('the inspection does not take the number of a branch for an epoch, which the log would have to exceed', () => {
    const held = (sealedEpoch: number, epoch: number) => ({
      head: { sealedEpoch, start: { epoch, sequence: 1, checksum: 0 } },
      first: 0,
      entries: [],
    });
    const holders = new Map([
      ['a', held(7, 5)],
      [instanceName({ agent: 'a', branch: 'b1' }), held(closedNumber, 2 ** 31)],
    ]);
    expect(highestEpoch(holders)).toBe(7);
  });

  test('the inspection advises to keep damaged directories, which may be all that is left', async () => {
    const { best } = await remains();
    const store = join(best.directory, 'store');
    const files = (await readdir(store)).filter((file) => /\.(log|ldb)$/.test(file));
    for (const file of files) {
      const bytes = await readFile(join(store, file));
      bytes[20] = (bytes[20] ?? 0) ^ 1;
      await writeFile(join(store, file), bytes);
    }
    const { inspected, command } = await inspect([best.directory]);
    expect(inspected[0]?.problem).toMatch(/is damaged: .*Nothing was changed\. Keep this directory as it is/);
    expect(command).toBeUndefined();
  });

  test('the inspection advises against a recovery with a majority, or across clusters', async () => {
    const { all, best, other } = await remains();
    await fill(all[2], all, { index: 7 });
    const whole = await inspect([best, other, all[2]].map(({ directory }) => directory));
    expect(whole).toMatchObject({ command: undefined, advice: expect.stringContaining('start them') });
    await fill(all[3], all, { index: 7, cluster: 'dddd4444.x' });
    const mixed = await inspect([best, all[3]].map(({ directory }) => directory));
    expect(mixed).toMatchObject({
      best: undefined,
      command: undefined,
      advice: expect.stringContaining('different clusters'),
    });
  });
});
