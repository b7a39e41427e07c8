import { describe, expect, test } from 'vitest';
import { type BranchCopy, BranchIntake } from '../../../node/agents/hosting/branch-intake.ts';
import { doneByBoth, outputsToAdopt, toTakeOver } from '../../../node/agents/hosting/branch-merges.ts';
import {
  lastWorkIn,
  noteTidying,
  tasksOnBranch,
  whatFillsBranch,
  writeBase,
  writeBranchResult,
} from '../../../node/agents/hosting/branch-rows.ts';
import { decodeMerge, encodeMerge } from '../../../node/agents/hosting/merge-payload.ts';
import { StateBytes } from '../../../node/agents/hosting/state-bytes.ts';
import type { BranchEntry } from '../../../node/agents/model/branch.ts';
import type { Mailbox } from '../../../node/agents/model/mailbox.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { MailReader, writeMailbox } from '../../../node/agents/tasks/mail-table.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { prefixed } from '../../../node/lib/rows/rows.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';

const result = (task: string, sequence: number, more: Partial<TaskResult> = {}): TaskResult => ({
  task,
  sequence,
  ok: true,
  value: toBytes(task),
  valueDropped: false,
  ...more,
});
const aside = { payload: toBytes('1'), key: '', priority: 5, tries: 3, reason: 'crashed', retriedBy: '' };
const message = (id: string, sequence = 4) => ({ id, sequence, to: 'x', task: 1, priority: 5, key: 'a' });
const timer = (id: string, name: string) => ({ id, name, atMs: 5, task: 1 });
const tableOf = (results: TaskResult[]) => ({ get: (id: string) => results.findLast(({ task }) => task === id) });

function rowsWith(mailbox: Partial<Mailbox>): Overlay {
  const rows = new Overlay();
  writeMailbox(rows, { letters: [], timers: [], ...mailbox });
  return rows;
}

/** The rows of a branch that began at step 3. */
function branchWith(results: TaskResult[], theirs: Partial<Mailbox> = {}, base: Partial<Mailbox> = {}): Overlay {
  const rows = rowsWith(theirs);
  writeBase(
    rows,
    { state: StateBytes.of(toBytes('base'), 16), version: 1, timers: base.timers ?? [] },
    defaultSettings,
  );
  rows.put(spaces.state, toBytes('theirs'));
  for (const each of results) writeBranchResult(rows, each);
  return rows;
}

const entry = { id: 'b', number: 9, base: { sequence: 3 } } as BranchEntry;
const tableIn = (rows: Overlay) => new ResultTable({ nowMs: 0, wallMs: 0, settings: defaultSettings }, rows);

function copyOf(...given: Parameters<typeof branchWith>): BranchCopy {
  const rows = branchWith(...given);
  const intake = new BranchIntake(rows, undefined, entry, defaultSettings);
  expect(intake.advance(rows, tableIn(new Overlay()), defaultSettings.stateChunkBytes)).toBe(false);
  return intake.copy;
}

describe('a long branch', () => {
  const tasks = Array.from({ length: 100 }, (_, at) => `t${at}`);

  /** The agent has done t1 before, and does t0 and t99 while the branch is read. */
  function read() {
    const theirs = branchWith([...tasks.map((task, at) => result(task, 4 + at)), result('dead', 200, { aside })]);
    const rows = new Overlay();
    const table = tableIn(rows);
    const intake = new BranchIntake(theirs, undefined, entry, defaultSettings);
    table.add(result('t1', 4));
    intake.advance(theirs, table, 100);
    for (const task of ['t0', 't99']) {
      table.add(result(task, 5, { value: toBytes('ours') }));
      intake.onRecorded(task, table);
    }
    while (!intake.isDone) intake.advance(theirs, table, 100);
    return { rows, table, copy: intake.copy };
  }

  test('only its dead letters and the tasks that the agent knows stay in memory', () => {
    const { table, copy } = read();
    expect([[...copy.results.keys()].sort(), copy.stagedCount]).toEqual([['dead', 't0', 't1', 't99'], 97]);
    expect(doneByBoth(copy, table).map(({ task }) => task)).toEqual(['t0', 't1', 't99']);
  });

  test('its other results count from one step on, also for the next host and while they move to their places', () => {
    const { rows, table } = read();
    expect(tableIn(rows).get('t2')).toBeUndefined();
    table.staged.adopt(50);
    for (let next = tableIn(rows); next.staged.phase !== 'empty'; next = tableIn(rows)) {
      for (const each of next.staged.take(300)) next.add(each);
      expect(tasks.filter((task) => next.get(task)?.sequence !== 50)).toEqual(['t0', 't1', 't99']);
    }
    expect([...rows.scan(prefixed(spaces.staged))]).toEqual([]);
  });
});

