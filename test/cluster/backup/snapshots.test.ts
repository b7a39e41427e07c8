import { cp, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Testbed } from '../harness/testbed.ts';

const counter = join(import.meta.dirname, '..', 'first-release', 'agents', 'counter');

const add = (testbed: Testbed, id: string, more: object = {}): Promise<unknown> =>
  testbed.ask('POST', '/agents/counter/tasks', { id, payload: { add: 1, ...more } });

const epochOf = async (testbed: Testbed): Promise<number> =>
  (await testbed.status()).agents.find(({ id }) => id === 'counter')?.epoch ?? 0;

/** Takes a snapshot of a node once it has a new task and a key, which the two other nodes could acknowledge alone. */
async function snapshotAfter(testbed: Testbed, node: string, task: string, key = ''): Promise<string> {
  const { fleet, home } = testbed;
  const data = join(home.directory, 'nodes', node, 'data');
  const copy = join(home.directory, 'snapshots', node);
  // The larger state is stored in parts.
  await add(testbed, task, { note: 'word '.repeat(2_000) });
  await testbed.until(`the disk of ${node} has ${task}`, async () => {
    const store = join(data, 'store');
    const logs = (await readdir(store)).filter((file) => file.endsWith('.log'));
    const written = (await Promise.all(logs.map((log) => readFile(join(store, log), 'latin1')))).join('');
    return written.includes(task) && written.includes(key);
  });
  await fleet.pause(node);
  await cp(data, copy, { recursive: true });
  await fleet.unpause(node);
  return copy;
}

test('snapshots of different times become a cluster with the newest of each, and the command says what is gone', async () => {
  await Testbed.with('processes', async (old) => {
    await old.up(3);
    expect(await old.conclave('deploy', counter, '--as', 'counter')).toMatchObject({ code: 0 });
    const oldest = await snapshotAfter(old, 'node-1', 'task-1');
    const middle = await snapshotAfter(old, 'node-3', 'task-2');
    await old.ask('PUT', '/../kv/kept', {});
    const newest = await snapshotAfter(old, 'node-2', 'task-3', 'kept');
    await old.ask('PUT', '/../kv/gone', {});
    await add(old, 'task-4');
    const lastEpoch = await epochOf(old);
    for (const { name } of old.nodes) await old.fleet.kill(name);

    const file = join(old.home.directory, 'cluster.backup');
    const { out, code } = await old.conclave('recover', '--snapshots', oldest, newest, middle, '--out', file);
    expect(code).toBe(0);
    expect(out).toMatch(/newest log of cluster \S+ is that of node-2/);
    expect(out).toMatch(/counter\W+\d+:3\W+node-2\W+task-3/);

    await Testbed.with('processes', async (fresh) => {
      await fresh.up(1);
      expect(await fresh.conclave('restore', file, '--resume')).toMatchObject({ code: 0 });
      expect(await add(fresh, 'task-3', { note: 'word '.repeat(2_000) })).toMatchObject({ result: 3 });
      expect(await add(fresh, 'task-5')).toMatchObject({ result: 4 });
      expect(await epochOf(fresh)).toBeGreaterThan(lastEpoch);
      const { body } = await fresh.call(fresh.nodes[0]?.admin ?? '', '/../kv');
      expect(body).toMatchObject({ keys: [{ key: 'kept' }] });
    });
  });
});
