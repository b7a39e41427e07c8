import { expect, test } from 'vitest';
import type { NodeView, StatusView } from '../../../../node/core/interface/operation.ts';
import { Cluster } from '../../cluster.ts';

const reason = 'the disk: full';

/** The reason that a node shows for the end of another one. */
function exitOf(cluster: Cluster, asked: string, node: string): NodeView['exit'] {
  const outcome = cluster.ask(asked, { type: 'status' });
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return (outcome.result as StatusView).nodes.find(({ id }) => id === node)?.exit;
}

/**
 * A cluster in which a node has ended with a full disk. Its last messages may be lost, and then the death can be in the
 * log before the reason: this is the first run in which the present leader got one.
 */
function endedWithLeaderTold(who: string): { cluster: Cluster; node: string } {
  for (const seed of 'abcdefghij') {
    const cluster = new Cluster(seed, {}, { agents: 3 }).begin();
    const { world, leader } = cluster;
    const node = who === 'the leader' ? leader : (world.nodes.find((one) => one !== leader) ?? '');
    const told = new Set<string>();
    world.watch({
      happened: (at, event) => {
        if (event.type === 'message' && event.from === node && event.message.type === 'ended') told.add(at);
      },
    });
    world.host(node).disk.trouble = 'full';
    world.runUntil(() => world.exits.some((exit) => exit.node === node), 10_000, 'the end of the node');
    world.runFor(3_000);
    if (told.has(cluster.leader)) return { cluster, node };
  }
  throw new Error('the last message never reached the leader');
}

test.each(['the leader', 'another node'])(
  'when %s ends because its disk is full, all others report that until it is back',
  (who) => {
    const { cluster, node } = endedWithLeaderTold(who);
    const { world } = cluster;
    const others = world.nodes.filter((one) => one !== node);
    for (const other of others) {
      expect(exitOf(cluster, other, node)).toMatchObject({ code: 74, reason });
      const told = (world.reports.get(other) ?? []).filter(({ index }) => index > 0);
      expect(told.filter(({ kind }) => kind === 'nodeEnded').map(({ text }) => text)).toEqual([
        `${node} ended: ${reason}`,
      ]);
      expect(told.find(({ kind }) => kind === 'memberDead')?.text).toMatch(`; it had ended: ${reason}`);
    }
    world.host(node).disk.trouble = undefined;
    world.restart(node);
    world.runFor(3_000);
    for (const other of others) expect(exitOf(cluster, other, node)).toBeUndefined();
    cluster.finish();
  },
);

test('without a majority a node also reports why the other one ended, unless the message was lost', () => {
  const shown = ['a', 'b', 'c', 'd'].map((seed) => {
    const cluster = new Cluster(seed, { nodes: 2 }, { agents: 1 }).begin();
    const { world } = cluster;
    const [one = '', other = ''] = world.nodes;
    world.host(one).disk.trouble = 'full';
    world.runUntil(() => world.exits.some((exit) => exit.node === one), 10_000, 'the end of the node');
    world.runFor(1_000);
    return exitOf(cluster, other, one);
  });
  expect(shown).toContainEqual({ ...shown.find((exit) => exit !== undefined), code: 74, reason });
});
