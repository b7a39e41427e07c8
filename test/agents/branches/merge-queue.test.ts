import { expect, test } from 'vitest';
import { BranchFetches } from '../../../node/agents/branches/branch-fetches.ts';
import type { BranchParts } from '../../../node/agents/branches/branch-runs.ts';
import { Reconciliation } from '../../../node/agents/branches/reconciliation.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';

const minuteMs = 60_000;
const empty = new Uint8Array(4);

/** An open part of a branch. Its only keeper answers each request after `delayMs`, or never. */
interface Part {
  id: string;
  number?: number;
  numbers?: number[];
  delayMs?: number;
  /** Before this time the host cannot reach the keeper. */
  reachedFromMs?: number;
}

/** The host of an agent with open branches. Every merge succeeds, after `mergeMs`. */
function stage(parts: Part[], { holderRetryMs = defaultSettings.holderRetryMs, mergeMs = 0 } = {}) {
  const branches: object[] = [];
  const keepers = new Map<string, Part>();
  const report = (part: Part): void => {
    const keeper = `k${keepers.size}`;
    keepers.set(keeper, part);
    branches.push({ number: 1, ...part, keepers: [keeper], base: { epoch: 1, sequence: 0 } });
  };
  for (const part of parts) report(part);
  const timers = new Set<{ atMs: number; run(): void }>();
  const after = (ms: number, run: () => void): void => void timers.add({ atMs: context.nowMs + ms, run });
  const canReach = (keeper: string): boolean => context.nowMs >= (keepers.get(keeper)?.reachedFromMs ?? 0);
  const sendUrgent = (keeper: string, { body }: { body: MessageOf<'branchFetch'> }): void => {
    const { number = 1, delayMs } = keepers.get(keeper) ?? {};
    const record = { branch: body.branch, baseState: empty, baseEpoch: 1, baseSequence: 0 };
    const checkpoint = { epoch: number, sequence: 2, state: empty, results: [{ task: 't', sequence: 2, ok: true }] };
    const copy = { ...body, ...(body.base ? { record } : { checkpoint }) };
    if (delayMs !== undefined && canReach(keeper)) after(delayMs, () => fetches.onCopy(keeper, copy as never));
  };
  const settings = { ...defaultSettings, holderRetryMs };
  const context = { self: 'host', nowMs: 0, random: () => 0, settings, out: { sendUrgent } };
  const fetches = new BranchFetches(context as never);
  const merges = {
    sequence: 1,
    version: 1,
    result: () => undefined,
    mayFastForward: () => false,
    begin: (_copy: unknown, done: (answer: unknown) => void) => after(mergeMs, () => done({ ok: true, refusal: '' })),
    has: () => true,
  };
  const instance = { assignment: { partition: 'autonomous', agent: 'a' }, isActive: true, hasEnded: false, merges };
  const state = { isAlive: () => true, agents: new Map([['a', { id: 'a', branches }]]) };
  const hosting = { own: () => (instance.hasEnded ? [] : [instance]) };
  const host = { context, state, hosting, store: { get: () => undefined }, fetches } as unknown as BranchParts;
  const merged: string[] = [];
  const reconciliation = new Reconciliation(host, { canReach }, ({ branch, number }) => {
    merged.push(`${branch}${number}`);
    const at = (branches as Part[]).findIndex((part) => part.id === branch && part.number === number);
    branches.splice(at, 1);
  });
  const runFor = (ms: number): void => {
    for (const endMs = context.nowMs + ms; context.nowMs < endMs; context.nowMs += 100) {
      for (const timer of timers) if (timer.atMs <= context.nowMs && timers.delete(timer)) timer.run();
      fetches.tick();
      reconciliation.tick();
    }
  };
  return { report, runFor, merged, instance, fetches };
}

test.each([
  { silent: 2, holderRetryMs: 1_500 },
  { silent: 4, holderRetryMs: 500 },
  { silent: 15, holderRetryMs: 500 },
])('a branch gets its turn behind $silent whose keepers are reachable and silent', ({ silent, holderRetryMs }) => {
  const before = Array.from({ length: silent }, (_, at) => ({ id: `silent-${at}` }));
  const { runFor, merged } = stage([...before, { id: 'good', delayMs: 0 }], { holderRetryMs });
  // The first turn of a branch has nine timeouts, of at most 16 times `holderRetryMs`.
  runFor(silent * 9 * 16 * holderRetryMs);
  expect(merged).toEqual(['good1']);
});

