import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { afterEach, describe, expect, test } from 'vitest';
import { encodeConfiguration } from '../../../../consensus/configuration.ts';
import { entryKinds } from '../../../../consensus/entry.ts';
import { type AgentLoss, restoredAtIndexOf } from '../../../../node/agents/model/agent-loss.ts';
import { restore } from '../../../../node/agents/replication/restored.ts';
import { senderOf } from '../../../../node/agents/tasks/mail.ts';
import { inspect } from '../../../../node/features/backup/host/recover/inspection.ts';
import { type Recovery } from '../../../../node/features/backup/host/recover/recovery-plan.ts';
import { salvage } from '../../../../node/features/backup/host/recover/snapshots.ts';
import { stateAfter } from '../../../../node/features/backup/host/recover/survivor.ts';
import { indexAfterBackup } from '../../../../node/features/backup/restore/restore.ts';
import { loadIdentity } from '../../../../node/host/network/identity.ts';
import { openStore } from '../../../../node/host/store/store.ts';
import { keys, writeEntry, writeJson } from '../../../../node/kernel/log/records.ts';
import { apply } from '../../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import { type Command, decodeCommand, encodeCommand } from '../../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../../node/modules.ts';
import {
  agent,
  commandFor,
  compact,
  fill,
  logUpTo,
  lost,
  readBack,
  recordsOf,
  recoverFrom,
  remains,
  removeMachines,
  writeStore,
} from './machines.ts';

afterEach(removeMachines);

/** The distance from the last known index to the recovery, while the clock is near 1970. */
const jump = 1_000_000_001;

