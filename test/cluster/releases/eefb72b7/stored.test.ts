import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { signToken } from '../../../../node/cli/local-cluster/token.ts';
import { logVersion } from '../../../../node/kernel/model/settings.ts';
import { killWhileStoreIsConverted } from '../../harness/killed-node.ts';
import { unpackStored } from '../../harness/stored-cluster.ts';
import { Testbed } from '../../harness/testbed.ts';
import type { Told } from './make.ts';

const fixture = (name: string): string => join(import.meta.dirname, name);
const told: Told = JSON.parse(readFileSync(fixture('told.json'), 'utf8'));
const patiently = { timeout: 90_000, interval: 200 };

async function get(testbed: Testbed, path: string, node = 0): Promise<unknown> {
  return (await testbed.call(testbed.nodes[node]?.admin ?? '', path, undefined, 30_000)).body;
}

function untilReady(testbed: Testbed, node: number): Promise<void> {
  const isReady = async (): Promise<boolean> => (await fetch(`${testbed.nodes[node]?.admin}/health/ready`)).ok;
  return testbed.until(`node-${node + 1} is ready`, () => isReady().catch(() => false));
}

async function expectCommand(testbed: Testbed, ...args: string[]): Promise<void> {
  const { code, err } = await testbed.conclave(...args, '--timeout', '90');
  expect(code, err).toBe(0);
}

async function expectAgents(home: Testbed): Promise<void> {
  const stateOf = (agent: string) => expect.poll(() => get(home, `/agents/${agent}/state`), patiently);
  await stateOf('counter-1').toMatchObject({ state: { total: 5, heard: ['news'], replies: ['heard'] } });
  // The time of the timer came while the cluster was stopped, and the message waited for its receiver.
  await stateOf('counter-2').toMatchObject({ state: { total: 3, heard: ['news'], rang: ['alarm'] } });
  await stateOf('on-3').toMatchObject({ state: { total: 1, heard: ['waited'] } });
  const task = (id: string, payload: object) => home.ask('POST', '/agents/counter-1/tasks', { id, payload });
  // An answered task is known by its id, and is not done again.
  const tell = [{ to: 'counter-2', task: { add: 3 }, reply: 'heard' }];
  expect(await task('order-1', { add: 5, tell })).toMatchObject({ result: 5 });
  expect(await task('order-2', { add: 1 })).toMatchObject({ result: 6 });
}

/** The run has the results of its steps without the provider, which is gone. One is a blob, and so is its code. */
async function expectRunGoesOn(home: Testbed): Promise<void> {
  const path = '/../flows/patient/runs/first';
  await home.ask('POST', `${path}/events/go`, { id: 'once', value: 7 });
  const result = ['Answer to: hello', true, 7, 'good morning'];
  await expect.poll(() => get(home, path), patiently).toMatchObject({ status: 'succeeded', result });
}

async function expectTokens({ nodes }: Testbed): Promise<void> {
  const statusWith = async (token: string, method = 'GET'): Promise<number> =>
    (await fetch(`${nodes[0]?.admin}/api/v1/kv/page`, { method, headers: { authorization: `Bearer ${token}` } }))
      .status;
  expect([await statusWith(told.kept), await statusWith(told.kept, 'DELETE'), await statusWith(told.revoked)]).toEqual([
    200, 403, 401,
  ]);
}

/** Starts the stored site, which is migrated after its home. Only its home's port is new to it. */
async function expectSite(home: Testbed): Promise<void> {
  const site = await Testbed.open('processes', { fill: unpackStored(fixture('site.tar.gz')) });
  onTestFinished(() => site.close());
  await site.up(1);
  await expectCommand(site, 'site', 'address', new URL(home.nodes[0]?.admin ?? '').host);
  await expect.poll(() => get(home, '/sites/eu-1'), patiently).toMatchObject({ state: 'connected' });
  const task = (id: string, add: number) => home.ask('POST', '/agents/far-1/tasks', { id, payload: { add } });
  expect([await task('far-order', 11), await task('next', 1)]).toMatchObject([{ result: 11 }, { result: 12 }]);
}

