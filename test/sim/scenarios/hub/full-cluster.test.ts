import { expect, test } from 'vitest';
import { commandTaskId } from '../../../../node/agents/model/task.ts';
import { blobsType, shardName } from '../../../../node/features/blobs/protocol.ts';
import { inboxType, operatorsInbox } from '../../../../node/features/hub/protocol.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { counter } from '../../../../sim/world/counter.ts';
import { Cluster } from '../../cluster.ts';

/** Only the creation of inboxes and shards matters here, so a counter stands in for their code. */
const standIn: Program = { ...counter, version: () => standIn };

test.each([operatorsInbox, shardName(0)])('%s waits for capacity for its type, and the log does not grow', (agent) => {
  const types = Array.from({ length: limits.typesMax }, (_, number) => `type-${number}`);
  const programs = Object.fromEntries([inboxType, blobsType, ...types].map((type) => [type, standIn]));
  const cluster = new Cluster('full', { nodes: 1 }, {}, programs);
  const { world } = cluster;
  awaitSettled(world, [], 30_000);
  // A group keeps its type in use, also without agents.
  for (const type of types) {
    const spec = { agentType: type, source: 'simulated', strategy: 'least_loaded', capabilities: [], holders: 1 };
    expect(cluster.ask('n1', { type: 'setGroup', group: type, replicas: 0, ...spec })).toMatchObject({ ok: true });
  }
  const logIndex = () => cluster.ask('n1', { type: 'tokens', consistency: 'leader' }) as { asOf: { index: number } };
  const task = (id: string, ttlMs: number) =>
    ({ type: 'task', agent, task: commandTaskId(id), payload: toBytes('{"serial":1}'), ttlMs }) as const;

  // The first use raises the version of the log.
  cluster.ask('n1', task('first', 1_000));
  const before = logIndex().asOf.index;
  const outcome = cluster.ask('n1', task('second', 10_000));
  expect(logIndex().asOf.index - before).toBe(0);
  const message = expect.stringContaining('limit of agent types');
  expect(outcome).toMatchObject({ error: { code: 'deadlineExceeded', message } });

  const waiting = world.request('n1', task('third', 10_000));
  world.runFor(1_000);
  cluster.ask('n1', { type: 'deleteGroup', group: 'type-0' });
  world.runUntil(() => waiting.state !== 'waiting', 10_000, 'the answer');
  expect(waiting.outcome).toMatchObject({ ok: true });
});
