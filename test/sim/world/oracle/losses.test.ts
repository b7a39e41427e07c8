import { describe, expect, test } from 'vitest';
import type { Ledger, LedgerAgent } from '../../../../sim/world/oracle/ledger.ts';
import { Losses } from '../../../../sim/world/oracle/losses.ts';
import { activated, created, ledgerOf, placed, putVoters, votersAre } from '../../invariants/planted.ts';
import { scriptedWorld } from '../../scripted-node.ts';

/** Five machines, three of them voters. */
function scene(ledger: Ledger = ledgerOf(votersAre(1, 'n1', 'n2', 'n3'))) {
  const { world } = scriptedWorld(() => [], { nodes: 5 });
  world.run(10);
  const losses = new Losses(world, ledger);
  return { world, ledger, losses, may: () => world.nodes.filter((node) => losses.mayLose(node)) };
}

describe('disks that may be lost', () => {
  test('no disk may be lost before there is a cluster', () => {
    expect(scene(ledgerOf()).may()).toEqual([]);
  });

  test('disks beyond a majority of the voters may be lost', () => {
    const { world, may } = scene();
    expect(may()).toEqual(['n1', 'n2', 'n3', 'n4', 'n5']);
    world.replace('n2');
    expect(may()).toEqual(['n4', 'n5', 'n6']);
  });

  test('fewer disks may be lost while one is damaged', () => {
    const { losses, may } = scene();
    losses.damage('n3');
    expect(losses.isLost('n3')).toBe(true);
    expect(may()).toEqual(['n4', 'n5']);
  });

  test('every configuration that may be in force limits the losses', () => {
    const { ledger, may } = scene();
    ledger.durable('n1', [putVoters(2, 1, ['n1', 'n2'])]);
    expect(may()).toEqual(['n3', 'n4', 'n5']);
  });

  test('the replicas of an agent limit the losses, in its active and in its new placement', () => {
    const placements = [placed(3, 'a', 'n4', 3, ['n4']), activated(4, 'a', 3), placed(5, 'a', 'n5', 5, ['n5'])];
    const { may } = scene(ledgerOf(votersAre(1, 'n1', 'n2', 'n3'), created(2, 'a'), ...placements));
    expect(may()).toEqual(['n1', 'n2', 'n3']);
  });
});

describe('what some nodes can do alone', () => {
  const agent = (...holders: string[]): LedgerAgent => {
    const placement = { epoch: 1, host: 'n1', holders };
    return { type: 'counter', createdAt: 1, placement, active: placement };
  };

  test('a majority of the voters without lost disks is a quorum', () => {
    const { losses } = scene();
    expect(losses.isQuorum(new Set(['n1', 'n3']))).toBe(true);
    expect(losses.isQuorum(new Set(['n1', 'n4', 'n5']))).toBe(false);
    losses.damage('n3');
    expect(losses.isQuorum(new Set(['n1', 'n3']))).toBe(false);
  });

  test('there is no quorum if a later configuration, which may be in force, needs others', () => {
    const { losses, ledger } = scene();
    ledger.durable('n1', [putVoters(2, 1, ['n1', 'n4', 'n5'])]);
    expect(losses.isQuorum(new Set(['n1', 'n3']))).toBe(false);
    expect(losses.isQuorum(new Set(['n1', 'n3', 'n5']))).toBe(true);
  });

  test('an agent can run if half of its last active replicas are among the nodes', () => {
    const { losses, world } = scene();
    const nodes = new Set(['n1', 'n2']);
    expect(losses.isReachable(agent('n1', 'n2', 'n5'), nodes)).toBe(true);
    expect(losses.isReachable(agent('n1', 'n4'), nodes)).toBe(true);
    expect(losses.isReachable(agent('n1', 'n4', 'n5'), nodes)).toBe(false);
    world.replace('n1');
    expect(losses.isReachable(agent('n1', 'n2', 'n5'), nodes)).toBe(false);
  });

  test('an agent that was never active has nothing to lose', () => {
    const { losses } = scene();
    expect(
      losses.isReachable({ type: 'counter', createdAt: 1, placement: undefined, active: undefined }, new Set()),
    ).toBe(true);
  });
});
