import { execFileSync } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { versionIn } from '../../node/agents/hosting/agent-state.ts';
import { BranchIntake } from '../../node/agents/hosting/branch-intake.ts';
import { resultsOnBranch, tasksOnBranch } from '../../node/agents/hosting/branch-rows.ts';
import { stateIn } from '../../node/agents/hosting/stored-state.ts';
import { type BranchEntry, closedNumber } from '../../node/agents/model/branch.ts';
import { restore, rowsOnDisk } from '../../node/agents/replication/restored.ts';
import { areChained } from '../../node/agents/replication/step-log.ts';
import { ResultTable, resultOf, resultsIn } from '../../node/agents/tasks/result-table.ts';
import { openStore } from '../../node/host/store/store.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import {
  BranchRecord,
  EarlierBranchRecord,
  EarlierReplicaRecord,
  StateParts,
  StateStep,
  TaskResult,
} from '../../node/kernel/wire/messages.ts';
import { applyBatch } from '../../node/lib/rows/batch.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
import { allKeys, noRows, type Rows } from '../../node/lib/rows/rows.ts';
import { fromBytes, joined, noBytes, toBytes } from '../../node/lib/text.ts';
import { rowsOfCheckpoint } from '../../node/migrations/agent-rows.ts';
import { mailboxIn } from '../agents/tasks/mailbox-in.ts';

type Records = Map<string, Uint8Array>;

const isEarlier = (key: string): boolean => /^(holder|result|state|state-part|state-step)\//.test(key);

function apply(records: Records, writes: readonly Write[]): void {
  for (const { key, value } of writes) {
    if (value === undefined) records.delete(key);
    else records.set(key, value);
  }
}

function rowsIn(records: Records, agent: string): Rows {
  const replica = restore(records).replicas.get(agent);
  const found = replica && rowsOnDisk(agent, replica, { head: () => undefined, rows: () => noRows } as never);
  if (found === undefined) throw new Error(`${agent} has no rows`);
  return found.rows;
}

const ownState = (rows: Rows): string => fromBytes(stateIn(rows, defaultSettings).bytes());

describe('directories that releases have written', () => {
  async function recordsOf(archive: string, ...nodes: string[]): Promise<Records[]> {
    await using scratch = await mkdtempDisposable(join(tmpdir(), 'conclave-replicas-'));
    const file = join(import.meta.dirname, '../cluster/releases', archive);
    execFileSync('tar', ['-xzf', file, '--strip-components=1', '-C', scratch.path]);
    const all: Records[] = [];
    for (const node of nodes) {
      const store = await openStore(join(scratch.path, 'nodes', node, 'data/store'));
      all.push(new Map(await store.load()));
      await store.close();
    }
    return all;
  }

  test.each([
    ['eefb72b7/home.tar.gz', 5],
    ['log-2.tar.gz', 7],
    ['log-11.tar.gz', 7],
  ])('%s has the same replicas after a crash behind any write of the migration', async (archive, total) => {
    const [records = new Map()] = await recordsOf(archive, 'node-1');
    const { replicas, migrations } = restore(records);
    expect(migrations.length).toBeGreaterThan(0);
    const positions = (of: typeof replicas) =>
      new Map(of.entries().map(([agent, { head, entries }]) => [agent, [head, entries.map((each) => each.checksum)]]));
    for (const [done, writes] of migrations.entries()) {
      apply(records, writes);
      const again = restore(records);
      expect(positions(again.replicas)).toEqual(positions(replicas));
      expect(again.migrations).toHaveLength(migrations.length - done - 1);
    }
    expect([...records.keys()].filter(isEarlier)).toEqual([]);
    expect(replicas.values().every(({ entries }) => areChained(entries))).toBe(true);
    const rows = rowsIn(records, 'counter-1');
    expect(JSON.parse(ownState(rows))).toMatchObject({ total });
    expect(fromBytes(resultOf(rows, 'order-1')?.value ?? noBytes)).toBe('5');
  });

  test('replicas at the same step get the same position, and keep their messages and timers', async () => {
    const nodes = await recordsOf('eefb72b7/home.tar.gz', 'node-1', 'node-2');
    const tips = nodes.flatMap((records) =>
      [...restore(records).replicas].flatMap(([agent, { entries }]) =>
        entries.slice(-1).map(({ epoch, sequence, checksum }) => ({ step: `${agent} ${epoch} ${sequence}`, checksum })),
      ),
    );
    const shared = [...Map.groupBy(tips, ({ step }) => step).values()].filter((same) => same.length > 1);
    expect(shared.length).toBeGreaterThan(0);
    for (const [one, other] of shared) expect(one).toEqual(other);
    const mailboxes = ['counter-1', 'counter-2'].map((agent) => mailboxIn(rowsIn(nodes[0] as Records, agent)));
    expect(mailboxes.flatMap(({ letters }) => letters)).toMatchObject([{ to: 'on-3' }]);
    expect(mailboxes.flatMap(({ timers }) => timers)).toHaveLength(1);
  });
});

