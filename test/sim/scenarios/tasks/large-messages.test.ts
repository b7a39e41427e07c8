import { expect, test } from 'vitest';
import { defaultSettings, limits } from '../../../../node/kernel/model/settings.ts';
import { backlogBytesMin } from '../../../../node/kernel/wire/flow-control.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { PacedTransfers } from '../../../../sim/invariants/transfers.ts';
import { deploymentOf } from '../../../../sim/world/clients.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';

/** An agent that answers each task with its payload, and a node that is not its host. */
function cluster(stateBytes: number, settings = defaultSettings) {
  const state = new Uint8Array(stateBytes).fill(0x31);
  const echo = { start: () => ({ state, handle: (value: Uint8Array) => ({ ok: true as const, value, state }) }) };
  const world = new World({
    seed: 'a',
    nodes: 3,
    programs: { echo },
    createNode: (init) => new Node({ ...init, settings }),
  });
  world.watch(new PacedTransfers(() => world.nowMs, settings));
  awaitSettled(world, [], settleWithinMs);
  world.request('n1', deploymentOf('echo', 1, 3));
  awaitSettled(world, ['echo'], settleWithinMs);
  const host = world.instances()[0]?.node ?? '';
  return { world, host, entry: world.nodes.find((node) => node !== host) ?? '' };
}

test('300 readers of a large state all get it, though neither the connection nor the host has room for all answers', () => {
  const { world, host, entry } = cluster(100_000, { ...defaultSettings, parkedBytesMax: 8 * 1024 * 1024 });
  world.network.throttle(host, { bytesPerMs: 12_500, backlogBytesMin });
  const bytesBefore = world.network.traffic.bytes;
  const reads = Array.from({ length: 300 }, () =>
    world.request(entry, { type: 'state', agent: 'echo', ttlMs: 10_000 }),
  );
  world.runUntil(() => reads.every(({ outcome }) => outcome !== undefined), 20_000, 'all answers');
  expect(reads.filter(({ outcome }) => outcome?.ok)).toHaveLength(300);
  // An answer has the state in base64.
  expect(world.network.traffic.bytes - bytesBefore).toBeLessThan(1.1 * 300 * (4 / 3) * 100_000);
});

test('the largest payload and result cross a slow line once each, and the host keeps its agent', () => {
  const { world, host, entry } = cluster(1);
  for (const node of world.nodes) world.network.throttle(node, { bytesPerMs: 2_500, backlogBytesMin });
  const payload = new Uint8Array(limits.payloadBytesMax).fill(0x31);
  const bytesBefore = world.network.traffic.bytes;
  const task = world.request(entry, { type: 'task', agent: 'echo', task: 't', payload, ttlMs: 60_000 });
  world.runUntil(() => task.outcome !== undefined, 61_000, 'the answer');
  const { value } = (task.outcome as { result: { value: Uint8Array } }).result;
  expect(Buffer.compare(value, payload)).toBe(0);
  // To the host, to its two replicas, and back.
  expect(world.network.traffic.bytes - bytesBefore).toBeLessThan(1.1 * 4 * payload.length);
  expect(world.instances().map(({ node }) => node)).toEqual([host]);
});
