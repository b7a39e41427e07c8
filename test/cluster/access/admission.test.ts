import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../ports.ts';
import { damageStore, live, newNode, start, untilReady } from '../harness/node-process.ts';

const without = (env: Record<string, string>, ...names: string[]): Record<string, string> =>
  Object.fromEntries(Object.entries(env).filter(([name]) => !names.includes(name)));

test('a node with the network key alone is told what to do; with the join key it joins, and then needs it no more', async () => {
  const { directory, env } = await newNode();
  const address = `/ip4/127.0.0.1/tcp/${await freePorts()}`;
  const data = join(directory, 'second');
  const second = {
    ...env,
    CONCLAVE_DATA: data,
    CONCLAVE_NAME: 'second',
    CONCLAVE_EXPECT: '0',
    CONCLAVE_JOIN: address,
    CONCLAVE_ADMIN_PORT: String(await freePorts()),
  };
  const keyless = without(second, 'CONCLAVE_JOIN_KEY_FILE');
  const run = (settings: Record<string, string>) => {
    const node = start(settings);
    const kill = async (): Promise<void> => {
      node.kill('SIGKILL');
      await node.ended;
    };
    onTestFinished(kill);
    return { log: node.log, kill };
  };
  const first = run({ ...env, CONCLAVE_LISTEN: address });
  const denied = run(keyless);
  const advice = /second is not admitted: it has only the network key. Set CONCLAVE_JOIN_KEY_FILE.*conclave invite/;
  for (const node of [denied, first]) await expect.poll(node.log, { timeout: 60_000 }).toMatch(advice);
  const ready = await fetch(`http://127.0.0.1:${second.CONCLAVE_ADMIN_PORT}/health/ready`);
  expect([ready.status, await ready.text()]).toEqual([503, expect.stringContaining('CONCLAVE_JOIN_KEY_FILE')]);
  await denied.kill();

  await live(second);
  await damageStore(data);
  const rejoined = run(keyless);
  await untilReady(keyless);
  await expect.poll(rejoined.log).toContain('was damaged');
}, 120_000);

test.each([
  ['CONCLAVE_NETWORK_KEY_FILE', '/ip4/0.0.0.0/tcp/0', /anybody could connect to "\/ip4\/0.0.0.0.*"conclave keys make"/],
  ['CONCLAVE_JOIN_KEY_FILE', '/ip4/127.0.0.1/tcp/0', /founders of a cluster need a join key.*"conclave keys make"/],
])('a founder without %s does not start at %s', async (name, listen, text) => {
  const { env } = await newNode();
  const ended = await start({ ...without(env, name), CONCLAVE_LISTEN: listen }).ended;
  expect(ended).toEqual({ code: 64, text: expect.stringMatching(text) });
  expect(existsSync(env['CONCLAVE_DATA'] ?? '')).toBe(false);
});

test('a node without keys runs on loopback, and keeps its cluster when it is given keys', async () => {
  const { env, token } = await newNode();
  const clusters: unknown[] = [];
  const ask = async (): Promise<void> => {
    const url = `http://127.0.0.1:${env['CONCLAVE_ADMIN_PORT']}/api/v1/cluster/status`;
    const answer = await fetch(url, { headers: { authorization: `Bearer ${token}` } });
    clusters.push(((await answer.json()) as { cluster: string }).cluster);
  };
  await live(without(env, 'CONCLAVE_NETWORK_KEY_FILE', 'CONCLAVE_JOIN_KEY_FILE'), ask);
  await live(env, ask);
  expect(clusters).toEqual([expect.any(String), clusters[0]]);
}, 120_000);