const pad = (number: number): string => String(number).padStart(16, '0');
const result = (task: string, sequence: number, more: Partial<TaskResult> = {}): TaskResult => ({
  task,
  sequence,
  ok: true,
  value: toBytes(task),
  valueDropped: false,
  ...more,
});

function stateOf(own: string, mailbox?: object): Uint8Array {
  const text = toBytes(mailbox === undefined ? '' : JSON.stringify({ letters: [], timers: [], ...mailbox }));
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, text.length);
  return joined([toBytes(own), text, length]);
}

const checksumOf = (state: Uint8Array): number =>
  state.reduce((hash, byte) => (Math.imul(hash, 0x01000193) + byte + 1) >>> 0, 0);

function replicaOf(agent: string, state: Uint8Array, results: TaskResult[], more: Partial<EarlierReplicaRecord> = {}) {
  const record = { sealedEpoch: 9, epoch: 9, sequence: 2, state, checksum: checksumOf(state), ...more };
  const suffix = record.table ? `.${record.table}` : '';
  return new Map([
    [`holder/${agent}`, EarlierReplicaRecord.encode(record)],
    ...results.map((each) => [`result/${agent}/${pad(each.sequence)}${suffix}`, TaskResult.encode(each)] as const),
  ]);
}

describe('the records of a replica', () => {
  test.each([0, 3])('results beyond the step, and of another table than %i, are deleted', (table) => {
    const records = replicaOf('a', stateOf('own'), [result('t1', 1), result('t2', 2), result('late', 5_000)], {
      table,
    });
    records.set(`result/a/${pad(1)}.7`, TaskResult.encode(result('copied', 1)));
    records.set(`result/gone/${pad(1)}`, TaskResult.encode(result('stray', 1)));
    apply(records, restore(records).migrations.flat());
    expect([...resultsIn(rowsIn(records, 'a'))].map(({ task }) => task)).toEqual(['t1', 't2']);
    expect([...records.keys()]).toEqual(['replica/a', `step/a/${pad(1)}`]);
  });

  test('a large state is put together from its parts and their changes', () => {
    const part = 'x'.repeat(100_000);
    const records = replicaOf('a', noBytes, [], {
      checksum: checksumOf(stateOf(`new${part.slice(1)}${part}`, { version: 3 })),
    });
    records.set('state/a', StateParts.encode({ parts: [4, 4, 2] }));
    records.set(`state-part/a/${pad(4)}`, toBytes(part));
    records.set(`state-part/a/${pad(2)}`, stateOf('', { version: 3 }));
    const change = { previousLength: 0, offset: 0, removed: 1, inserted: toBytes('new') };
    records.set(`state-step/a/${pad(2)}`, StateStep.encode({ changes: [change] }));
    const rows = rowsIn(records, 'a');
    expect([ownState(rows), versionIn(rows)]).toEqual([`new${part.slice(1)}${part}`, 3]);
    records.delete(`state-step/a/${pad(2)}`);
    expect(() => restore(records)).toThrow('the state of a on the disk is not what was written as step 2');
  });

  test('the new log begins by deleting all rows, as its first fold requires', () => {
    const [first] = restore(replicaOf('a', stateOf('own'), [])).replicas.get('a')?.entries ?? [];
    const rows = new Overlay();
    applyBatch(first?.writes ?? noBytes, rows);
    expect(rows.deletedRanges()).toEqual([allKeys]);
  });

  test('a replica without a step keeps its seal', () => {
    const { replicas } = restore(replicaOf('a', noBytes, [], { epoch: 0, sequence: 0, created: 4 }));
    expect(replicas.get('a')).toEqual({ head: { sealedEpoch: 9, created: 4 }, first: 0, entries: [] });
  });

  test.each([
    { isWhole: true, first: [result('before', 3), result('first', 4)] },
    { isWhole: false, first: [] },
  ])('a fork keeps its base, its outputs and its results; it has all of them: $isWhole', ({ isWhole, first }) => {
    const timer = (name: string, id: string) => ({ name, id, atMs: 1, task: null });
    const letter = (id: string, sequence: number) => ({ id, sequence, to: 'b', task: 1, priority: 5, key: '' });
    const state = stateOf('theirs', { letters: [letter('old', 2), letter('new', 6)], timers: [timer('set', 't2')] });
    const results = [...first, result('last', 5, { tries: 1 }), result('last', 6)];
    const records = replicaOf('a~b1', state, results, { sealedEpoch: closedNumber, sequence: 6 });
    const record = { ...BranchRecord.decode(noBytes), agent: 'a', branch: 'b1', number: 9, baseSequence: 3 };
    const baseState = stateOf('base', { letters: [letter('old', 2)], timers: [timer('cancelled', 't1')] });
    records.set('branch/a~b1', joined([BranchRecord.encode(record), EarlierBranchRecord.encode({ baseState })]));
    apply(records, restore(records).migrations.flat());
    expect(records.get('branch/a~b1')).toEqual(BranchRecord.encode(record));
    const rows = rowsIn(records, 'a~b1');
    const { copy } = new BranchIntake(
      rows,
      undefined,
      { id: 'b1', number: 9, base: { sequence: 3 } } as BranchEntry,
      defaultSettings,
    );
    expect([fromBytes(copy.baseState), fromBytes(copy.state), copy.isWhole]).toEqual(['base', 'theirs', isWhole]);
    const tasks = resultsOnBranch(rows, undefined, Number.POSITIVE_INFINITY).results.map(({ task }) => task);
    expect(tasks).toEqual(isWhole ? ['first', 'last'] : ['last']);
    expect(tasksOnBranch(rows)).toBe(tasks.length);
    expect(copy.outputs).toEqual({
      letters: [letter('new', 6)],
      timers: [timer('set', 't2')],
      takenBack: ['cancelled'],
    });
  });
});

