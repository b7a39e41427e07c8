import { expect, onTestFinished, test, vi } from 'vitest';
import type { BranchParts } from '../../../node/agents/branches/branch-runs.ts';
import { Reconciliation } from '../../../node/agents/branches/reconciliation.ts';
import { BranchIntake } from '../../../node/agents/hosting/branch-intake.ts';
import { writeBase, writeBranchResult } from '../../../node/agents/hosting/branch-rows.ts';
import { StateBytes } from '../../../node/agents/hosting/state-bytes.ts';
import type { BranchEntry } from '../../../node/agents/model/branch.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import type { RowCopyInit } from '../../../node/agents/replication/row-copy.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { limits, defaultSettings as settings } from '../../../node/kernel/model/settings.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { noBytes, reasonBytes, toBytes } from '../../../node/lib/text.ts';

const minuteMs = 60_000;
const base = { epoch: 1, sequence: 5 };

/** A part of a branch in the log. Its keepers hand it over within `takesMs`, or stay silent. */
interface Part {
  id: string;
  number?: number;
  numbers?: number[];
  keepers?: string[];
  takesMs?: number;
  /** By default one task has ended on it. */
  isEmpty?: boolean;
  /** An earlier release has dropped its first results. */
  hasGap?: boolean;
  end?: object;
}

function rowsOf({ isEmpty, hasGap }: Part): Overlay {
  const rows = new Overlay();
  rows.put(spaces.state, toBytes('0'));
  writeBase(rows, { state: StateBytes.of(toBytes('0'), 16), version: 1, timers: [] }, settings);
  if (!isEmpty) writeBranchResult(rows, { task: 't', sequence: 7, ok: true, value: noBytes, valueDropped: false });
  if (hasGap) new ResultTable({ nowMs: 0, wallMs: 0, settings }, rows).markForgotten(6);
  return rows;
}

/** The host of an agent with branches. Every merge succeeds, after `mergeMs`. */
function stage(parts: Part[], { mergeMs = 0, branchesBelow = -1 } = {}) {
  const context = { self: 'host', nowMs: 0, random: () => 0, settings };
  const timers = new Set<{ atMs: number; run(): void }>();
  const after = (ms: number, run: () => void): void => void timers.add({ atMs: context.nowMs + ms, run });
  const branches: (Part & { number: number; keepers: string[] })[] = [];
  const report = (part: Part): void =>
    void branches.push({ number: 1, keepers: [`k${branches.length}`], ...part, ...{ base } });
  for (const part of parts) report(part);

  const unreached = new Set<string>();
  const replicas = new Map<string, object>();
  const asked: string[] = [];
  const copy = ({ into, source, done }: RowCopyInit) => {
    const sinceMs = context.nowMs;
    const part = branches.find(({ id, number }) => into.agent === `a~${id}-${number}`) as Part;
    const takesMs = unreached.has(source) ? undefined : part.takesMs;
    asked.push(source);
    after(takesMs ?? settings.copyIdleMs, () => {
      if (replicas.get(into.agent) !== into) return;
      if (takesMs !== undefined)
        replicas.set(into.agent, Object.assign(rowsOf(part), { isComplete: true, tip: { epoch: part.number } }));
      done(takesMs !== undefined);
    });
    return {
      get copiedBytes() {
        return takesMs === undefined ? 0 : context.nowMs - sinceMs;
      },
      get silentMs() {
        return takesMs === undefined ? context.nowMs - sinceMs : 0;
      },
    };
  };
  const replicaStore = {
    copy,
    get: (name: string) => replicas.get(name),
    open: (agent: string) => replicas.getOrInsert(agent, { agent }),
    onGone: (name: string) => replicas.delete(name),
  };

  const merges = {
    sequence: 6,
    version: 1,
    has: () => true,
    stepsSince: () => 1,
    dropRead: () => {},
    read(entry: BranchEntry, rows: Overlay) {
      const intake = new BranchIntake(rows, undefined, entry, settings);
      intake.advance(rows, new ResultTable({ nowMs: 0, wallMs: 0, settings }, new Overlay()), Number.POSITIVE_INFINITY);
      return intake.copy;
    },
    result: () => undefined,
    mayFastForward: () => false,
    knowsAllOf: () => false,
    remembersSince: (_sequence: number) => true,
    afterStep: vi.fn<(sequence: number, done: () => void) => void>(),
    begin: vi.fn<(copy: unknown, done: (answer: unknown) => void) => void>((_copy, done) =>
      after(mergeMs, () => done({ ok: true, refusal: '' })),
    ),
  };
  const instance = { assignment: { partition: 'autonomous', agent: 'a' }, isActive: true, hasEnded: false, merges };
  const state = { isAlive: () => false, agents: new Map([['a', { id: 'a', branches, branchesBelow }]]) };
  const hosting = { own: () => (instance.hasEnded ? [] : [instance]) };
  const host = { context, state, hosting, replicaStore } as unknown as BranchParts;
  const ended: { part: string; outcome: string; reason: string }[] = [];
  const peers = { canReach: (node: string) => !unreached.has(node) };
  const reconciliation = new Reconciliation(host, peers, ({ branch, number, outcome, reason }) => {
    ended.push({ part: `${branch}${number}`, outcome, reason });
    Object.assign(branches.find((part) => part.id === branch && part.number === number) ?? {}, { end: { outcome } });
  });
  const runFor = (ms: number): void => {
    for (const endMs = context.nowMs + ms; context.nowMs < endMs; context.nowMs += 100) {
      for (const timer of timers) if (timer.atMs <= context.nowMs && timers.delete(timer)) timer.run();
      reconciliation.tick();
    }
  };
  const order = (): string[] => ended.map(({ part }) => part);
  return { branches, report, unreached, replicas, asked, merges, instance, ended, order, runFor };
}

