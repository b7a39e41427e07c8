import { expect, test } from 'vitest';
import { encode } from '../../../../node/kernel/interface/codec.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { Cluster } from '../../cluster.ts';

const settings = { memberForgetMs: 8_000 };

test('a node that was disconnected until the log removed it becomes a member again without a restart', () => {
  const cluster = new Cluster('forgotten', { nodes: 7, settings }).begin();
  const { world, simulation } = cluster;
  const learners = new Map<number, string[]>();
  world.watch({
    reported: (_node, { index, kind, details }) => {
      if (kind === 'votersChanged') learners.set(index, details.learners as string[]);
    },
  });
  const last = (): string[] => learners.get(Math.max(...learners.keys())) ?? [];
  const { members } = simulation.ledger;
  const [lost = ''] = world.nodes.filter((node) => !simulation.ledger.voters.includes(node));
  const cut = world.partition([[lost]]);
  world.runUntil(() => !members.has(lost), 40_000, 'that it is forgotten');
  world.runFor(1_000);
  expect(last()).toHaveLength(1);
  expect(last()).not.toContain(lost);
  world.mend(cut);
  world.runUntil(() => members.get(lost)?.membership === 'alive', 20_000, 'that it is admitted anew');
  cluster.settle();
  expect(last()).toContain(lost);
  cluster.finish();
});

test('a node that died after it was chosen as a voter, and before it got its vote, is forgotten', () => {
  const cluster = new Cluster('chosen', { nodes: 3, settings }, { agents: 1, clients: 0 }).begin();
  const { world, simulation } = cluster;
  const { ledger } = simulation;
  const chosen = new Set<string>();
  let isNoteSent = false;
  world.watch({
    sent: (_node, _cluster, message) => {
      isNoteSent ||= fromBytes(encode('', message)).includes('voterNote');
    },
    reported: (_node, { kind, text }) => void (kind === 'voterChosen' && chosen.add(text)),
  });
  const newcomer = world.addNode();
  world.runUntil(() => isNoteSent, 40_000, 'that the newcomer is chosen');
  world.crash(newcomer, 'noticed');
  world.runUntil(() => ledger.members.get(newcomer)?.membership === 'dead', 20_000, 'its death');
  expect(ledger.voters).not.toContain(newcomer);
  world.runUntil(() => !ledger.members.has(newcomer), 40_000, 'that it is forgotten');
  expect([...chosen]).toEqual([
    'n4 becomes a voter: there were 3 of 5 voters',
    `${cluster.leader} stays a voter: n4 is gone and gets no vote`,
  ]);
  cluster.finish();
});
