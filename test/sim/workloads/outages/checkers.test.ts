import { describe, expect, test } from 'vitest';
import { type Bypass, expectBypassed } from '../../../../sim/workloads/outages/broken-link.ts';
import { expectStopped } from '../../../../sim/workloads/outages/workload.ts';
import { Cluster } from '../../cluster.ts';

describe('eventually-bypassed', () => {
  /** Breaks a link in a cluster whose nodes no longer receive the messages of this type. */
  function breakLink(lost?: string, fault: Partial<Bypass> = {}, accusersMin = 3): void {
    const { isFullMesh = true } = fault;
    // With the second seed, the two ends do not watch each other.
    const seed = isFullMesh ? 'bypassed' : 'a';
    const settings = isFullMesh ? { accusersMin } : { fullMeshMax: 2, watchersMax: 2, votersMax: 3 };
    const cluster = new Cluster(seed, { nodes: isFullMesh ? 5 : 6, settings }, { agents: 10, clients: 0 });
    const { world, simulation } = cluster;
    let hasBegun = false;
    cluster.loseMessages((type) => hasBegun && type === lost);
    const { agents } = cluster.begin();
    hasBegun = true;
    const run = { ledger: simulation.ledger, leader: () => cluster.leader, agents, isEligible: () => true };
    expectBypassed(world, {
      ...run,
      restartsEnd: false,
      isFullMesh,
      resetsThird: isFullMesh,
      withinMs: 20_000,
      ...fault,
    });
  }

  test('a healthy cluster works around a broken link', () => {
    expect(() => breakLink()).not.toThrow();
  });

  test('a healthy cluster works around a link that was broken before one end started', () => {
    expect(() => breakLink(undefined, { restartsEnd: true })).not.toThrow();
  });

  test.each([
    ['routed', /did not hold within 20000 ms: n. reads/],
    ['prepared', /did not hold within 20000 ms: .* leaves n./],
  ])('a cluster that loses each %s does not, which is a violation', (lost, violation) => {
    expect(() => breakLink(lost)).toThrow(violation);
  });

  test('an overlay works around a broken link only if the leader hears of it', () => {
    expect(() => breakLink(undefined, { isFullMesh: false })).not.toThrow();
    expect(() => breakLink('unreached', { isFullMesh: false })).toThrow(/only holders that its host reaches|leaves n./);
  });

  test('a leader that declares a node dead on its own suspicion is a violation', () => {
    expect(() => breakLink(undefined, {}, 1)).toThrow(/n. was declared dead after one reset/);
  });
});

describe('eventually-stopped', () => {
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
});
