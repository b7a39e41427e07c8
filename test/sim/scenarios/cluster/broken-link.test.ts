import { describe, expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

/** Breaks the link between two nodes for good. Their connection is closed, so each suspects the other from then on. */
function breakLink({ world }: Cluster, one: string, other: string): void {
  world.cut(one, other);
  world.cut(other, one);
  world.network.reset(one, other);
  world.runFor(4_000);
}

function withSpares(nodes: number) {
  const cluster = new Cluster('broken link', { nodes }, { agents: 2 }).begin();
  cluster.world.runFor(3_000);
  const voters = () => cluster.simulation.ledger.voters;
  const [leaving = '', staying = '', third = ''] = voters().filter((node) => node !== cluster.leader);
  const spares = cluster.world.nodes.filter((node) => !voters().includes(node));
  const untilReplaced = () => cluster.world.runUntil(() => !voters().includes(leaving), 15_000, 'another voter');
  return { cluster, voters, leaving, staying, third, spares, untilReplaced };
}

describe('a learner with a broken link', () => {
  test('takes the vote of a dead voter', () => {
    const { cluster, voters, leaving, staying, spares, untilReplaced } = withSpares(6);
    breakLink(cluster, staying, spares[0] ?? '');
    cluster.world.crash(leaving);
    untilReplaced();
    expect(voters()).toContain(spares[0]);
  });

  test('takes the vote of a drained voter at the other end of that link', () => {
    const { cluster, voters, leaving, spares, untilReplaced } = withSpares(6);
    breakLink(cluster, leaving, spares[0] ?? '');
    cluster.ask(cluster.leader, { type: 'drain', node: leaving });
    untilReplaced();
    expect(voters()).toContain(spares[0]);
  });

  test.each([0, 1])('is passed over for one whose links work (%i)', (at) => {
    const { cluster, voters, leaving, staying, spares, untilReplaced } = withSpares(7);
    breakLink(cluster, staying, spares[at] ?? '');
    cluster.world.crash(leaving);
    untilReplaced();
    expect(voters()).toContain(spares[1 - at]);
  });

  test('gets no vote if a second link is broken', () => {
    const { cluster, voters, leaving, staying, third, spares } = withSpares(6);
    for (const voter of [staying, third]) breakLink(cluster, voter, spares[0] ?? '');
    cluster.world.crash(leaving);
    cluster.world.runFor(15_000);
    expect(voters()).not.toContain(spares[0]);
  });
});
