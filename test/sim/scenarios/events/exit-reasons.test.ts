import { expect, test } from 'vitest';
import type { NodeView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { Cluster } from '../../cluster.ts';

const reason = 'the disk: full';

/** The reason that a node shows for the end of another one. */
function exitOf(cluster: Cluster, asked: string, node: string): NodeView['exit'] {
  const outcome = cluster.ask(asked, { type: 'status' });
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return (outcome.result as StatusView).nodes.find(({ id }) => id === node)?.exit;
}

/** Ends a node by a full disk, and returns the nodes that got its last message. */
function fillDisk({ world }: Cluster, node: string): Set<string> {
  const told = new Set<string>();
  world.watch({
    happened: (at, event) => {
      if (event.type === 'message' && event.from === node && event.message.type === 'ended') told.add(at);
    },
  });
  world.host(node).disk.trouble = 'full';
  world.runUntil(() => world.exits.some((exit) => exit.node === node), 10_000, 'the end of the node');
  world.runFor(3_000);
  return told;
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
    if (fillDisk(cluster, node).has(cluster.leader)) return { cluster, node };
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

/** All five nodes crash and two start again, too few for a leader. Then the disk of one of the two is full. */
function endedWithoutLeader(): { cluster: Cluster; ended: string; witness: string; down: string[] } {
  for (const seed of 'abcdefghij') {
    const cluster = new Cluster(seed, { nodes: 5 }).begin();
    const { world } = cluster;
    const [ended = '', witness = '', ...down] = world.nodes;
    for (const node of world.nodes) world.crash(node);
    for (const node of [ended, witness]) world.restart(node);
    world.runFor(3_000);
    if (!fillDisk(cluster, ended).has(witness)) continue;
    world.host(ended).disk.trouble = undefined;
    world.runFor(15_000);
    return { cluster, ended, witness, down };
  }
  throw new Error('the last message never arrived');
}

test('an exit reason that a restarted node hears while there is no leader gets into the log later', () => {
  const { cluster, ended, down } = endedWithoutLeader();
  for (const node of down) cluster.world.restart(node);
  cluster.world.runFor(15_000);
  for (const node of down) expect(exitOf(cluster, node, ended)).toMatchObject({ code: 74, reason });
});

test('an exit reason that waited for a leader is not attributed to a later start that crashes', () => {
  const { cluster, ended, witness, down } = endedWithoutLeader();
  const { world } = cluster;
  // The witness never meets the later start.
  world.partition([[witness]]);
  for (const node of [ended, ...down]) world.restart(node);
  world.runFor(15_000);
  world.crash(ended);
  world.runFor(10_000);
  world.heal();
  world.runFor(15_000);
  expect(exitOf(cluster, cluster.leader, ended)).toBeUndefined();
});
