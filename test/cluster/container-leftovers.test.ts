import { existsSync } from 'node:fs';
import { cp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { identityFileName, loadIdentity } from '../../node/host/network/identity.ts';
import { EngineImitation } from '../docker/engine-imitation.ts';
import { freePorts } from '../ports.ts';
import { damageStore, newNode, start, untilReady } from './harness/node-process.ts';

type Environment = Record<string, string>;

/** An engine with a container of an agent, and the settings with which a node uses it. */
async function engineWith(directory: string, owner: string, labels: Record<string, string>) {
  const engine = new EngineImitation();
  const socket = join(directory, `${owner}.sock`);
  const config = { Image: 'talk:1', Labels: { 'conclave.agent': 'a', ...labels } };
  engine.containers.set('c1', {
    id: 'c1',
    name: 'c1',
    state: 'exited',
    exitCode: 0,
    output: '',
    config,
    networks: new Map(),
  });
  await engine.listen(socket);
  onTestFinished(() => engine.close());
  const env = { CONCLAVE_CONTAINERS: socket, CONCLAVE_CONTAINER_IMAGES: 'talk:1', CONCLAVE_CONTAINER_OWNER: owner };
  return { engine, env };
}

/** Starts a node until the end of the test. */
function run(env: Environment): ReturnType<typeof start> {
  const node = start(env);
  onTestFinished(async () => {
    node.kill('SIGKILL');
    await node.ended;
  });
  return node;
}

/** A second node with the same keys, which joins the first one. */
async function joining(env: Environment, directory: string, port: number): Promise<Environment> {
  const own = { CONCLAVE_NAME: 'second', CONCLAVE_DATA: directory, CONCLAVE_ADMIN_PORT: String(await freePorts()) };
  return { ...env, ...own, CONCLAVE_EXPECT: '0', CONCLAVE_JOIN: `127.0.0.1:${port}` };
}

test('a node removes the containers that it left once the cluster has admitted it, and not before', async () => {
  const { directory, env } = await newNode();
  const port = await freePorts();
  const { engine, env: containers } = await engineWith(directory, 'mine', { 'conclave.owner': 'mine' });
  const node = run({ ...(await joining(env, join(directory, 'second'), port)), ...containers });
  await expect.poll(node.log, { timeout: 60_000 }).toMatch(/cannot reach the join address/);
  await expect.poll(node.log, { timeout: 60_000 }).toMatch(/"started"/);
  expect(engine.asked).toEqual([]);
  run({ ...env, CONCLAVE_LISTEN: `/ip4/127.0.0.1/tcp/${port}` });
  await expect.poll(() => engine.containers.size, { timeout: 60_000 }).toBe(0);
});

test('a node on a damaged copy of a data directory leaves the containers of the original alone', async () => {
  const { directory, env } = await newNode();
  const port = await freePorts();
  const data = env['CONCLAVE_DATA'] ?? '';
  const { env: containers } = await engineWith(directory, 'original', {});
  run({ ...env, ...containers, CONCLAVE_LISTEN: `/ip4/127.0.0.1/tcp/${port}` });
  await untilReady(env);
  const note = join(data, 'running');
  await expect.poll(() => existsSync(note)).toBe(true);
  const { node: original } = JSON.parse(await readFile(note, 'utf8')) as { node: string };

  const copy = join(directory, 'copy');
  await cp(data, copy, { recursive: true });
  await rm(join(copy, 'running'));
  await damageStore(copy);
  // With the original's host key, the copy would not be admitted while the original lives.
  await loadIdentity(directory);
  await cp(join(directory, identityFileName), join(copy, 'host.key'));
  const { engine, env: others } = await engineWith(directory, 'copy', { 'conclave.node': original });
  run({ ...(await joining(env, copy, port)), ...others });
  // The node looks for containers with this label last.
  const asked = () => engine.asked.map(({ query }) => query.get('filters') ?? '');
  await expect.poll(asked, { timeout: 60_000 }).toContainEqual(expect.stringContaining('conclave.owner=copy'));
  expect([...engine.containers.keys()]).toEqual(['c1']);
  expect(asked().join()).not.toContain(original);
});