test('a host asks the keepers that it reaches, in turn', () => {
  const { unreached, asked, runFor } = stage([{ id: 'b', keepers: ['k1', 'k2', 'k3'] }]);
  unreached.add('k2');
  runFor(30_000);
  expect(asked).toEqual(['k1', 'k3', 'k1']);
});

test('a branch is asked for as soon as one of its keepers can be reached', () => {
  const { unreached, order, runFor } = stage([{ id: 'b', takesMs: 0 }]);
  unreached.add('k0');
  runFor(10 * minuteMs);
  unreached.clear();
  runFor(1_000);
  expect(order()).toEqual(['b1']);
});

test('a branch is merged behind many whose keepers are silent', () => {
  const silent = Array.from({ length: 15 }, (_, at) => ({ id: `silent${at}` }));
  const { order, runFor } = stage([...silent, { id: 'good', takesMs: 0 }]);
  runFor(30_000);
  expect(order()).toEqual(['good1']);
});

test('only a few branches are copied at a time, however long each takes', () => {
  const slow = Array.from({ length: settings.copiesMax + 1 }, (_, at) => ({ id: `b${at}`, takesMs: 2 * minuteMs }));
  const { asked, ended, runFor } = stage(slow);
  runFor(minuteMs);
  expect(asked).toHaveLength(settings.copiesMax);
  runFor(4 * minuteMs);
  expect(ended).toHaveLength(slow.length);
});

test('a superseding part goes first while it arrives, and the part before it is not copied', () => {
  const { asked, ended, runFor } = stage([
    { id: 'b', takesMs: 0 },
    { id: 'b', number: 2, numbers: [1], takesMs: 5 * minuteMs },
  ]);
  runFor(6 * minuteMs);
  expect(ended).toMatchObject([
    { part: 'b2', outcome: 'merged' },
    { part: 'b1', outcome: 'contained' },
  ]);
  expect(asked).toEqual(['k1']);
});

test('silent or unreachable parts of a branch hold up its oldest part only for a while', () => {
  const later = [2, 3].map((number) => ({ id: 'b', number, numbers: [1] }));
  const { unreached, order, runFor } = stage([...later, { id: 'b', takesMs: 0 }]);
  unreached.add('k0');
  runFor(10_000);
  expect(order()).toEqual([]);
  runFor(minuteMs);
  expect(order()).toEqual(['b1']);
});

