import { expect, test } from 'vitest';
import { expectStopped } from '../../../sim/checkers/eventually-stopped.ts';
import { Cluster } from '../cluster.ts';

/** Stops a follower, whose link to the leader is cut when the log gets this event. */
function stop(cutAt?: 'start' | 'drainDone'): void {
  const { world, simulation, leader } = new Cluster('stopped', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
  const node = world.nodes.find((one) => one !== leader) ?? '';
  if (cutAt === 'start') world.cut(node, leader);
  world.watch({
    reported(_node, { kind }) {
      if (kind === cutAt) world.network.cut([[leader, node]], true);
    },
  });
  expectStopped(world, { ledger: simulation.ledger, node, slowness: 1, withinMs: 10_000 });
}

test('a node of a healthy cluster stops in time', () => {
  expect(() => stop()).not.toThrow();
});

test('a stop that does not reach the log is a violation', () => {
  expect(() => stop('start')).toThrow(/the drain of n. did not hold within 2000 ms/);
});

test('a drained node that waits for its time limit is a violation', () => {
  expect(() => stop('drainDone')).toThrow(/the exit of the drained n. did not hold within 2000 ms/);
});
