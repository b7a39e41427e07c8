import { expect, test } from 'vitest';
import { blobsType, putPrefix, shardName } from '../../../../node/features/blobs/protocol.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { counter } from '../../../../sim/world/counter.ts';
import { Cluster } from '../../cluster.ts';

/** Only the life of the shard matters here, so a counter stands in for its code. */
const standIn: Program = { ...counter, version: () => standIn };
const agent = shardName(0);
const put = (serial: number) =>
  ({
    type: 'task',
    agent,
    task: `${putPrefix}${serial}`,
    payload: toBytes(`{"serial":${serial}}`),
    ttlMs: 20_000,
  }) as const;

test('a shard of blobs can be deleted only when it is stuck, and the next write creates it again', () => {
  const plan = { nodes: 7, settings: { votersMax: 7 } };
  const cluster = new Cluster('lost-shard', plan, { agents: 1, clients: 0 }, { [blobsType]: standIn }).begin();
  const { world, simulation } = cluster;
  expect(cluster.ask(cluster.leader, put(1))).toMatchObject({ ok: true });
  const { holders = [] } = simulation.ledger.agents.get(agent)?.active ?? {};
  const [entry = ''] = world.nodes.filter((node) => !holders.includes(node));
  const error = { code: 'bodyMalformed', message: expect.stringContaining('only while it is stuck') };
  expect(cluster.ask(entry, { type: 'delete', agent })).toMatchObject({ error });

  for (const replica of holders) world.crash(replica);
  const areDead = () => holders.every((node) => simulation.ledger.members.get(node)?.membership === 'dead');
  world.runUntil(areDead, 30_000, 'the death of the holders');
  expect(cluster.ask(entry, { type: 'delete', agent, force: true })).toMatchObject({ ok: true });
  expect(cluster.ask(entry, put(2))).toMatchObject({ ok: true });
});
