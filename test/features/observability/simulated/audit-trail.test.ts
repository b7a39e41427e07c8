import { describe, expect, test } from 'vitest';
import type { AuditFilter, AuditPage } from '../../../../node/features/observability/audit-trail.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { encodeRequester } from '../../../../node/kernel/model/requester.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { Cluster, deployment } from '../../../sim/cluster.ts';

const requester = (name: string, requestId: string) => ({
  name,
  tokenId: '',
  address: '10.0.0.9',
  node: 'n',
  requestId,
});
const put = (key: string): Operation => ({ type: 'kvPut', key, value: new TextEncoder().encode('a secret') });

function send({ world }: Cluster, node: string, operation: Operation, name: string, id = 'r') {
  return world.request(node, operation, undefined, undefined, encodeRequester(requester(name, id)));
}

function askAs(cluster: Cluster, ...request: [node: string, operation: Operation, name: string, id?: string]): Outcome {
  const asked = send(cluster, ...request);
  cluster.world.runUntil(() => asked.state !== 'waiting', 30_000, 'an answer');
  return asked.outcome as Outcome;
}

function trailAt(cluster: Cluster, node: string, filter: AuditFilter = {}, limit = 1_000): AuditPage {
  const outcome = cluster.ask(node, { type: 'audit', filter, limit }) as Outcome<'audit'>;
  if (!outcome.ok) throw new Error(outcome.error.message);
  return outcome.result;
}

const followersOf = ({ world, leader }: Cluster): string[] => world.nodes.filter((node) => node !== leader);

describe('the audit trail', () => {
  test('forwarded changes and a transfer of the leadership name their requester, and refusals are left out', () => {
    const cluster = new Cluster('trail', { nodes: 3 }).begin();
    const [one = '', other = ''] = followersOf(cluster);
    askAs(cluster, one, deployment('desk'), 'ann', 'r1');
    askAs(cluster, one, put('k'), 'ann', 'r2');
    expect(askAs(cluster, one, { type: 'delete', agent: 'nobody' }, 'ann', 'r3').ok).toBe(false);
    askAs(cluster, one, { type: 'lead', node: other }, 'ann', 'r4');
    askAs(cluster, one, { type: 'delete', agent: 'desk' }, 'bob', 'r5');
    const { entries, gapThrough } = trailAt(cluster, one, { token: 'ann' });
    expect(entries.map(({ kind, requester }) => [kind, requester])).toEqual([
      ['leaderRequested', requester('ann', 'r4')],
      ['kvChanged', requester('ann', 'r2')],
      ['agentsCreated', requester('ann', 'r1')],
    ]);
    expect([gapThrough, JSON.stringify(entries).includes('a secret')]).toEqual([0, false]);
    const ids = (filter: AuditFilter) => trailAt(cluster, one, filter).entries.map((e) => e.requester?.requestId);
    expect(ids({ text: 'desk' })).toEqual(['r5', 'r1']);
    expect(ids({ requestId: 'r2' })).toEqual(['r2']);
    expect(ids({ kind: 'agentDeleted', address: '10.0.0.9' })).toEqual(['r5']);
    expect(ids({ sinceMs: entries[0]?.atMs })).toEqual(['r5', 'r4']);
    const { next } = trailAt(cluster, one, { token: 'ann' }, 2);
    expect(ids({ token: 'ann', before: next })).toEqual(['r1']);
  });

  test('all nodes have the same trail after crashes and snapshots, and writes of keys displace only each other', () => {
    const cluster = new Cluster('trail-faults', {
      nodes: 3,
      settings: { compactEntries: 100, keptEntries: 0 },
    }).begin();
    const { world, leader } = cluster;
    const [entry = ''] = followersOf(cluster);
    askAs(cluster, entry, deployment('desk'), 'ann');
    const count = defaultSettings.auditEntriesMax + 100;
    const writes = Array.from({ length: count }, (_, n) => {
      world.runFor(2);
      if (n === 200) world.crash(leader);
      return send(cluster, entry, put('k'), 'feed', `w${n}`);
    });
    world.runUntil(() => writes.every(({ outcome }) => outcome?.ok), 30_000, 'all writes');
    world.restart(leader);
    world.crash(entry);
    world.restart(entry);
    awaitSettled(world, [...cluster.agents, 'desk'], 30_000);
    const [first, ...others] = world.nodes.map((node) => trailAt(cluster, node));
    expect(others).toEqual([first, first]);
    const written = trailAt(cluster, leader, { token: 'feed' }).entries.map(({ requester }) => requester?.requestId);
    expect([written.length, new Set(written).size]).toEqual([500, 500]);
    expect(trailAt(cluster, leader, { token: 'ann' }).entries).toMatchObject([{ kind: 'agentsCreated' }]);
  });
});
