import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import { isTimedId, timeOfId } from '../../node/lib/timed-id.ts';
import { Client } from '../../sdk/client/client.ts';
import { Nodes } from '../../sdk/client/nodes.ts';
import { run } from '../cli/run.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import { keeperModule } from '../host/store-agents.ts';

const base = '/api/v1/cluster';

async function withKeeper(nodes = 1, body: object = {}) {
  const cluster = await MemoryCluster.start({ nodes });
  await cluster.deploy('keeper', { agent_type: 'keeper', source: keeperModule, ...body });
  const task = (...calls: unknown[][]) => cluster.task('keeper', calls);
  const rows = (query: Record<string, string> = {}, node = 1) =>
    cluster.node(node).send('GET', `${base}/agents/keeper/rows?${new URLSearchParams(query)}`);
  return { cluster, task, rows };
}

describe('the rows of an agent', () => {
  test('are listed by prefix and range, in pages, through any node', async () => {
    const { task, rows } = await withKeeper(2, { on: 1 });
    await task(['fill', 5], ['putBytes', 'small', 2], ['putBytes', 'large', 300_000]);
    const first = (await rows({ prefix: '["n"]', end: '["n",4]', reverse: 'true', limit: '3' }, 2)).json();
    expect(first).toMatchObject({
      node: 'node-1',
      next: '["n",1]',
      rows: [3, 2, 1].map((n) => ({ key: ['n', n], value: n })),
    });
    expect(first.stored_bytes).toBeGreaterThan(300_000);
    const last = (await rows({ prefix: '["n"]', reverse: 'true', limit: '1', after: first.next })).json();
    expect(last).toMatchObject({ next: null, rows: [{ key: ['n', 0], bytes: 1, encoding: 'json' }] });
    expect((await rows({ prefix: 'sm' })).json().rows).toEqual([
      { key: 'small', bytes: 2, encoding: 'base64', value: 'AAA=' },
    ]);
    expect((await rows({ prefix: 'l' })).json().rows).toEqual([{ key: 'large', bytes: 300_000, encoding: 'omitted' }]);
    expect((await rows({ key: 'large' }, 2)).json().rows[0].value).toHaveLength(400_000);
    expect((await rows({ key: 'none' })).json()).toMatchObject({ rows: [], next: null });
  });

  test('a range that names no keys is refused with the reason', async () => {
    const { rows } = await withKeeper();
    for (const [query, reason] of [
      [{ prefix: '[oops' }, /prefix begins with \[/],
      [{ start: '[null]' }, /start\[0] is null/],
      [{ key: 'a', end: 'b' }, /key excludes/],
    ] as const) {
      const answer = await rows(query);
      expect([answer.statusCode, answer.json().error.message]).toEqual([400, expect.stringMatching(reason)]);
    }
  });

  test('are printed by "conclave state", and read by the client', async () => {
    const { cluster, task } = await withKeeper();
    await task(['fill', 3], ['putBytes', 'raw', 2]);
    const state = (...options: string[]) => run([cluster.node().url], 'state', 'keeper', ...options);
    const { out } = await state('--prefix', '["n"]', '--limit', '2');
    expect(out).toMatch(/\["n",0].*\["n",1].*--after '\["n",1]'/s);
    expect((await state('--row', '["n",2]')).out).toBe('2\n');
    expect(await state('--row', 'none')).toMatchObject({ code: 1, err: expect.stringContaining('has no row none') });
    expect((await state('--row', '7')).err).toContain("the number is '[7]'");
    expect(await state('--rows', '--history')).toMatchObject({ code: 2, err: expect.stringContaining('--history') });
    const client = new Client(new Nodes({ nodes: cluster.node().url, token: cluster.token }));
    const page = await client.rows('keeper', { prefix: ['n'], limit: 2 });
    expect((await client.rows('keeper', { prefix: ['n'], after: page.next })).rows).toMatchObject([{ value: 2 }]);
    expect([await client.row('keeper', 'raw'), await client.row('keeper', '[')]).toEqual([
      new Uint8Array(2),
      undefined,
    ]);
    for (const key of [undefined, 7] as never[])
      await expect(client.row('keeper', key)).rejects.toThrow('is neither a string nor a list');
  });

  test('count in the size on disk that "conclave agents" shows', async () => {
    const { cluster, task } = await withKeeper();
    await task(['putBytes', 'large', 300 * 1024]);
    await cluster.until(async () => (await cluster.call('GET', '/agents/keeper')).stored_bytes > 300 * 1024);
    expect((await run([cluster.node().url], 'agents')).out).toMatch(/ disk .* 30\d KB /s);
  });

  test('outlast the loss of their host, a value of 16 MiB among them', async () => {
    const { cluster, task } = await withKeeper(3, { on: 2 });
    await task(['putBytes', 'large', 16 * 1024 * 1024], ['fill', 100]);
    await cluster.lose(2);
    expect(await cluster.skipWhile(task(['get', 'large'], ['count', { prefix: ['n'] }]))).toEqual([
      '16777216 bytes',
      100,
    ]);
  });

  test('a task on 200,000 rows reads and appends at their end', async () => {
    const { task } = await withKeeper();
    for (let from = 0; from < 200_000; from += 50_000) await task(['fill', 50_000, from]);
    const newest = await task(['put', ['n', 200_000], 'new'], ['list', { prefix: ['n'], reverse: true, limit: 2 }]);
    expect(newest.flat().map(([, value]: unknown[]) => value)).toEqual(['new', 49_999]);
    expect(await task(['deleteRange', { prefix: ['n'] }], ['count', {}])).toEqual([1]);
  });
});

describe('an upgrade', () => {
  const upgrade = (cluster: MemoryCluster, source: string) =>
    cluster.call('POST', '/types/keeper/upgrade', { source, settle_ms: 1_000, max_failures: 0 });
  const ended = (cluster: MemoryCluster) =>
    cluster.until(async () => (await cluster.call('GET', '/types/keeper')).rollout === null);

  test('keeps what migrate wrote', async () => {
    const { cluster, task, rows } = await withKeeper();
    await upgrade(cluster, `${keeperModule}// 2`);
    await ended(cluster);
    expect((await rows({ key: 'migrated' })).json().rows).toMatchObject([{ value: [1, 2] }]);
    expect(await task(['get', 'migrated'])).toEqual([[1, 2]]);
  });

  test('to a version that fails leaves no write behind, even one that the host has seen', async () => {
    const { cluster, task } = await withKeeper();
    const failing = keeperModule.replace(
      "store.put('migrated',",
      "store.deleteRange({ prefix: [] }); await store.list(); throw new Error('bad'); store.put('migrated',",
    );
    await upgrade(cluster, failing);
    await ended(cluster);
    expect(await cluster.skipWhile(task(['list', {}]))).toEqual([[['born', 'keeper']]]);
  });
});

test('an autonomous agent that uses the store is refused with the reason', async () => {
  const cluster = await MemoryCluster.start();
  const source = keeperModule.replace("store.put('born', agent);", '');
  await cluster.deploy('keeper', { agent_type: 'keeper', source, partition: 'autonomous' });
  for (const call of [
    ['get', 'k'],
    ['put', 'k', 1],
  ])
    await expect(cluster.task('keeper', [call])).rejects.toThrow(/an autonomous agent has no store/);
  expect(await cluster.task('keeper', [])).toEqual([]);
});

test('an autonomous agent whose `init` uses the store does not start, and its deployment gives the reason', async () => {
  const cluster = await MemoryCluster.start();
  const folder = join(cluster.directory, 'keeper');
  await mkdir(folder);
  await writeFile(join(folder, 'agent.js'), keeperModule);
  const { out, err } = await cluster.skipWhile(
    run([cluster.node().url], 'deploy', folder, '--partition', 'autonomous'),
  );
  expect(out + err).toContain('an autonomous agent has no store');
});

describe('ids', () => {
  test('a payment that is sent again under its id behind 5,000 other tasks is paid once', async () => {
    const cluster = await MemoryCluster.start({ agents: ['account'] });
    const pay = () => cluster.call('POST', '/agents/account/tasks', { id: 'payment-17', payload: { add: 100 } });
    const paid = await pay();
    const payload = new TextEncoder().encode('{}');
    const other = (task: string) =>
      cluster.node().host.ask({ type: 'task', agent: 'account', task, payload, ttlMs: 600_000 });
    for (let round = 0; round < 10; round++) {
      const outcomes = await Promise.all(Array.from({ length: 500 }, (_, at) => other(`other-${round}-${at}`)));
      expect(outcomes.filter(({ ok }) => !ok)).toEqual([]);
    }
    expect(await pay()).toEqual(paid);
    expect(await cluster.task('account', {})).toEqual({ totalCount: 100 });
  });

  test('the node and the command line make ids that carry their time', async () => {
    const cluster = await MemoryCluster.start();
    await cluster.deploy('account', { topics: ['all'] });
    const beforeMs = Date.now();
    const answers = [
      await cluster.call('POST', '/agents/account/tasks', { payload: {} }),
      (await run([cluster.node().url], 'task', 'account', '{}', '--json')).json(),
      (await run([cluster.node().url], 'publish', 'all', '{}', '--json')).json(),
    ];
    expect(answers.map(({ task }) => isTimedId(task) && timeOfId(task) >= beforeMs)).toEqual([true, true, true]);
  });

  test('new tasks are done once after the clocks ran ahead, and a task of that time is not done again', async () => {
    onTestFinished(() => void vi.restoreAllMocks());
    vi.spyOn(defaultSettings, 'madeIdsKeptMs', 'get').mockReturnValue(1_000);
    const cluster = await MemoryCluster.start({ nodes: 2 });
    await cluster.deploy('account', { topics: ['all'], on: 2 });
    const { url } = cluster.node();
    const { now } = Date;
    let aheadMs = 40_000;
    vi.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs);
    const payload = { add: 1 };
    const { task: id } = await cluster.call('POST', '/agents/account/tasks', { payload });
    const repeat = () => cluster.node().send('POST', `${base}/agents/account/tasks`, { id, payload });
    aheadMs += 2_000;
    await cluster.until(async () => (await repeat()).statusCode === 410);
    aheadMs = 0;
    await cluster.task('account', payload);
    await cluster.call('POST', '/topics/all', { payload });
    await run([url], 'task', 'account', JSON.stringify(payload));
    const client = new Client(new Nodes({ nodes: url, token: cluster.token }));
    expect(await client.task('account', payload)).toEqual({ totalCount: 5 });
    expect((await repeat()).statusCode).toBe(410);
  });

  test('the time of chosen ids is a setting of the type, which a later deployment keeps', async () => {
    const cluster = await MemoryCluster.start({ agents: ['first'] });
    const keptMs = async () => (await cluster.call('GET', '/types/counter')).ids_kept_ms;
    expect(await keptMs()).toBe(24 * 3_600_000);
    expect(await run([cluster.node().url], 'deploy', 'counter', '--keep-ids', '7d')).toMatchObject({ code: 0 });
    await cluster.deploy('third');
    expect(await keptMs()).toBe(7 * 24 * 3_600_000);
  });
});