describe('a recovery of the cluster', () => {
  test('the survivor starts a new cluster from its log, with a record in the audit trail', async () => {
    const { all, best, other } = await remains();
    const recovery = await recoverFrom(best, [other]);
    const cluster = `bbbb2222.${best.node.slice(-12)}`;
    expect(recovery).toMatchObject({
      from: lost,
      cluster,
      index: 12 + jump,
      lastIndex: 12,
      lastTerm: 3,
      name: 'node-1',
      lostVoters: ['node-3', 'node-4', 'node-5'],
      resumed: false,
    });
    const { restored, raft, state, reports } = await readBack(best.directory);
    expect(restored).toMatchObject({ cluster, log: { hardState: { term: 5, vote: '' } }, boot: 4 });
    expect(restored.log.entries.slice(0, 12)).toEqual(
      logUpTo(12, all).map((entry) => expect.objectContaining({ index: entry.index, term: entry.term })),
    );
    expect(raft.configuration()).toEqual({ voters: [best.node], learners: [other.node] });
    expect(reports.at(-1)).toMatch(
      /^1000000013 clusterRecovered: cluster aaaa1111\S+ lost its majority \(node-3, node-4, node-5\) .* node-1 up to index 12 of term 3$/,
    );
    expect(all.map(({ node }) => state.members.get(node)?.membership)).toEqual([
      'alive',
      'alive',
      'dead',
      'dead',
      'dead',
    ]);
  });

  test('a follower keeps its identity, its starts and its states, and gets the log of the new cluster', async () => {
    const { best, other } = await remains({}, { epoch: 8 });
    const before = await recordsOf(other.directory);
    const { cluster } = await recoverFrom(best, [other]);
    const after = await recordsOf(other.directory);
    const { restored, raft } = await readBack(other.directory);
    expect(restored).toMatchObject({ cluster, boot: 4, log: { hardState: { term: 5, vote: '' } } });
    expect(restored.log).toEqual((await readBack(best.directory)).restored.log);
    expect(raft.configuration()).toEqual({ voters: [best.node], learners: [other.node] });
    expect(after.get(keys.replica('counter'))).toEqual(before.get(keys.replica('counter')));
    expect(peerIdFromPrivateKey(await loadIdentity(other.directory)).toString()).toBe(other.node);
  });

  test('a recovery that release 256b772 began is completed, without raised epochs', async () => {
    const { best, other } = await remains();
    const { from, cluster, index } = await recoverFrom(best, []);
    await writeStore(best.directory, [writeJson(keys.recovered, { from, cluster, index })]);
    expect(await recoverFrom(best, [other])).toMatchObject({ resumed: true, epochsRaised: false, deleted: [] });
    expect((await readBack(other.directory)).restored.cluster).toBe(cluster);
  });

  test('epochs continue far above those that a survivor knows', async () => {
    const { best, other } = await remains({ epoch: 11 }, { epoch: 40 });
    expect(await recoverFrom(best, [other])).toMatchObject({ index: 40 + jump, lastIndex: 12, epochsRaised: true });
    expect((await readBack(best.directory)).state).toMatchObject({ index: 40 + jump });
  });

  test('epochs continue above those of a restore that no survivor knows', async () => {
    const { best } = await remains();
    const atMs = 1_800_000_000_000;
    const { index } = await recoverFrom(best, [], { atMs });
    expect(index).toBeGreaterThan(indexAfterBackup({ index: 500, takenMs: atMs - 9_000 }, atMs - 1_000));
    expect((await readBack(best.directory)).state.index).toBe(index);
  });

  test('an epoch from the lost part of a log that skipped indexes is passed', async () => {
    const epoch = 180_000_000_000_000;
    const { best, other } = await remains({}, { epoch });
    expect(await recoverFrom(best, [other])).toMatchObject({ index: epoch + jump, lastIndex: 12 });
    expect((await readBack(best.directory)).reports.at(-1)).toMatch(`${epoch + jump} clusterRecovered`);
  });

  test('a removed node is no survivor, and stays removed in the new cluster', async () => {
    const { all, best, other } = await remains();
    const voters = all.map(({ node }) => node).filter((node) => node !== other.node);
    const removal = encodeCommand({ kind: 'memberRemove', node: other.node, removedBy: 'operator', atMs: 1 });
    await writeStore(best.directory, [
      writeEntry({
        index: 13,
        term: 3,
        kind: entryKinds.configuration,
        data: encodeConfiguration({ voters, learners: [] }),
      }),
      writeEntry({ index: 14, term: 3, kind: entryKinds.command, data: removal }),
    ]);
    const { inspected, command } = await inspect([best.directory, other.directory]);
    expect([inspected[1]?.problem, command?.includes('--and')]).toEqual(['node-2 was removed for good.', false]);
    await expect(recoverFrom(best, [other])).rejects.toThrow('node-2, which was removed for good');
    await recoverFrom(best, []);
    expect([...(await readBack(best.directory)).state.admissions.removals.keys()]).toEqual([other.node]);
  });

  test('a survivor with a shorter log needs --force-this-one', async () => {
    const { best, other } = await remains();
    expect(await recoverFrom(other, [best], { forceThisOne: true })).toMatchObject({ lastIndex: 9, name: 'node-2' });
  });

  test('a snapshot without a log is enough, and a follower drops its own', async () => {
    const { all, best, other } = await remains();
    for (const { directory } of [best, other]) await compact(directory);
    const { inspected } = await inspect([best.directory, other.directory]);
    const ends = inspected.map(({ survivor }) => [survivor?.name, survivor?.lastTerm, survivor?.lastIndex]);
    expect(ends).toEqual([
      ['node-1', 3, 12],
      ['node-2', 3, 9],
    ]);
    expect(await recoverFrom(best, [other])).toMatchObject({
      index: 12 + jump,
      lostVoters: ['node-3', 'node-4', 'node-5'],
    });
    const { restored, raft } = await readBack(best.directory);
    expect([restored.log.snapshot?.index, restored.log.entries.map(({ index }) => index)]).toEqual([12, [13, 14, 15]]);
    expect(raft.configuration()).toEqual({ voters: [best.node], learners: [other.node] });
    const state = new ClusterState(modules);
    loadState(state, restored.log.snapshot?.data ?? new Uint8Array());
    expect(all.map(({ node }) => state.members.has(node))).not.toContain(false);
    expect((await readBack(other.directory)).restored.log).toEqual(restored.log);
  });

  test.each([true, false])(
    'an agent continues from an older state only if that was accepted (%s)',
    async (accepted) => {
      const { all, best, other } = await remains();
      const [a = '', b = '', c = '', d = ''] = all.map(({ node }) => node);
      const holders = { whole: [a, b, c], part: [a, c, d], none: [c, d] };
      await recoverFrom(best, [other], { acceptOlderState: accepted });
      const { restored } = await readBack(best.directory);
      const state = new ClusterState(modules);
      for (const [id, of] of Object.entries(holders)) {
        const placement = { epoch: 7, host: of[0] ?? '', boot: 1, holders: of };
        state.agents.set(id, { ...agent, id, placement, active: placement });
      }
      const commands = restored.log.entries.filter(({ kind }) => kind === entryKinds.command);
      const told = commands.map(({ data, index }) => apply(state, decodeCommand(data, modules), index)).at(-1);
      expect(told).toMatchObject({ ok: true, details: { olderState: accepted ? ['part'] : [] } });
      const left = Object.keys(holders).map((id) => state.agents.get(id)?.active?.holders);
      expect(left).toEqual([[a, b, c], accepted ? [a] : [a, c, d], [c, d]]);
    },
  );

  test('messages get other ids than those of steps that may be lost', async () => {
    const { best, other } = await remains();
    await recoverFrom(best, [other]);
    const { restored } = await readBack(best.directory);
    const commands = restored.log.entries.filter(({ kind }) => kind === entryKinds.command);
    const { data, index } = commands.at(-1) ?? { data: new Uint8Array(0), index: 0 };
    const command = decodeCommand(data, modules) as Extract<Command, { kind: 'clusterRecovered' }>;
    const senderAfter = (told: Command, loss?: AgentLoss): string => {
      const state = new ClusterState(modules);
      state.agents.set('a', { ...agent, id: 'a', created: 3, loss, placement: undefined, active: undefined });
      expect(apply(state, told, index)).toMatchObject({ ok: true });
      const copy = new ClusterState(modules);
      loadState(copy, encodeState(state));
      const record = copy.agents.get('a');
      if (record === undefined) throw new Error('the agent is gone');
      return senderOf({ agent: 'a', created: record.created, restoredAtIndex: restoredAtIndexOf(record) });
    };
    expect(senderAfter(command)).toBe(`a:3.${index}`);
    const loss = { index: 5, from: best.node, epoch: 4, sequence: 1, missing: [], lost: undefined };
    expect(senderAfter(command, loss)).toBe(`a:3.${index}`);
  });

  test('an interrupted recovery is completed by the same command, and never done twice', async () => {
    const { best, other } = await remains();
    const kept = join(best.directory, '..', 'kept');
    await cp(other.directory, kept, { recursive: true });
    const first = await recoverFrom(best, [other]);
    const bestAfter = await recordsOf(best.directory);
    // as if the second store had not been written
    await rm(other.directory, { recursive: true });
    await cp(kept, other.directory, { recursive: true });
    expect((await inspect([best.directory, other.directory])).command).toEqual(commandFor(best, other));
    const again: Recovery = await recoverFrom(best, [other], { nonce: 'cccc3333' });
    expect(again).toMatchObject({ cluster: first.cluster, index: first.index, resumed: true });
    expect((await readBack(other.directory)).restored).toMatchObject({
      cluster: first.cluster,
      log: (await readBack(best.directory)).restored.log,
    });
    expect(await recordsOf(best.directory)).toEqual(bestAfter);
    const otherAfter = await recordsOf(other.directory);
    expect(await recoverFrom(best, [other])).toMatchObject({ cluster: first.cluster, resumed: true });
    expect(await recordsOf(other.directory)).toEqual(otherAfter);
  });

  test('a survivor that is found later is added unless its epochs were used for others', async () => {
    const { all, best, other } = await remains();
    const { cluster } = await recoverFrom(best, []);
    const late = all[2];
    await fill(late, all, { index: 10, epoch: 12 + jump });
    await expect(recoverFrom(best, [late])).rejects.toThrow(
      /epochs up to 1000000013.*Nothing was changed.*start it as a new/,
    );
    expect(await recoverFrom(best, [other])).toMatchObject({ cluster, resumed: true });
  });

  test('a survivor that is found later with a longer log needs --force-this-one', async () => {
    const { best, other } = await remains({}, { index: 13 });
    const { cluster } = await recoverFrom(best, []);
    const before = await recordsOf(other.directory);
    const reason = /node-2 ends at term 3, index 13.*only up to term 3, index 12.*--snapshots.*--force-this-one/;
    expect((await inspect([other.directory, best.directory])).advice).toMatch(reason);
    await expect(recoverFrom(best, [other])).rejects.toThrow(reason);
    expect(await recordsOf(other.directory)).toEqual(before);
    expect(await recoverFrom(best, [other], { forceThisOne: true })).toMatchObject({ cluster, resumed: true });
    expect(await recoverFrom(best, [other])).toMatchObject({ cluster, resumed: true });
  });
});