describe('the results of a checkpoint', () => {
  const tableOf = (sequence: number, results: TaskResult[]) =>
    new ResultTable(
      { nowMs: 0, wallMs: 0, settings: defaultSettings },
      new Overlay(rowsOfCheckpoint({ sequence, state: stateOf('own'), results })),
    );

  test("a message below its sender's mark still counts as done, until the sender has ended", () => {
    const results = [result('~m:s:1-7-0-0', 1, { settledBelow: 7 }), result('~m:gone:1-2-0-0', 2, { settledBelow: 2 })];
    const table = tableOf(3, [...results, result('', 3, { endedSender: 'gone:1' })]);
    expect(table.senders()).toEqual(['s:1']);
    expect(table.known('~m:s:1-6-0-0', 3)).toMatchObject({ ok: true, valueDropped: true });
    expect(table.known('~m:s:1-7-0-0', 3)).toMatchObject({ sequence: 1, valueDropped: false });
    expect(table.known('~m:s:1-8-0-0', 3)).toBeUndefined();
  });

  test('a dead letter from before the window stays one, and the gap behind it counts as forgotten', () => {
    const aside = { payload: toBytes('1'), key: '', priority: 5, tries: 3, reason: 'crashed', retriedBy: '' };
    const table = tableOf(9, [result('t9', 9), result('dead', 2, { ok: false, aside }), result('t8', 8)]);
    expect([...table.deadLetters()]).toMatchObject([{ task: 'dead', aside }]);
    expect([table.remembersSince(6), table.remembersSince(7)]).toEqual([false, true]);
  });
});
