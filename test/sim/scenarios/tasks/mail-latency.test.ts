import { expect, test } from 'vitest';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Deploys the agents `a` and `b` in a quiet cluster. `outputsOf` returns the messages and timers of each task. */
function begin(outputsOf: (task: unknown) => object): Cluster {
  const state = toBytes('0');
  const handle = (payload: Uint8Array) => {
    const outputs = toBytes(JSON.stringify(outputsOf(JSON.parse(fromBytes(payload)))));
    return { ok: true, value: state, state, outputs } as const;
  };
  const talker: Program = { start: () => ({ state, handle }) };
  const cluster = new Cluster('mail', { nodes: 4 }, { agents: 1, clients: 0 }, { talker }).begin();
  for (const agent of ['a', 'b'])
    cluster.ask(cluster.leader, deployment(agent, { agentType: 'talker', source: 'simulated' }));
  cluster.world.runFor(1_000);
  cluster.ask(cluster.leader, { type: 'task', agent: 'a', task: 'go', payload: toBytes('"go"'), ttlMs: 5_000 });
  return cluster;
}

test('the next message of a lane leaves with the answer to the one before, not with a tick', () => {
  let received = 0;
  const { world } = begin((task) => {
    if (task === 'hit') received += 1;
    return task === 'go' ? { send: Array.from({ length: 100 }, () => ({ to: 'b', task: 'hit' })) } : {};
  });
  world.runUntil(() => received === 100, 2_000, 'all messages have arrived');
});

test('a reply reaches the sender with the answer, not with a tick', () => {
  let asked = 0;
  const { world } = begin((task) => {
    if (task === 'question' || asked === 20) return {};
    asked += 1;
    return { send: [{ to: 'b', task: 'question', reply: asked }] };
  });
  world.runUntil(() => asked === 20, 600, 'twenty questions in a row');
});

test('a timer with the shortest period skips no firing on a quiet node', () => {
  let fired = 0;
  const { world } = begin((task) => {
    if (task === 'go') return { timers: [{ name: 'beat', afterMs: 100, everyMs: 100, task: 'beat' }] };
    fired += 1;
    return {};
  });
  world.runFor(5_050);
  expect(fired).toBe(50);
});
