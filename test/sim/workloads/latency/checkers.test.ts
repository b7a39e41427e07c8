import { expect, test } from 'vitest';
import { Immediate } from '../../../../sim/workloads/latency/workload.ts';
import { Cluster } from '../../cluster.ts';

/** Times the operations of a cluster in which the first message of this type is lost. */
function time(lost?: string, crashesLeader = false): Cluster {
  const cluster = new Cluster('immediate', { nodes: 5 }, { agents: 1, clients: 0 });
  const { world, simulation } = cluster;
  let toLose: string | undefined;
  cluster.loseMessages((type) => {
    if (type !== toLose) return false;
    toLose = undefined;
    return true;
  });
  cluster.begin();
  toLose = lost;
  new Immediate(world, {
    ledger: simulation.ledger,
    leader: () => cluster.leader,
    crashes: true,
    crashesLeader,
    keepsNoEntries: true,
    withinMs: 10_000,
  }).run();
  return cluster;
}

test('no operation of a healthy cluster waits, and the agents are gone afterwards', () => {
  const { world, simulation, agents } = time();
  expect([...simulation.ledger.agents.keys()]).toEqual(agents);
  expect(world.running).toHaveLength(4);
  expect(world.timeline.hardwareFactor).toBe(1);
});

test('no failover waits when the host was the leader', () => {
  const { world, leader, term } = time(undefined, true);
  expect(world.running).toHaveLength(4);
  expect(world.running).toContain(leader);
  expect(term).toBeGreaterThan(time().term);
});

test.each([
  ['activate', /a deployment took \d{3} ms/],
  ['prepared', /a move took \d{3} ms/],
])('an operation that waits for the repetition of %s is a violation', (lost, violation) => {
  expect(() => time(lost)).toThrow(violation);
});
