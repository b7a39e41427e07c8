import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { Testbed } from '../harness/testbed.ts';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });
const patiently = { timeout: 60_000 };

/** The outside world. It never answers a payment, so that step stays unfinished. */
const effects: string[] = [];
const ledger = createServer((request, response) => {
  const effect = decodeURIComponent(request.url?.slice(1) ?? '');
  effects.push(effect);
  if (!effect.startsWith('pay')) response.end();
});
const seen = (kind: string): string[] => effects.filter((effect) => effect.startsWith(kind));

const sourcesFor = (url: string) => ({
  clock: `
export default {
  init: () => ({ ticks: 0 }),
  async handle({ ticks }) {
    await fetch(\`${url}/tick \${ticks} \${process.env.PLACE}\`);
    return { state: { ticks: ticks + 1 }, timers: [{ name: 'tick', afterMs: 200, task: {} }] };
  },
};`,
  shop: `
import { flow } from 'conclave/flow';
const tell = async (effect) => void (await fetch(\`${url}/\${encodeURIComponent(effect)}\`));
export default flow('shop', (run) => run.step('pay', ({ key }) => tell(\`pay \${key}\`)));
const send = (run) => run.step('send', () => tell(\`report \${run.id}\`));
export const report = flow('report', send, { schedule: { cron: '* * * * * *' } });`,
});

let directory: string;
let file: string;
let original: Testbed;
let drill: Testbed;

async function succeed(testbed: Testbed, ...args: string[]): Promise<string> {
  const { code, out, err } = await testbed.conclave(...args);
  expect(code, err).toBe(0);
  return out;
}

const json = async (testbed: Testbed, ...args: string[]) => JSON.parse(await succeed(testbed, ...args, '--json'));

async function putPlace(testbed: Testbed, value: string): Promise<void> {
  const answer = await testbed.call(
    testbed.nodes[0]?.admin ?? '',
    '/../secrets/PLACE',
    { value, type: 'clock' },
    30_000,
    'PUT',
  );
  expect(answer.status, JSON.stringify(answer.body)).toBe(200);
}

/** The original goes on for some of its periods, in which a running twin would repeat its effects. */
async function expectNothingTwice(): Promise<void> {
  const [ticks, reports] = [seen('tick').length, seen('report').length];
  await vi.waitUntil(() => seen('tick').length >= ticks + 8 && seen('report').length >= reports + 2, patiently);
  const names = effects.map((effect) => (effect.startsWith('pay') ? 'pay' : effect.split(' ', 2).join(' ')));
  expect(names.filter((name, at) => names.indexOf(name) < at)).toEqual([]);
}

async function statusOfOldToken(): Promise<number> {
  const headers = { authorization: `Bearer ${original.token}` };
  return (await fetch(`${drill.nodes[0]?.admin}/api/v1/cluster/token`, { headers })).status;
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-drill-'));
  file = join(directory, 'backup');
  await once(ledger.listen(0, '127.0.0.1'), 'listening');
  original = await Testbed.open('processes');
  await original.up(1);
  drill = await Testbed.open('processes');
  await drill.up(1);
  await putPlace(original, 'in-the-original');
  for (const [type, source] of Object.entries(
    sourcesFor(`http://127.0.0.1:${(ledger.address() as AddressInfo).port}`),
  )) {
    await mkdir(join(directory, type));
    await writeFile(join(directory, type, 'agent.ts'), source);
    await succeed(original, 'deploy', join(directory, type), '--count', '1');
  }
  await succeed(original, 'task', 'clock-1', '{}');
  await succeed(original, 'task', 'shop-1', 'null', '--id', 'order');
  await vi.waitUntil(() => ['tick', 'report', 'pay'].every((kind) => seen(kind).length > 0), patiently);
  await succeed(original, 'backup', '--out', file);
});

afterAll(async () => {
  await Promise.all([original?.close(), drill?.close()]);
  ledger.close().closeAllConnections();
  await rm(directory, { recursive: true, force: true });
});

test('a cluster that is restored beside the living original can be read, and repeats none of its effects', async () => {
  await putPlace(drill, 'in-the-drill');
  const told = await succeed(drill, 'restore', file);
  await expectNothingTwice();
  expect(told).toContain('It is paused');
  expect(await succeed(drill, 'status')).toMatch(
    /the cluster is paused.*conclave restore --resume[^]*clock-1\W+clock\W+paused/,
  );
  expect(await succeed(drill, 'state', 'clock-1')).toContain('ticks');
  expect(await succeed(drill, 'runs', 'shop')).toContain('order');
  const refusals = [
    ['task', 'clock-1', '{}'],
    ['run', 'shop'],
    ['deploy', 'trading'],
  ].map((args) => drill.conclave(...args));
  for (const { code, err } of await Promise.all(refusals))
    expect([code, err]).toEqual([1, expect.stringContaining('"conclave restore --resume" lets it run')]);
  expect(await statusOfOldToken()).toBe(401);

  await succeed(drill, 'down');
  await drill.up(1);
  expect(await succeed(drill, 'runs', 'shop')).toContain('order');
  await expectNothingTwice();
});

test('an abandoned restore leaves an empty cluster, also without the old tokens that were asked for', async () => {
  await succeed(drill, 'restore', file, '--unsafe-old-tokens');
  await expect.poll(statusOfOldToken, patiently).toBe(200);
  expect((await drill.conclave('restore', '--abandon')).err).toContain('Add --yes');
  expect(await succeed(drill, 'restore', '--abandon', '--yes')).toContain('The cluster is empty');
  expect(await json(drill, 'status')).toEqual(expect.not.objectContaining({ paused: expect.anything() }));
  await expect.poll(statusOfOldToken, patiently).toBe(401);
});

test('copies beside their originals are inert', async () => {
  for (const agent of ['clock-1', 'shop-1'])
    await succeed(original, 'restore', file, '--agent', agent, '--as', `old-${agent}`);
  await expectNothingTwice();
  expect(await succeed(original, 'state', 'old-clock-1')).toContain('ticks');
  expect((await original.conclave('task', 'old-clock-1', '{}')).err).toContain('restore --resume --agent old-clock-1');
  const { runs } = await json(original, 'runs', 'shop');
  expect(runs.map(({ agent }: { agent: string }) => agent).sort()).toEqual(['old-shop-1', 'shop-1']);
  // Some of these ids would prefer the copy.
  for (const id of 'abcdef') await succeed(original, 'run', 'report', '--id', id);
  for (const agent of ['old-clock-1', 'old-shop-1'])
    await succeed(original, 'restore', '--abandon', '--agent', agent, '--yes');
  await expectNothingTwice();
});

test('a take-over repeats the unfinished step under its key, and an agent waits for its secret', async () => {
  await succeed(original, 'down');
  await succeed(drill, 'secret', 'delete', 'PLACE', '--type', 'clock');
  const [payment] = seen('pay');
  effects.length = 0;
  expect(await succeed(drill, 'restore', file, '--take-over')).toContain('clock-1: it waits for the secret PLACE');
  expect((await drill.conclave('restore', '--abandon', '--yes')).err).toContain('cannot be abandoned');
  expect((await drill.conclave('task', 'clock-1', '{}')).err).toContain('conclave secret put PLACE --type clock');
  expect(seen('tick')).toEqual([]);
  await putPlace(drill, 'in-the-successor');
  await vi.waitUntil(() => ['tick', 'report', 'pay'].every((kind) => seen(kind).length > 0), patiently);
  expect(seen('pay')).toEqual([payment]);
  expect(seen('tick')[0]).toContain('in-the-successor');
});