describe('tasks of a branch', () => {
  const results = [
    result('both', 4),
    result('retried', 5, { ok: false, aside }),
    result('new', 6),
    result('begun', 7, { ok: false, tries: 1 }),
    result('dead', 8, { ok: false, aside }),
    result('retried', 9),
    result('', 10),
  ];
  const copy = copyOf(results);

  test('a branch counts the tasks that ended on it', () => {
    expect(tasksOnBranch(branchWith(results))).toBe(3);
  });

  test('tasks that both sides did are those that the majority completed since the split', () => {
    const tasks = (ours: TaskResult[]) => doneByBoth(copy, tableOf(ours)).map(({ task }) => task);
    expect(tasks([result('old', 3), result('both', 4)])).toEqual(['both']);
    expect(tasks([result('old', 3), result('both', 4, { tries: 1 })])).toEqual([]);
  });

  test('tasks unknown to the majority keep their last results, unless they only began', () => {
    const tasks = (ours: TaskResult[]) => toTakeOver(copy, tableOf(ours)).map(({ task }) => task);
    expect(tasks([])).toEqual(['dead', 'both', 'new', 'retried']);
    expect(tasks([result('both', 4), result('dead', 5, { ok: false, aside })])).toEqual(['new', 'retried']);
    expect(tasks([result('dead', 4), result('new', 5, { ok: false, tries: 2 })])).toEqual(['both', 'new', 'retried']);
  });

  test('a merge gets the states at both ends of the branch', () => {
    const given = { branch: 'b', both: ['t'], base: copy.baseState, theirs: copy.state };
    const { base, theirs, ...rest } = decodeMerge(encodeMerge(given));
    expect([rest, fromBytes(base), fromBytes(theirs)]).toEqual([{ branch: 'b', both: ['t'] }, 'base', 'theirs']);
  });
});

describe('the messages and timers that a merge adopts', () => {
  function adopted(copy: BranchCopy, ours: Partial<Mailbox> = {}, results: TaskResult[] = []): string[] {
    const { letters, timers, takenBack } = outputsToAdopt(copy, new MailReader(rowsWith(ours)), tableOf(results));
    return [...[...letters, ...timers].map(({ id }) => id), ...takenBack.map((name) => `without ${name}`)];
  }

  test('a message from before the branch is left to the majority', () => {
    expect(adopted(copyOf([], { letters: [message('m1', 3), message('m2')] }))).toEqual(['m2']);
  });

  test('timers that the branch set, replaced or cancelled are so afterwards', () => {
    const base = { timers: [timer('t1', 'kept'), timer('t2', 'back'), timer('t3', 'anew')] };
    const theirs = { timers: [timer('t1', 'kept'), timer('u3', 'anew'), timer('u4', 'new')] };
    expect(adopted(copyOf([], theirs, base), base)).toEqual(['u3', 'u4', 'without back']);
  });

  test('a cancelled timer goes even if it fired on this side meanwhile, but stays if it was set anew', () => {
    const copy = copyOf([], {}, { timers: [timer('~t:a-2-3', 'fired'), timer('~t:a-2-4', 'anew')] });
    const ours = { timers: [timer('~t:a-2-3.1', 'fired'), timer('~t:a-6-0', 'anew')] };
    expect(adopted(copy, ours)).toEqual(['without fired']);
  });

  test('what another part of the branch has brought is not repeated, whether it waits, has fired or was answered', () => {
    const letters = [message('waits'), { ...message('answered'), reply: 1 }, message('new')];
    const copy = copyOf([], { letters, timers: [timer('fired', 'one')] });
    const results = [result('fired', 31), result('answered-r', 32)];
    expect(adopted(copy, { letters: [message('waits')] }, results)).toEqual(['new']);
  });

  test.each([true, false])('the outputs of a task that also ended here, ok: %s, are left out', (ok) => {
    const base = { timers: [timer('~t:a-2-0', 'flush')] };
    const theirs = { letters: [message('m1'), message('m2', 5)], timers: [timer('~t:a~b:1.9-4-0', 'flush')] };
    const copy = copyOf([result('both', 4), result('new', 5)], theirs, base);
    expect(adopted(copy, base, [result('both', 6, { ok })])).toEqual(['m2']);
  });
});

test('steps that only delete or stage results are no work', () => {
  const rows = new Overlay();
  expect(lastWorkIn(rows, 5)).toBe(5);
  for (const sequence of [5, 6]) noteTidying(rows, sequence);
  expect([lastWorkIn(rows, 7), lastWorkIn(rows, 8)]).toEqual([5, 8]);
  noteTidying(rows, 8);
  expect(lastWorkIn(rows, 9)).toBe(8);
});

test('only the messages and timers that a branch has added count towards its limits', () => {
  const rows = new Overlay();
  const outbox = { messages: 90_000, bytes: 2 ** 29, timers: 5, awaited: 0, deadLetters: 0 };
  writeBase(rows, { state: StateBytes.of(toBytes('base'), 16), version: 1, timers: [], outbox }, defaultSettings);
  const limitAfter = (count: number, bytes: number) =>
    whatFillsBranch(rows, { ...outbox, timers: outbox.timers + count, bytes: outbox.bytes + bytes })?.fullMax;
  const { branchOutputsMax, branchOutputsBytesMax } = limits;
  expect(limitAfter(branchOutputsMax - 1, branchOutputsBytesMax - 1)).toBeUndefined();
  expect([limitAfter(branchOutputsMax, 0), limitAfter(0, branchOutputsBytesMax)]).toEqual([
    branchOutputsMax,
    branchOutputsBytesMax,
  ]);
});
