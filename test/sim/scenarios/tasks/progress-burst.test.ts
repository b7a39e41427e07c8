import { expect, test } from 'vitest';
import { backlogBytesMin } from '../../../../node/kernel/wire/flow-control.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { deploymentOf } from '../../../../sim/world/clients.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';

const zero = new TextEncoder().encode('0');

test('a result does not wait behind more progress than the connection can carry', () => {
  const progress = Array.from({ length: 100 }, () => new Uint8Array(60_000));
  const talker = {
    start: () => ({ state: zero, handle: () => ({ ok: true as const, value: zero, state: zero, progress }) }),
  };
  const world = new World({ seed: 'a', nodes: 3, programs: { talker } });
  awaitSettled(world, [], settleWithinMs);
  world.request('n1', deploymentOf('talker', 1, 3));
  awaitSettled(world, ['talker'], settleWithinMs);
  const host = world.instances()[0]?.node ?? '';
  const entry = world.nodes.find((node) => node !== host) ?? '';
  // All the progress would take 4.8 s on this line.
  world.network.throttle(host, { bytesPerMs: 1_250, backlogBytesMin });

  const task = { agent: 'talker', task: 't', payload: zero, ttlMs: 3_000, progress: true };
  const request = world.request(entry, { type: 'task', ...task });
  world.runUntil(() => request.outcome !== undefined, 10_000, 'the answer');
  expect(request.outcome).toMatchObject({ ok: true });
});
