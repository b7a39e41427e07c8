import { expect, test } from 'vitest';
import { expectNoGrowth, quietCost } from '../../../sim/invariants/quiet.ts';
import { World } from '../../../sim/world/world.ts';

test('a cost that grows with the cluster is a violation', () => {
  const cost = { messages: 100, bytes: 1_000, events: 200 };
  expect(() => expectNoGrowth(cost, { ...cost, bytes: 1_300 })).not.toThrow();
  expect(() => expectNoGrowth(cost, { ...cost, bytes: 1_400 })).toThrow(
    'eventually-quiet: an idle node of the large cluster gets 1400 bytes a minute, one of the small cluster 1000',
  );
});

test('a write other than the marks of disks is a violation', () => {
  const world = new World({ seed: 'quiet', nodes: 3 });
  world.runFor(10_000);
  world.request('n1', { type: 'kvPut', key: 'a', value: new Uint8Array(1) });
  expect(() => quietCost(world, 1_000)).toThrow(/eventually-quiet: in an idle cluster, n\d writes /);
});

test('the cost is that of each node in a minute, however long it is measured', () => {
  const world = new World({ seed: 'quiet', nodes: 3 });
  world.runFor(10_000);
  const [short, long] = [quietCost(world, 20_000), quietCost(world, 60_000)];
  expect(short.messages).toBeGreaterThan(100);
  expect(() => expectNoGrowth(long, short)).not.toThrow();
  expect(() => expectNoGrowth(short, long)).not.toThrow();
});