describe('a replica of a later agent of the same name', () => {
  /** The log has the agent that was created at index 6; the other survivor has a replica of epoch 20. */
  async function withReplicaOf(created: number | undefined) {
    const parts = await remains({}, { epoch: 20, ...(created && { created }) });
    await compact(parts.best.directory, (state) =>
      state.changeAgent({ ...agent, id: 'counter', placement: undefined, active: undefined }, {}),
    );
    return parts;
  }

  test('is named by the inspection and by --snapshots, and is deleted only with consent', async () => {
    const { best, other } = await withReplicaOf(18);
    const directories = [best.directory, other.directory];
    expect((await inspect(directories)).advice).toMatch(
      /created counter again.*--redeployed keep.*--redeployed delete/,
    );
    expect((await salvage(directories)).agents).toMatchObject([{ step: { epoch: 20, isRedeployed: true } }]);
    await expect(recoverFrom(best, [other], { acceptOlderState: true })).rejects.toThrow(
      /counter.*Nothing was changed/,
    );
    const { index, deleted } = await recoverFrom(best, [other], { redeployed: 'delete' });
    const state = stateAfter(restore(await recordsOf(other.directory)).log);
    expect([deleted, state.agents.size, state.index]).toEqual([['counter'], 0, index + 1]);
  });

  test('keeps a survivor out that is found after the recovery', async () => {
    const { best, other } = await withReplicaOf(18);
    await recoverFrom(best, []);
    await expect(recoverFrom(best, [other], { redeployed: 'delete' })).rejects.toThrow(/leave .*node-2 out/);
  });

  test('stays the state of the agent with consent, also when its survivor is added later', async () => {
    const { best, other } = await withReplicaOf(18);
    await recoverFrom(best, []);
    expect(await recoverFrom(best, [other], { redeployed: 'keep' })).toMatchObject({ resumed: true, deleted: [] });
    expect(stateAfter(restore(await recordsOf(other.directory)).log).agents.has('counter')).toBe(true);
  });

  test.each([agent.created, undefined])('is not assumed when the record names the creation %s', async (created) => {
    const { best, other } = await withReplicaOf(created);
    expect(await recoverFrom(best, [other])).toMatchObject({ deleted: [] });
  });
});

