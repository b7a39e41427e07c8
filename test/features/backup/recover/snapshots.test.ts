import { afterEach, expect, test } from 'vitest';
import { salvage } from '../../../../node/features/backup/host/recover/snapshots.ts';
import { agent, compact, remains, removeMachines } from './machines.ts';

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

test('a restored agent that has not run yet has its state, and is lost while that is still on its way', async () => {
  const { best } = await remains({ epoch: agent.created });
  await compact(best.directory, ({ agents }) => {
    const active = { epoch: agent.created, host: best.node, boot: 0, holders: [best.node] };
    agents.set('counter', { ...agent, id: 'counter', placement: undefined, active });
    const arrival = { step: { epoch: 2, sequence: 1 } };
    agents.set('late', { ...agent, id: 'late', placement: undefined, active: undefined, arrival });
  });
  expect((await salvage([best.directory])).agents).toMatchObject([
    { name: 'counter', step: { epoch: agent.created, sequence: 3 } },
    { name: 'late', step: undefined },
  ]);
});

test('the backup has the signing keys of a rotation, which no key file of a node has', async () => {
  const { best } = await remains();
  await compact(best.directory, (state) => {
    state.keys = { ...state.keys, signing: [{ generation: 2, key: 'rotated', revision: 1, madeMs: 1 }] };
  });
  const [, keys] = (await salvage([best.directory])).records('0.1.0', false);
  expect(keys).toMatchObject({ keys: { tokenPublicKeysPem: expect.stringContaining('\nrotated\n') } });
});

test('the backup has no network key', async () => {
  const { best } = await remains();
  await compact(best.directory, (state) => {
    state.keys = { ...state.keys, network: [{ generation: 2, key: 'the network key', revision: 1, madeMs: 1 }] };
  });
  const records = (await salvage([best.directory])).records('0.1.0', true);
  const [state] = records.flatMap((record) => (record.kind === 'cluster' ? [Buffer.from(record.bytes)] : []));
  expect(state?.includes('the network key')).toBe(false);
});
