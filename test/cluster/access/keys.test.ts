import { execFile } from 'node:child_process';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import type { KeysAnswer } from '../../../node/features/access/http.ts';
import { Testbed } from '../harness/testbed.ts';

const cli = join(import.meta.dirname, '../../../dist/cli.mjs');

async function keys({ home, fleet }: Testbed, ...words: string[]): Promise<KeysAnswer> {
  const env = { ...process.env, CONCLAVE_HOME: dirname(home.directory) };
  const run = promisify(execFile)(process.execPath, [cli, 'keys', ...words, '--json', '--name', fleet.name], { env });
  return JSON.parse((await run).stdout) as KeysAnswer;
}

const generations = (list: readonly { generation: number }[]): number[] => list.map(({ generation }) => generation);

/** Sends tasks through every node while `work` runs. No request is repeated, and each must be counted once. */
async function underLoad(testbed: Testbed, work: () => Promise<void>): Promise<void> {
  let isOver = false;
  const clients = testbed.nodes.map(async ({ admin, name }) => {
    for (let count = 1; !isOver; count++, await delay(5)) {
      const task = { payload: { symbol: name.toUpperCase(), price: count } };
      const answer = await testbed.call(admin, '/agents/trading-1/tasks', task, 60_000);
      expect(answer).toMatchObject({ status: 200, body: { result: { count } } });
    }
  });
  const worked = work().finally(() => {
    isOver = true;
  });
  await Promise.all([worked, ...clients]);
}

async function statusesFor(testbed: Testbed, token: string): Promise<number[]> {
  const headers = { authorization: `Bearer ${token}` };
  const ask = async (admin: string) => (await fetch(`${admin}/api/v1/cluster/token`, { headers })).status;
  return Promise.all(testbed.nodes.map(({ admin }) => ask(admin)));
}

test('both keys change under load, and nodes return and are added with outdated key files', async () => {
  await Testbed.with('processes', async (testbed) => {
    const { fleet, home } = testbed;
    const secret = (file: string): string => join(home.directory, 'secrets', file);
    await testbed.up(3);
    await testbed.tolerateStalls();
    await testbed.ask('POST', '/agents/deploy', { agent_type: 'trading' });
    const firstToken = testbed.token;
    const firstFiles = ['network.key', 'token-public.pem'].map(secret);
    const firstKeys = await Promise.all(firstFiles.map((file) => readFile(file)));

    await underLoad(testbed, async () => {
      const rotated = await keys(testbed, 'rotate');
      expect([generations(rotated.network), generations(rotated.signing)]).toEqual([[2], [1, 2]]);
      testbed.token = await signToken(home);
      expect(await statusesFor(testbed, firstToken)).toEqual([200, 200, 200]);
      expect(generations((await keys(testbed, 'retire', 'signing')).signing)).toEqual([2]);
      expect(await statusesFor(testbed, firstToken)).toEqual([401, 401, 401]);
    });

    await fleet.kill('node-3');
    const without = await keys(testbed, 'rotate', 'network');
    expect(generations(without.network)).toEqual([2, 3]);
    expect(without.behind).toMatchObject([{ name: 'node-3', alive: false, lacks: ['network'] }]);
    for (const [at, file] of firstFiles.entries()) await writeFile(file, firstKeys[at] ?? '');
    await fleet.start('node-3');
    await testbed.until('the old key is retired', async () => (await keys(testbed)).network.length === 1);
    await testbed.up(4);
    await testbed.until('all refuse the retired key', async () =>
      (await statusesFor(testbed, firstToken)).every((status) => status === 401),
    );

    const newest = (await readFile(secret('network.key'), 'utf8')).split('\n')[2] ?? '';
    const data = join(home.directory, 'nodes', 'node-3', 'data');
    expect(await readFile(join(data, 'keys'), 'utf8')).toContain(newest);
    expect((await stat(join(data, 'keys'))).mode & 0o777).toBe(0o600);
    expect(await readdir(secret(''))).toEqual(['join.key', 'network.key', 'token-private.pem', 'token-public.pem']);
    const admin = testbed.nodes[0]?.admin ?? '';
    const answers = ['/events?follow=false', '/audit', '/keys', '/status'].map((path) => testbed.call(admin, path));
    const shown = JSON.stringify(
      await Promise.all([...answers, ...testbed.nodes.map(({ name }) => fleet.logs(name, 999))]),
    );
    expect(shown).toContain('the network key has generation 3');
    expect(shown).not.toContain(newest);
  });
}, 180_000);