interface Refusal {
  what: string;
  says: RegExp;
  attempt(parts: Awaited<ReturnType<typeof remains>>): Promise<unknown>;
}

const refusals: Refusal[] = [
  {
    what: 'without a confirmation, and says what may be lost',
    says: /not confirmed.*what only node-3, node-4, node-5 knew is lost.*Nothing was changed.*"--confirm aaaa1111/,
    attempt: ({ best, other }) => recoverFrom(best, [other], { confirm: undefined }),
  },
  {
    what: 'with the id of another cluster',
    says: /"x" is not the id of the cluster.*Nothing was changed/,
    attempt: ({ best, other }) => recoverFrom(best, [other], { confirm: 'x' }),
  },
  {
    what: 'from one that is not the best of those given',
    says: /node-2 is not the best survivor: its log ends at term 3, index 9.*Nothing was changed.*--force-this-one/,
    attempt: ({ best, other }) => recoverFrom(other, [best]),
  },
  {
    what: 'while a majority is there',
    says: /3 of 5 voters are here: that is a majority.*Nothing was changed. Start these nodes/,
    attempt: async ({ all, best, other }) => {
      await fill(all[2], all, { index: 9 });
      return recoverFrom(best, [other, all[2]]);
    },
  },
  {
    what: 'with a node of another cluster',
    says: /belongs to cluster dddd4444.*Nothing was changed/,
    attempt: async ({ all, best, other }) => {
      await fill(all[2], all, { index: 9, cluster: 'dddd4444.x' });
      return recoverFrom(best, [other, all[2]]);
    },
  },
  {
    what: 'with a clock by which the log may not skip that far',
    says: /too far ahead of the clock. Nothing was changed/,
    attempt: async ({ all, best }) => {
      await fill(all[2], all, { index: 9, epoch: 5e14 });
      return recoverFrom(best, [all[2]]);
    },
  },
  {
    what: 'with a node given twice',
    says: /given twice. Nothing was changed/,
    attempt: async ({ best, other }) => {
      const copy = join(other.directory, '..', 'copy');
      await cp(other.directory, copy, { recursive: true });
      return recoverFrom(best, [other, { ...other, directory: copy }]);
    },
  },
  {
    what: 'from a node that never met a cluster',
    says: /knows of no cluster.*Nothing was changed/,
    attempt: ({ all }) => recoverFrom(all[4], []),
  },
  {
    what: 'from a directory that is none of a node',
    says: /is no data directory of a node: there is no "identity.key".*Nothing was changed/,
    attempt: ({ best }) => recoverFrom({ ...best, directory: join(best.directory, 'store') }, []),
  },
  {
    what: 'while a node runs',
    says: /in use.*Nothing was changed/,
    attempt: async ({ best, other }) => {
      const running = await openStore(join(other.directory, 'store'));
      return recoverFrom(best, [other]).finally(() => running.close());
    },
  },
];

describe('a refused recovery changes nothing', () => {
  test.each(refusals)('$what', async ({ attempt, says }) => {
    const parts = await remains();
    const { best, other } = parts;
    const before = [await recordsOf(best.directory), await recordsOf(other.directory)];
    await expect(attempt(parts)).rejects.toThrow(says);
    expect([await recordsOf(best.directory), await recordsOf(other.directory)]).toEqual(before);
  });

  test('a directory with a damaged store is refused', async () => {
    const { best, other } = await remains();
    const before = await recordsOf(best.directory);
    const store = join(other.directory, 'store');
    const log = join(store, (await readdir(store)).find((file) => file.endsWith('.log')) ?? '');
    const bytes = await readFile(log);
    bytes[20] = (bytes[20] ?? 0) ^ 1;
    await writeFile(log, bytes);
    await expect(recoverFrom(best, [other])).rejects.toThrow(/damaged.*Nothing was changed/);
    expect(await recordsOf(best.directory)).toEqual(before);
    const { inspected, best: found } = await inspect([other.directory, best.directory]);
    expect(inspected.map(({ problem }) => problem?.includes('damaged'))).toEqual([true, undefined]);
    expect(found?.node).toBe(best.node);
  });
});
