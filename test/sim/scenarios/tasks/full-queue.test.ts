import { expect, test } from 'vitest';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Sends the messages that a task names, and keeps every other task but `null` in its state. */
const asker: Program = {
  start(_context, first = toBytes('[]')) {
    let state = first;
    return {
      state,
      handle(payload) {
        const task = JSON.parse(fromBytes(payload)) as object | null;
        const value = toBytes('null');
        if (task !== null && 'send' in task) return { ok: true, value, state, outputs: payload };
        if (task !== null) state = toBytes(JSON.stringify([...JSON.parse(fromBytes(state)), task]));
        return { ok: true, value, state };
      },
    };
  },
};

test('messages of an agent to itself arrive or expire in time while clients keep its queue full', () => {
  const plan = { nodes: 3, settings: { agentQueueMax: 2 } };
  const cluster = new Cluster('full queue', plan, { agents: 1, clients: 0 }, { asker }).begin();
  const { world, leader } = cluster;
  cluster.ask(leader, deployment('asker', { agentType: 'asker', source: 'simulated' }));
  const replies = (): { ok: boolean; error?: { code: string } }[] => {
    const outcome = cluster.ask(leader, { type: 'state', agent: 'asker', ttlMs: 10_000 });
    const tasks = outcome.ok && JSON.parse(fromBytes((outcome.result as Results['state']).state));
    return tasks.filter((task: object) => 'reply' in task);
  };
  expect(replies()).toEqual([]);
  const task = (id: string, content: unknown) =>
    ({ type: 'task', agent: 'asker', task: id, payload: toBytes(JSON.stringify(content)), ttlMs: 10_000 }) as const;
  let sent = 0;
  const flood = (): void => void world.request(leader, task(`t${sent++}`, null), flood);
  const send = Array.from({ length: 20 }, (_, reply) => ({ to: 'asker', task: null, reply, ttlMs: 500 }));
  world.request(leader, task('first', { send }));
  for (let client = 0; client < 32; client++) flood();
  world.runFor(800);
  const outcomes = replies().map(({ error }) => error?.code ?? 'arrived');
  expect(outcomes).toHaveLength(send.length);
  expect(new Set(outcomes)).toEqual(new Set(['arrived', 'deadlineExceeded']));
});
