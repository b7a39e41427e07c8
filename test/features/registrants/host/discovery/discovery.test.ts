import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Discovery } from '../../../../../node/features/registrants/host/discovery/discovery.ts';
import { Lease } from '../../../../../node/features/registrants/host/discovery/lease.ts';
import type { GuardedClient } from '../../../../../node/features/registrants/host/guarded-client.ts';
import type { Outcome } from '../../../../../node/kernel/interface/operation.ts';

test('a node that no longer reaches a scanned program does not deregister it for the others', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  let isReached = true;
  const request = async () => {
    if (!isReached) throw new Error('no route');
    return { status: 200, body: Buffer.from('{"capabilities":[]}') };
  };
  const asked = new Set<string>();
  const record = { id: 'one-1', name: '192.0.2.9-8001', source: 'scanned', state: 'active' };
  const discovery = new Discovery({
    settings: { engine: undefined, subnets: [{ network: '192.0.2.9', prefixLength: 32, port: 8001 }] },
    client: { request, guard: { allow() {} } } as unknown as GuardedClient,
    createLease: () =>
      new Lease(async ({ type }) => {
        asked.add(type);
        return { ok: true, result: record } as unknown as Outcome;
      }),
  });
  onTestFinished(() => discovery.stop());
  await discovery.scan();
  expect(discovery.view().found).toMatchObject([{ usable: true }]);
  isReached = false;
  vi.setSystemTime(Date.now() + 61_000);
  await discovery.scan();
  expect([discovery.view().found, [...asked]]).toEqual([[], ['register', 'heartbeat']]);
});

/** Discovery at an engine that lists one healthy container. `change` returns the operations that the change caused. */
async function watchContainer() {
  const directory = await mkdtemp(join(tmpdir(), 'discovery-'));
  const socketPath = join(directory, 'engine.sock');
  const listed = { Id: 'c1', Names: ['/worker'], State: 'running', Labels: { 'autogen.agent.capable': 'true' } };
  const engine = createServer(({ url = '' }, answer) => {
    answer.end(JSON.stringify(url.includes('/containers/json') ? [listed] : {}));
  });
  await once(engine.listen(socketPath), 'listening');
  const request = async () => ({ status: 200, body: Buffer.from('{"capabilities":[]}') });
  const asked: string[] = [];
  const record = { id: 'worker-1', name: 'worker', source: 'discovered', state: 'active' };
  const discovery = new Discovery({
    settings: { engine: { socketPath, networks: ['first', 'second'] }, subnets: [] },
    client: { request, guard: { allow() {} } } as unknown as GuardedClient,
    createLease: () =>
      new Lease(async ({ type }) => {
        asked.push(type);
        return { ok: true, result: record } as unknown as Outcome;
      }),
  });
  onTestFinished(async () => {
    discovery.stop();
    engine.close();
    await rm(directory, { recursive: true });
  });
  const change = async (image: string, networks: object): Promise<string[]> => {
    Object.assign(listed, { Image: image, NetworkSettings: { Networks: networks } });
    await discovery.scan();
    return asked.splice(0);
  };
  return { discovery, change };
}

test('a container stays registered when its tag moves or it joins a network, but not at another address', async () => {
  const { discovery, change } = await watchContainer();
  const [first, second] = [{ IPAddress: '192.0.2.9' }, { IPAddress: '198.51.100.9' }];
  expect(await change('worker:latest', { first })).toContain('register');
  expect(await change('sha256:0a', { first })).not.toContain('deregister');
  expect(await change('sha256:0a', { first, second })).not.toContain('deregister');
  expect(discovery.view().found).toMatchObject([{ usable: true, image: 'sha256:0a', networks: { second: {} } }]);
  expect(await change('sha256:0a', { second })).toContain('deregister');
});
