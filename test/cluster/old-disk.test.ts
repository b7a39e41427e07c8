import { cp, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { FleetNode } from '../../docker/fleet.ts';
import { exitedEarly } from '../../node/cli/local-cluster/bring-up.ts';
import { openStore } from '../../node/host/store/store.ts';
import { Testbed } from './harness/testbed.ts';

interface EventJson {
  kind: string;
  text: string;
}

/** The last batch of a copied store, which is left unchanged. */
async function lastBatch(copy: string): Promise<number> {
  const opened = `${copy}-opened`;
  await cp(copy, opened, { recursive: true });
  const store = await openStore(opened);
  await store.close();
  return store.batch;
}

/** The last batch of another node's disk that a running node has recorded. */
async function knownBatch(store: string, node: string): Promise<number> {
  const logs = (await readdir(store)).filter((file) => file.endsWith('.log'));
  const texts = await Promise.all(logs.map((log) => readFile(join(store, log), 'latin1').catch(() => '')));
  const known = texts.join('').matchAll(new RegExp(`meta/disk/${node}[^}]*"batch":(\\d+)`, 'g'));
  return Math.max(0, ...[...known].map(([, batch]) => Number(batch)));
}

test('a node that is put back from a snapshot is refused, rejoins by one command, and no key is lost', {
  timeout: 300_000,
}, async () => {
  await Testbed.with('processes', async (testbed) => {
    const { fleet, home } = testbed;
    const { nodes } = await testbed.up(3);
    const idOf = (name: string): string => nodes.find((node) => node.name === name)?.id ?? '';
    const data = (await readdir(home.directory, { recursive: true })).filter((path) => path.endsWith('/data'));
    const dataOf = (name: string): string =>
      join(home.directory, data.find((path) => path.includes(`${name}/`)) ?? name);
    const copy = join(home.directory, 'snapshot');

    await fleet.pause('node-1');
    await cp(dataOf('node-1'), copy, { recursive: true });
    // The duration of a snapshot of a virtual machine: the test is about its detection.
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    await fleet.unpause('node-1');
    const copied = await lastBatch(join(copy, 'store'));
    const store = join(dataOf('node-2'), 'store');
    await testbed.until('node-2 knows that the disk of node-1 went on', async () => {
      return (await knownBatch(store, idOf('node-1'))) > copied;
    });

    await fleet.pause('node-2');
    for (let key = 0; key < 20; key++) await testbed.ask('PUT', `/../kv/key-${key}`, { key });
    for (const { name } of testbed.nodes) await fleet.kill(name);
    await rm(dataOf('node-1'), { recursive: true });
    await cp(copy, dataOf('node-1'), { recursive: true });
    await fleet.start('node-2');
    // The messages of an exiting node are best effort: a stalled peer misses them, and then needs another start.
    await testbed.until('node-2 has refused node-1', async () => {
      await fleet.start('node-1');
      // The exit code is recorded a moment after the process is gone.
      await testbed.until('node-1 has ended', async () => (await fleet.list())[0]?.exitCode !== undefined);
      expect((await fleet.list())[0]?.exitCode).toBe(65);
      return (await fleet.logs('node-2')).includes('"kind":"joinRefused"');
    });
    expect(await fleet.logs('node-1')).toMatch(/"code":65,.*node-1 is an older copy.*node-2 knows/);

    const told = await exitedEarly(fleet, testbed.nodes[0] as FleetNode);
    expect(told.message).toMatch(/older copy.*"conclave rejoin node-1"/);
    const rejoin = (...args: string[]) => testbed.conclave('rejoin', ...args);
    expect(await rejoin('node-1')).toMatchObject({ code: 1, err: expect.stringContaining('have no leader') });
    expect(await rejoin('--data', dataOf('node-3'))).toMatchObject({
      code: 1,
      err: expect.stringContaining('has not refused'),
    });

    await fleet.start('node-3');
    await testbed.ask('PUT', '/../kv/after', {});
    const { admin = '' } = testbed.nodes[2] ?? {};
    const { body } = await testbed.call(admin, '/../kv?prefix=key-');
    expect((body as { keys: unknown[] }).keys).toHaveLength(20);
    await testbed.until('every node has the event', async () => {
      const events = (await testbed.call(admin, '/events?follow=false')).body as EventJson[];
      return events.some(({ kind, text }) => kind === 'joinRefused' && /^node-1 .*older copy/.test(text));
    });

    expect(await rejoin('node-1')).toMatchObject({ code: 0 });
    const members = (await testbed.status()).nodes.filter(
      ({ name, membership }) => name === 'node-1' && membership === 'alive',
    );
    expect(members.map(({ id }) => id === idOf('node-1'))).toEqual([false]);
    await testbed.until('node-1 has all keys itself', async () => {
      const own = await testbed.call(testbed.nodes[0]?.admin ?? '', '/../kv?prefix=key-&consistency=stale');
      return (own.body as { keys?: unknown[] }).keys?.length === 20;
    });
    expect(await readdir(dataOf('node-1'))).not.toContain('rejoin');
  });
});
