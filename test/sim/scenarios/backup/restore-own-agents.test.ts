import { describe, expect, test } from 'vitest';
import { commandTaskId } from '../../../../node/agents/model/task.ts';
import { blobsType, shardName } from '../../../../node/features/blobs/protocol.ts';
import { inboxType, operatorsInbox } from '../../../../node/features/hub/protocol.ts';
import type { Outcome, TaskOperation } from '../../../../node/kernel/interface/operation.ts';
import type { ErrorBody } from '../../../../node/kernel/model/errors.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { type Backup, Restorer, type Taken, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { counter } from '../../../../sim/world/counter.ts';
import { Cluster } from '../../cluster.ts';

/** Only the creation of inboxes and shards matters here, so a counter stands in for their code. */
const standIn: Program = { ...counter, version: () => standIn };

function newCluster(seed: string): Cluster {
  const programs = { [inboxType]: standIn, [blobsType]: standIn };
  const cluster = new Cluster(seed, { nodes: 1 }, {}, programs);
  awaitSettled(cluster.world, [], 30_000);
  return cluster;
}

function task(agent: string, serial: number, ttlMs = 20_000): TaskOperation {
  return { type: 'task', agent, task: commandTaskId(`${serial}`), payload: toBytes(JSON.stringify({ serial })), ttlMs };
}

function backupWith(agent: string): Backup {
  const old = newCluster('old');
  expect(old.ask('n1', task(agent, 1)).ok).toBe(true);
  const taken: Taken[] = [];
  takeBackup(old.world, 'n1', (one) => taken.push(one));
  old.world.runUntil(() => taken.length > 0, 30_000, 'the backup');
  if (!taken[0]?.ok) throw new Error(JSON.stringify(taken));
  return backupOf(taken[0].backup);
}

describe.each([operatorsInbox, shardName(0)])('the first task for %s during the restore of a cluster', (agent) => {
  test.each([
    { begin: 'is proposed', afterMs: 0 },
    { begin: 'is applied', afterMs: 500 },
  ])('waits for the restored agent if it comes when the begin $begin', ({ afterMs }) => {
    const backup = backupWith(agent);
    const { world } = newCluster('new');
    world.request('n1', { type: 'restoreBegin', source: backup.source });
    world.runFor(afterMs);
    const asked = world.request('n1', task(agent, 2));
    world.runFor(1_000);
    const ends: (ErrorBody | undefined)[] = [];
    const restorer = new Restorer(world, world.random.fork('restorer'));
    const resume = () => restorer.endPause('restoreResume', backup.source.id, undefined, (error) => ends.push(error));
    restorer.cluster(backup, (error) => (error ? ends.push(error) : resume()), 1);
    world.runUntil(() => ends.length > 0 && asked.state !== 'waiting', 30_000, 'the restore and the answer');
    expect(ends).toEqual([undefined]);
    const outcome = asked.outcome as Outcome<'task'>;
    expect(outcome.ok && JSON.parse(fromBytes(outcome.result.value))).toMatchObject({ total: 2 });
  });

  test('names the restore when its time is up', () => {
    const cluster = newCluster('late');
    const source = { id: 'b1', cluster: 'old', index: 1, takenMs: 0 };
    cluster.ask('n1', { type: 'restoreBegin', source });
    const message = expect.stringContaining('the restore of b1 is not finished');
    expect(cluster.ask('n1', task(agent, 1, 1_000))).toMatchObject({ error: { code: 'deadlineExceeded', message } });
  });
});