test('silent parts of a branch hold up neither its oldest part nor another branch forever', () => {
  const silent = [{ id: 'a' }, { id: 'b', number: 2, numbers: [1] }, { id: 'b', number: 3, numbers: [1, 2] }];
  const { runFor, merged } = stage([...silent, { id: 'b', delayMs: 0 }, { id: 'c', delayMs: 0 }], {
    holderRetryMs: 1_500,
  });
  runFor(10 * minuteMs);
  expect(merged).toEqual(['b1', 'c1']);
});

test('a part is merged behind silent branches although another part of its branch is out of reach', () => {
  const parts = [{ id: 'b', delayMs: 0 }, { id: 'b', number: 2, reachedFromMs: Number.POSITIVE_INFINITY }, { id: 'c' }];
  const { runFor, merged } = stage(parts, { holderRetryMs: 1_500 });
  runFor(10 * minuteMs);
  expect(merged).toEqual(['b1']);
});

test('a branch whose keeper answers again is asked in the next round, whose turns are short', () => {
  const first: Part = { id: 'a' };
  const { runFor, merged } = stage([first, { id: 'b' }, { id: 'c' }, { id: 'd' }]);
  runFor(10 * minuteMs);
  first.delayMs = 0;
  runFor(40_000);
  expect(merged).toEqual(['a1']);
});

test('a late copy is merged before the turn of a silent branch has ended', () => {
  const { runFor, merged } = stage([{ id: 'a', delayMs: 70_000 }, { id: 'b' }]);
  runFor(72_000);
  expect(merged).toEqual(['a1']);
});

test('reconciliation waits for the superseding part of a branch while that is unreachable', () => {
  const { report, runFor, merged } = stage([
    { id: 'b', delayMs: 3_000 },
    { id: 'c', delayMs: 5_000 },
    { id: 'd', delayMs: 5_000 },
  ]);
  runFor(1_000);
  report({ id: 'b', number: 2, numbers: [1], delayMs: 0, reachedFromMs: 9_000 });
  runFor(minuteMs);
  expect(merged.filter((part) => part.startsWith('b'))).toEqual(['b2', 'b1']);
});

test('a merge that has begun ends before a newer part gets its turn', () => {
  const { report, runFor, merged } = stage([{ id: 'b', delayMs: 0 }], { mergeMs: 5_000 });
  runFor(2_000);
  report({ id: 'b', number: 2, numbers: [1], delayMs: 0 });
  runFor(minuteMs);
  expect(merged).toEqual(['b1', 'b2']);
});

test.each([1, 3])('%i branches are merged although each copy takes longer than a turn', (count) => {
  const { runFor, merged } = stage(Array.from({ length: count }, (_, at) => ({ id: `b${at}`, delayMs: 70_000 })));
  runFor(5 * minuteMs);
  expect(merged).toHaveLength(count);
});

test('a superseding part is merged first, also while an earlier branch waits', () => {
  const { report, runFor, merged } = stage([{ id: 'a' }, { id: 'b', delayMs: 30_000 }]);
  // The first branch has had its turn and its pause by then.
  runFor(70_000);
  report({ id: 'b', number: 2, numbers: [1], delayMs: 0 });
  runFor(5 * minuteMs);
  expect(merged).toEqual(['b2', 'b1']);
});

test('a change of the replicas does not discard a copy that is on its way', () => {
  const { runFor, merged, instance } = stage([{ id: 'b', delayMs: 5_000 }]);
  runFor(4_000);
  instance.isActive = false;
  runFor(3_000);
  instance.isActive = true;
  runFor(1_000);
  expect(merged).toEqual(['b1']);
});

test('the requests for a branch are forgotten when it ends, and all of them when the agent leaves', () => {
  const { runFor, merged, instance, fetches } = stage([{ id: 'a', delayMs: 0 }, { id: 'b' }, { id: 'c' }]);
  runFor(3 * minuteMs);
  expect({ merged, requests: fetches.size }).toEqual({ merged: ['a1'], requests: 4 });
  instance.hasEnded = true;
  runFor(100);
  expect(fetches.size).toBe(0);
});