/**
 * Starts node-3, which lacks most of the log, with one other node, and the last node once those two have a leader. Expects the
 * same state on all three.
 */
async function startWith(home: Testbed, first: string, version: number): Promise<void> {
  for (const node of ['node-3', first]) await home.fleet.start(node);
  home.nodes = await home.fleet.list();
  await untilReady(home, 2);
  await home.up(3);
  // The leader raises the version of the log after the last node has joined.
  await expect.poll(() => home.status(), patiently).toMatchObject({ cluster: told.cluster, log_version: logVersion });
  // node-3 has got the snapshot that eefb72b7 made.
  await expect
    .poll(() => get(home, '/events?follow=false', 2), patiently)
    .toContainEqual(expect.objectContaining({ kind: 'logPassedOver' }));
  await expect.poll(() => get(home, '/types/kept'), patiently).toMatchObject({ version });
  for (const path of ['/types/kept', '/tokens', '/../kv', '/../secrets', '/../usage', '/audit']) {
    const views = () => Promise.all([0, 1, 2].map(async (node) => JSON.stringify(await get(home, path, node))));
    await expect.poll(async () => new Set(await views()).size, { ...patiently, message: path }).toBe(1);
  }
}

const storedHome = { fill: unpackStored(fixture('home.tar.gz')) };

test('a cluster that eefb72b7 stored opens whole, and commits the entries that only its leader had', async () => {
  const story = async (home: Testbed): Promise<void> => {
    await startWith(home, 'node-1', 1);
    await expectAgents(home);
    await expectRunGoesOn(home);
    await expectTokens(home);
    await expectSite(home);
  };
  await Testbed.with('processes', story, storedHome);
}, 300_000);

test('the old leader drops those entries if it is migrated last, also if nodes are killed meanwhile', async () => {
  const story = async (home: Testbed): Promise<void> => {
    for (const node of ['node-1', 'node-2', 'node-3']) await killWhileStoreIsConverted(home, node);
    await startWith(home, 'node-2', 2);
    await expectAgents(home);
    await expectRunGoesOn(home);
  };
  await Testbed.with('processes', story, storedHome);
}, 300_000);

test('a backup that eefb72b7 took is restored whole', async () => {
  await Testbed.with('processes', async (home) => {
    await home.up(3);
    // No backup has the values of secrets.
    await home.ask('PUT', '/../secrets/GREETING', { value: 'good morning', type: 'patient' });
    await expectCommand(home, 'restore', fixture('home.backup'), '--take-over', '--unsafe-old-tokens');
    expect(await get(home, '/../secrets')).toMatchObject({ secrets: [{ name: 'GREETING' }, { name: 'MOCK_KEY' }] });
    await expectAgents(home);
    await expectRunGoesOn(home);
    await expectTokens(home);
    await expectSite(home);
  });
}, 300_000);

test('a cluster is recovered from the one directory of eefb72b7 that is left', async () => {
  const story = async (home: Testbed): Promise<void> => {
    const data = join(home.home.directory, 'nodes', 'node-1', 'data');
    await expectCommand(
      home,
      'recover',
      data,
      '--force-new-cluster',
      '--confirm',
      told.cluster,
      '--accept-older-state',
    );
    await home.fleet.start('node-1');
    home.nodes = await home.fleet.list();
    home.token = await signToken(home.home);
    await untilReady(home, 0);
    expect(await get(home, '/types/kept')).toMatchObject({ version: 1 });
    await expect.poll(() => get(home, '/agents/counter-1/state'), patiently).toMatchObject({ state: { total: 5 } });
    await expectTokens(home);
  };
  await Testbed.with('processes', story, storedHome);
}, 300_000);
