import { expect, onTestFinished, test, vi } from 'vitest';
import type { Outcome } from '../../../node/core/interface/operation.ts';
import { Discovery } from '../../../node/runtime/discovery/discovery.ts';
import type { GuardedClient } from '../../../node/runtime/registrants/guarded-client.ts';

test('a node that no longer reaches a scanned program does not deregister it for the others', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  let isReached = true;
  const request = async () => {
    if (!isReached) throw new Error('no route');
    return { status: 200, body: Buffer.from('{"capabilities":[]}') };
  };
  const asked = new Set<string>();
  const discovery = new Discovery({
    settings: { engine: undefined, subnets: [{ network: '192.0.2.9', prefixLength: 32, port: 8001 }] },
    client: { request, guard: { allow() {} } } as unknown as GuardedClient,
    async ask({ type }) {
      asked.add(type);
      return { ok: true, result: { id: 'one-1', source: 'scanned', state: 'active' } } as unknown as Outcome;
    },
  });
  onTestFinished(() => discovery.stop());
  await discovery.scan();
  expect(discovery.view().found).toMatchObject([{ usable: true }]);
  isReached = false;
  vi.setSystemTime(Date.now() + 61_000);
  await discovery.scan();
  expect([discovery.view().found, [...asked]]).toEqual([[], ['register', 'heartbeat']]);
});