test('a merge that has begun ends before a newer part gets its turn', () => {
  const { report, order, runFor } = stage([{ id: 'b', takesMs: 0 }], { mergeMs: 5_000 });
  runFor(2_000);
  report({ id: 'b', number: 2, numbers: [1], takesMs: 0 });
  runFor(minuteMs);
  expect(order()).toEqual(['b1', 'b2']);
});

test('a change of the replicas does not discard a copy that is on its way', () => {
  const { instance, asked, order, runFor } = stage([{ id: 'b', takesMs: 5_000 }]);
  runFor(4_000);
  instance.isActive = false;
  runFor(3_000);
  instance.isActive = true;
  runFor(1_000);
  expect([order(), asked]).toEqual([['b1'], ['k0']]);
});

test('the copy of a branch is deleted when it ends, and all of them when the agent leaves', () => {
  const { instance, replicas, runFor } = stage([{ id: 'b', takesMs: 0 }, { id: 'c' }]);
  runFor(minuteMs);
  expect([...replicas.keys()]).toEqual(['a~c-1']);
  instance.hasEnded = true;
  runFor(100);
  expect(replicas.size).toBe(0);
});

test('the reason why a merge function crashed is cut so that it fits into a message', () => {
  const { merges, ended, runFor } = stage([{ id: 'b', takesMs: 0 }], { mergeMs: minuteMs });
  runFor(2_000);
  merges.begin.mock.lastCall?.[1]({ ok: false, refusal: 'taskSetAside', value: reasonBytes('x'.repeat(1_500)) });
  expect(ended[0]?.reason).toHaveLength(limits.reasonLengthMax);
});

test('a branch without tasks ends only once a majority of the replicas has its base, from which it may have answered', () => {
  const { merges, ended, runFor } = stage([{ id: 'b', takesMs: 0, isEmpty: true }]);
  runFor(2_000);
  expect(ended).toEqual([]);
  const [sequence, onDurable] = merges.afterStep.mock.lastCall ?? [];
  expect(sequence).toBe(base.sequence);
  onDurable?.();
  expect(ended).toMatchObject([{ outcome: 'contained' }]);
});

test('a branch becomes a fork if the agent has deleted a result since its base', () => {
  const { merges, ended, runFor } = stage([{ id: 'b', takesMs: 0 }]);
  merges.remembersSince = (sequence) => sequence > base.sequence;
  runFor(2_000);
  expect(merges.begin).not.toHaveBeenCalled();
  expect(ended).toMatchObject([{ outcome: 'forked', reason: expect.stringContaining('which tasks both sides did') }]);
});

test('a branch becomes a fork if it has more tasks in common with the agent than a merge can be told', () => {
  const limit = vi.spyOn(limits, 'sharedTasksMax', 'get').mockReturnValue(0 as never);
  onTestFinished(() => limit.mockRestore());
  const { ended, runFor } = stage([{ id: 'b', takesMs: 0 }]);
  runFor(2_000);
  expect(ended).toMatchObject([{ outcome: 'forked', reason: expect.stringContaining('also done by the majority') }]);
});

test.each([
  { others: [], branchesBelow: -1, outcome: 'merged' },
  { others: [{ id: 'b', number: 3, end: { outcome: 'merged' } }], branchesBelow: -1, outcome: 'forked' },
  { others: [], branchesBelow: base.sequence, outcome: 'forked' },
])('a part without its first results is merged only if no other part can have been: %j', (row) => {
  const { ended, runFor } = stage([{ id: 'b', takesMs: 0, hasGap: true }, ...row.others], row);
  runFor(2_000);
  const why = row.outcome === 'forked' ? 'has forgotten which tasks they share' : 'merge function';
  expect(ended).toMatchObject([{ outcome: row.outcome, reason: expect.stringContaining(why) }]);
});
