import { describe, expect, test } from 'vitest';
import { declarationOf } from '../../../../node/features/backup/restore/restore-plan.ts';
import { archiveName } from '../../../../node/features/observability/audit-archive.ts';
import {
  type AuditFilter,
  type AuditPage,
  merged,
  type RecentPage,
} from '../../../../node/features/observability/audit-trail.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { encodeRequester } from '../../../../node/kernel/model/requester.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import type { AgentRecord } from '../../../../node/kernel/state/cluster-state.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { type Backup, Restorer, type Taken, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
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

function trailAt(cluster: Cluster, node: string, filter: AuditFilter = {}, limit = 1_000): RecentPage {
  const outcome = cluster.ask(node, { type: 'audit', filter, limit }) as Outcome<'audit'>;
  if (!outcome.ok) throw new Error(outcome.error.message);
  return outcome.result;
}

const followersOf = ({ world, leader }: Cluster): string[] => world.nodes.filter((node) => node !== leader);

function write(cluster: Cluster, count: number, name = 'feed'): void {
  for (let n = 0; n < count; n++) expect(askAs(cluster, 'n1', put('k'), name, `w${n}`).ok).toBe(true);
}

/** The names of the requesters in the state and in the archive. */
function requestersOf(cluster: Cluster, filter: AuditFilter): (string | undefined)[] {
  const recent = trailAt(cluster, 'n1', filter);
  const question = JSON.stringify({ filter, limit: 1_000 });
  const answer = cluster.ask('n1', { type: 'query', agent: archiveName, question, ttlMs: 10_000 }) as Outcome<'query'>;
  if (!answer.ok) throw new Error(answer.error.message);
  return merged([recent, JSON.parse(fromBytes(answer.result))], 1_000).entries.map(({ requester }) => requester?.name);
}

describe('a cluster that has only the archive', () => {
  function emptied(name: string, writes: number): Cluster {
    const cluster = new Cluster(name, { nodes: 1, settings: { auditBufferMax: 10 } });
    awaitSettled(cluster.world, [], 30_000);
    write(cluster, writes, name);
    askAs(cluster, 'n1', { type: 'kvDelete', key: 'k' }, name);
    cluster.world.runFor(3_000);
    return cluster;
  }

  function backupFrom({ world }: Cluster): Backup {
    const taken: Taken[] = [];
    takeBackup(world, 'n1', (one) => taken.push(one));
    world.runUntil(() => taken.length > 0, 30_000, 'the backup');
    if (!taken[0]?.ok) throw new Error(JSON.stringify(taken));
    return backupOf(taken[0].backup);
  }

  function restored(writes: number, ownWrites: number, end: 'restoreResume' | 'restoreAbandon'): Cluster {
    const [old, cluster] = [emptied('old', writes), emptied('new', ownWrites)];
    const backup = backupFrom(old);
    const { world } = cluster;
    const ends: unknown[] = [];
    const restorer = new Restorer(world, world.random.fork('restorer'));
    const endPause = (): void => restorer.endPause(end, backup.source.id, undefined, (error) => ends.push(error));
    restorer.cluster(backup, (error) => (error ? ends.push(error) : endPause()), 1);
    world.runUntil(() => ends.length > 0, 60_000, 'the end of the restore');
    expect(ends).toEqual([undefined]);
    world.runFor(10_000);
    return cluster;
  }

  test.each([
    [30, 20, 'restoreResume'],
    [30, 20, 'restoreAbandon'],
    [30, 3, 'restoreAbandon'],
    [3, 20, 'restoreResume'],
  ] as const)('has the %i changes of a backup and its own %i after %s', (writes, ownWrites, end) => {
    const cluster = restored(writes, ownWrites, end);
    const counts = ['old', 'new'].map((token) => requestersOf(cluster, { token }).length);
    expect([...counts, trailAt(cluster, 'n1').gapThrough]).toEqual([writes + 1, ownWrites + 1, 0]);
  });

  test('does not let a restore replace it', () => {
    const cluster = emptied('own', 20);
    const backup = backupFrom(cluster);
    const archive = backup.state.agents.get(archiveName) as AgentRecord;
    const replacing = { ...declarationOf(backup, archive, archiveName), replaces: archive.created, force: true };
    expect(cluster.ask('n1', replacing)).toMatchObject({
      error: { message: expect.stringContaining('never replaced') },
    });
  });
});

