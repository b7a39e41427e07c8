import { expect, test } from 'vitest';
import { commandTaskId } from '../../../../node/agents/model/task.ts';
import { inboxOf } from '../../../../node/features/hub/protocol.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Cluster } from '../../cluster.ts';

const ttlMs = 10_000;
const payload = toBytes(JSON.stringify({ kind: 'answer', receipt: 1, content: { payload: 1 } }));

test.each<[string, (agent: string) => Operation]>([
  ['read', (agent) => ({ type: 'query', agent, question: '{"kind":"summary"}', ttlMs })],
  ['command', (agent) => ({ type: 'task', agent, task: commandTaskId('first'), payload, ttlMs })],
])('the first %s of an inbox is answered when the inbox is active, not with a tick', (_name, operationFor) => {
  const plan = { nodes: 4, disk: { stallChance: 0 } };
  const cluster = new Cluster('first use', plan, { agents: 1, clients: 0 }).begin();
  const { world } = cluster;
  let tookMs = 0;
  for (let at = 0; at < 20; at++) {
    const [name, node] = [`c${at}`, world.nodes[at % 4] ?? ''];
    const said = { name, url: `http://10.0.0.7/${name}`, capabilities: [], resources: {}, metadata: {} };
    const registration = { ...said, leaseMs: 600_000, protocol: 'conclave', source: 'registered' } as const;
    const registered = cluster.ask(node, { type: 'register', registration, owner: name }) as Outcome<'register'>;
    const startMs = world.nowMs;
    expect(registered.ok && cluster.ask(node, operationFor(inboxOf(registered.result.id))).ok).toBe(true);
    tookMs += world.nowMs - startMs;
  }
  // The simulated code of an inbox starts in 5 to 60 ms.
  expect(tookMs / 20).toBeLessThan(70);
});
