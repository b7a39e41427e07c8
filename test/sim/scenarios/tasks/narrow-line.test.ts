import { expect, test } from 'vitest';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { Burst, type BurstSettings, StableUnderLoad } from '../../../../sim/workloads/burst/workload.ts';
import { Ledger } from '../../../../sim/world/oracle/ledger.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';

function burstOf(kind: BurstSettings['kind'], bytesPerMsPerPeer: number): () => void {
  const world = new World({ seed: 'a', nodes: 3, programs: {} });
  const ledger = new Ledger(() => world.instances());
  world.watch(ledger);
  awaitSettled(world, [], settleWithinMs);
  const settings = { kind, count: 96, bytes: 60_000, bytesPerMsPerPeer };
  return () => new Burst(world, ledger, settings, new StableUnderLoad()).run(settleWithinMs);
}

test.each(['command', 'step'] as const)(
  'a burst of large requests (%s) crosses connections of 8 Mbit/s once, and no node is suspected meanwhile',
  (kind) => expect(burstOf(kind, 1_000)).not.toThrow(),
);

test('a connection that is too slow for the timeouts is reported', () => {
  expect(burstOf('payload', 100)).toThrow('eventually-stable-under-load');
});