describe('the audit trail', () => {
  test('writes of keys share a task of the archive by the hundreds', () => {
    const cluster = new Cluster('batches', { nodes: 1, settings: { auditBufferMax: defaultSettings.auditBufferMax } });
    const { world } = cluster;
    awaitSettled(world, [], 30_000);
    const batches: number[] = [];
    world.watch({
      did(_node, effect) {
        if (effect.type === 'runTask') batches.push(JSON.parse(fromBytes(effect.payload)).length);
      },
    });
    for (let round = 0; round < 44; round++) {
      for (let n = 0; n < 50; n++) send(cluster, 'n1', put('k'), 'feed');
      world.runFor(200);
    }
    expect(batches).toEqual([500, 500, 500]);
  });

  test('a stuck archive is reported, and at the limit only repairs pass until it is back', () => {
    const cluster = new Cluster('stuck', { nodes: 1, settings: { auditBufferMax: 4, auditBacklogMax: 40 } });
    const { world } = cluster;
    let isStuck = true;
    cluster.loseEvents((event) => isStuck && event.type === 'taskRan');
    world.crash('n1');
    world.restart('n1');
    awaitSettled(world, [], 30_000);
    const reports = new Set<string>();
    world.watch({ reported: (_node, { kind, text }) => void (kind === 'auditBehind' && reports.add(text)) });
    for (const count of [20, 20]) {
      write(cluster, count);
      world.runFor(1_000);
    }
    expect(askAs(cluster, 'n1', put('k'), 'feed')).toMatchObject({
      error: { code: 'backlogFull', message: expect.stringContaining(archiveName) },
    });
    expect([...reports]).toEqual([expect.stringContaining('will be refused'), expect.stringContaining('are refused')]);
    expect(askAs(cluster, 'n1', { type: 'setTimeouts', profile: 'wan' }, 'ann').ok).toBe(true);
    isStuck = false;
    world.crash('n1');
    world.restart('n1');
    awaitSettled(world, [archiveName], 60_000);
    world.runFor(5_000);
    write(cluster, 1);
    expect(requestersOf(cluster, { token: 'feed' })).toHaveLength(41);
  });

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

  test('no change is lost or doubled when the leader dies between storing a batch and committing that', () => {
    const cluster = new Cluster('trail-faults', {
      nodes: 3,
      settings: { compactEntries: 100, keptEntries: 0, auditBufferMax: 40 },
    }).begin();
    const { world, leader } = cluster;
    const [entry = ''] = followersOf(cluster);
    askAs(cluster, entry, deployment('desk'), 'ann');
    const count = 300;
    world.watch({
      did(_node, effect) {
        // The archive gets the batch, and the leader never hears of that.
        if (effect.type !== 'runTask' || effect.agent !== archiveName || world.host(leader).state !== 'running') return;
        if (cluster.leader === leader) world.timeline.after(0, () => world.crash(leader));
      },
    });
    const writes = Array.from({ length: count }, (_, n) => {
      world.runFor(2);
      return send(cluster, entry, put('k'), 'feed', `w${n}`);
    });
    world.runUntil(() => writes.every(({ outcome }) => outcome?.ok), 30_000, 'all writes');
    world.runUntil(() => cluster.leader !== leader, 30_000, 'the next leader');
    world.restart(leader);
    world.crash(entry);
    world.restart(entry);
    awaitSettled(world, [...cluster.agents, 'desk', archiveName], 30_000);
    world.runFor(5_000);
    const [first, ...others] = world.nodes.map((node) => trailAt(cluster, node));
    expect(others).toEqual([first, first]);
    expect(first?.entries.length).toBeLessThanOrEqual(40);
    const question = JSON.stringify({ filter: {}, limit: 1_000 });
    const answer = cluster.ask(entry, {
      type: 'query',
      agent: archiveName,
      question,
      ttlMs: 10_000,
    }) as Outcome<'query'>;
    const archived = answer.ok ? (JSON.parse(fromBytes(answer.result)) as AuditPage).entries : [];
    const all = [...(first?.entries ?? []), ...archived].map(({ requester }) => requester);
    const written = all.filter((by) => by?.name === 'feed').map((by) => by?.requestId);
    expect([written.length, new Set(written).size]).toEqual([count, count]);
    expect(all.filter((by) => by?.name === 'ann')).toHaveLength(1);
  });
});
