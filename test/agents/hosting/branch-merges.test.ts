import { describe, expect, test } from 'vitest';
import { StateTrail } from '../../../node/agents/hosting/agent-history.ts';
import {
  type BranchCopy,
  doneByBoth,
  joinMailboxes,
  ownPart,
  toTakeOver,
} from '../../../node/agents/hosting/branch-merges.ts';
import { decodeMerge, encodeMerge } from '../../../node/agents/hosting/merge-payload.ts';
import { emptyMailbox, encodeMailbox, type Mailbox } from '../../../node/agents/model/mailbox.ts';
import { StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { fromBytes, joined, toBytes } from '../../../node/lib/text.ts';

const result = (task: string, sequence: number, more: Partial<TaskResult> = {}): TaskResult => ({
  task,
  sequence,
  ok: true,
  value: toBytes(task),
  valueDropped: false,
  ...more,
});
const message = (id: string) => ({ id, sequence: 4, to: 'x', task: 1, priority: 5, key: 'a' });
const timer = (id: string, name: string) => ({ id, name, atMs: 5, task: 1 });
const none = new ResultTable([]);
const stateOf = (own: string, mailbox: Mailbox): Uint8Array => joined([toBytes(own), encodeMailbox(mailbox)]);

function copyOf(results: TaskResult[], theirs: Mailbox = emptyMailbox, base: Mailbox = emptyMailbox): BranchCopy {
  return {
    branch: 'b',
    number: 9,
    base: { epoch: 2, sequence: 3, checksum: 0 },
    sequence: 7,
    results,
    baseState: stateOf('base', base),
    state: stateOf('theirs', theirs),
  };
}

describe('tasks of a branch', () => {
  const copy = copyOf([
    result('old', 3),
    result('both', 4),
    result('new', 5),
    result('begun', 6, { ok: false, tries: 1 }),
  ]);

  test('tasks that both sides did are those that the majority completed since the split', () => {
    const tasks = (ours: TaskResult[]) => doneByBoth(copy, new ResultTable(ours)).map(({ task }) => task);
    expect(tasks([result('old', 3), result('both', 4)])).toEqual(['both']);
    expect(tasks([result('old', 3), result('both', 4, { tries: 1 })])).toEqual([]);
  });

  test('tasks unknown to the majority keep their results, unless they only began or were done before the split', () => {
    const tasks = (ours: TaskResult[]) => toTakeOver(copy, new ResultTable(ours)).map(({ task }) => task);
    expect(tasks([result('old', 3), result('both', 4)])).toEqual(['new']);
    expect(tasks([])).toEqual(['both', 'new']);
    expect(tasks([result('both', 4), result('new', 5, { ok: false, tries: 2 })])).toEqual(['new']);
  });
});

describe('merged mailboxes', () => {
  test('a merged mailbox has the messages of both sides, and those of the branch leave with the merge', () => {
    const base = { letters: [message('m1')], timers: [] };
    const copy = copyOf([], { letters: [message('m1'), message('m2')], timers: [] }, base);
    const ours = { letters: [message('m3')], timers: [] };
    expect(joinMailboxes(copy, ours, 30, none)).toEqual({
      letters: [message('m3'), { ...message('m2'), sequence: 30 }],
      timers: [],
    });
  });

  test('a merged mailbox has the timers that the branch set, without those that it cancelled or replaced', () => {
    const base = { letters: [], timers: [timer('t1', 'kept'), timer('t2', 'back'), timer('t3', 'anew')] };
    const theirs = { letters: [], timers: [timer('t1', 'kept'), timer('u3', 'anew'), timer('u4', 'new')] };
    const after = joinMailboxes(copyOf([], theirs, base), base, 30, none);
    expect(after).toMatchObject({ timers: [{ id: 't1' }, { id: 'u3' }, { id: 'u4' }] });
  });

  test('a merged mailbox lacks a timer that the branch cancelled, even if it fired on this side meanwhile', () => {
    const base = { letters: [], timers: [timer('~t:a-5-3', 'back'), timer('~t:a-5-4.2', 'kept')] };
    const theirs = { letters: [], timers: [timer('~t:a-5-4.2', 'kept')] };
    const ours = { letters: [], timers: [timer('~t:a-5-3.1', 'back'), timer('~t:a-5-4.7', 'kept')] };
    expect(joinMailboxes(copyOf([], theirs, base), ours, 30, none)).toMatchObject({ timers: [{ id: '~t:a-5-4.7' }] });
  });

  test('a merged mailbox equals ours if the branch sent and set nothing, and is refused if it is too large', () => {
    const ours = { letters: [message('m3')], timers: [] };
    expect(joinMailboxes(copyOf([]), ours, 30, none)).toBe(ours);
    const many = { letters: [], timers: Array.from({ length: limits.timersMax }, (_, i) => timer(`u${i}`, `${i}`)) };
    expect(joinMailboxes(copyOf([], many), { ...ours, timers: [timer('t1', 'own')] }, 30, none)).toMatch(/65 timers/);
  });

  test('messages and timers from before two parts of a branch split are merged once, sent or not', () => {
    const one = { letters: [message('m1'), message('m2')], timers: [timer('t1', 'one'), timer('t2', 'two')] };
    const other = { letters: [message('m1'), message('m3')], timers: [timer('t1', 'one'), timer('t2', 'two')] };
    const first = joinMailboxes(copyOf([], one), emptyMailbox, 30, none) as Mailbox;
    const fired = { letters: first.letters, timers: [timer('t2', 'two')] };
    const results = new ResultTable([result('t1', 31)]);
    const after = joinMailboxes(copyOf([], other), fired, 40, results) as Mailbox;
    expect(after.letters.map(({ id }) => id)).toEqual(['m1', 'm2', 'm3']);
    expect(after.timers.map(({ id }) => id)).toEqual(['t2']);
  });

  test('a merged mailbox does not repeat a message that was already answered', () => {
    const theirs = { letters: [{ ...message('m1'), reply: 1 }, message('m2')], timers: [] };
    const after = joinMailboxes(copyOf([], theirs), emptyMailbox, 40, new ResultTable([result('m1-r', 31)])) as Mailbox;
    expect(after.letters.map(({ id }) => id)).toEqual(['m2']);
  });

  test('a merged mailbox omits the messages and timers of a task that the majority did or refused', () => {
    const theirs = {
      letters: [message('m1'), { ...message('m2'), sequence: 5 }],
      timers: [timer('~t:a~b:1.9-4-0', 'one')],
    };
    const copy = copyOf([result('both', 4), result('new', 5)], theirs);
    const after = (ok: boolean) =>
      joinMailboxes(copy, emptyMailbox, 30, new ResultTable([result('both', 6, { ok })])) as Mailbox;
    expect([after(true).letters.map(({ id }) => id), after(true).timers]).toEqual([['m2'], []]);
    expect([after(false).letters.map(({ id }) => id), after(false).timers]).toEqual([['m2'], []]);
  });

  test('a merged mailbox keeps a timer that the branch replaced with a task that both sides did', () => {
    const base = { letters: [], timers: [timer('~t:a-2-0', 'flush')] };
    const copy = copyOf(
      [result('flushed', 4), result('both', 5)],
      { letters: [], timers: [timer('~t:a~b:1.9-5-0', 'flush')] },
      base,
    );
    const after = joinMailboxes(copy, base, 30, new ResultTable([result('both', 6)])) as Mailbox;
    expect(after.timers.map(({ id }) => id)).toEqual(['~t:a-2-0']);
  });

  test('the states that a merge gets contain no mailboxes', () => {
    const copy = copyOf([], { letters: [message('m2')], timers: [] });
    const given = { branch: 'b', both: ['t'], base: ownPart(copy.baseState), theirs: ownPart(copy.state) };
    const { base, theirs, ...rest } = decodeMerge(encodeMerge(given));
    expect([rest, fromBytes(base), fromBytes(theirs)]).toEqual([{ branch: 'b', both: ['t'] }, 'base', 'theirs']);
  });
});

describe('recent states of an agent', () => {
  const state = (text: string) => StateBytes.of(toBytes(text), 16);
  const at = (trail: StateTrail, durable: number) => trail.newestUpTo(durable)?.sequence;

  test('the newest durable step is known, and no step before the first one', () => {
    const trail = new StateTrail();
    expect(at(trail, 9)).toBeUndefined();
    trail.begin({ sequence: 4, state: state('4') });
    expect(at(trail, 3)).toBeUndefined();
    for (const sequence of [5, 6, 7]) trail.add({ sequence, state: state(`${sequence}`) }, 4);
    expect([at(trail, 4), at(trail, 6)]).toEqual([4, 6]);
    expect(fromBytes(trail.newestUpTo(6)?.state.bytes() ?? new Uint8Array())).toBe('6');
  });

  test('recent states stay within their limit while nothing becomes durable, and include the durable one', () => {
    const trail = new StateTrail();
    trail.begin({ sequence: 0, state: state('0') });
    for (let sequence = 1; sequence <= 5_000; sequence++) trail.add({ sequence, state: state('x') }, 0);
    expect(at(trail, 0)).toBe(0);
    expect(at(trail, 5_000)).toBe(5_000);
  });
});
