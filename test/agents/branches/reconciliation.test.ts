import { expect, test, vi } from 'vitest';
import type { BranchParts } from '../../../node/agents/branches/branch-runs.ts';
import { Reconciliation } from '../../../node/agents/branches/reconciliation.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { reasonBytes } from '../../../node/lib/text.ts';

const empty = new Uint8Array(4);
const copy = {
  agent: 'a',
  record: { branch: 'b', baseState: empty, baseEpoch: 1, baseSequence: 0 },
  checkpoint: { epoch: 1, sequence: 2, state: empty, results: [{ task: 't', sequence: 2, ok: true }] },
};

/** The host of an agent with an open branch, which k1 and k2 keep; the log lists `others` after that branch. */
function stage({ others = [] as object[], branchesBelow = -1 } = {}) {
  const context = { self: 'host', nowMs: 0, random: (): number => 0, settings: defaultSettings };
  const alive = new Set<string>();
  const unreached = new Set<string>();
  const request = vi.fn<(keeper: string, wanted: unknown, take: (from: string, copy: unknown) => void) => void>();
  const begin = vi.fn<(copy: unknown, done: (answer: unknown) => void) => void>();
  const reportEnd = vi.fn<(done: { reason: string }) => void>();
  const branches = [{ id: 'b', number: 1, keepers: ['k1', 'k2'], base: { epoch: 1, sequence: 0 } }, ...others];
  const agent = { id: 'a', branches, branchesBelow };
  const merges = {
    sequence: 1,
    version: 1,
    has: () => true,
    result: () => undefined,
    mayFastForward: () => false,
    knowsAllOf: () => false,
    remembersSince: (_sequence: number) => true,
    afterStep: vi.fn<(sequence: number, done: () => void) => void>(),
    begin,
  };
  const instance = { assignment: { partition: 'autonomous', agent: 'a' }, isActive: true, merges };
  const parts = {
    context,
    state: { isAlive: (node: string) => alive.has(node), agents: new Map([['a', agent]]) },
    hosting: { own: () => [instance] },
    store: { get: () => undefined },
    fetches: { request, forget: () => {}, awaitedFrom: () => undefined },
  };
  const peers = { canReach: (node: string) => !unreached.has(node) };
  const reconciliation = new Reconciliation(parts as unknown as BranchParts, peers, reportEnd);
  const runFor = (ms: number): void => {
    for (const endMs = context.nowMs + ms; context.nowMs < endMs; context.nowMs += 100) reconciliation.tick();
  };
  const handOver = (checkpoint: Partial<typeof copy.checkpoint> = {}): void => {
    alive.add('k1');
    runFor(2_000);
    request.mock.lastCall?.[2]('k1', { ...copy, checkpoint: { ...copy.checkpoint, ...checkpoint } });
    runFor(1_000);
  };
  return { context, alive, unreached, request, begin, merges, reportEnd, runFor, handOver };
}

test.each([
  { living: ['k2'], asked: ['k2'] },
  { living: [], asked: ['k1', 'k2'] },
])('a host asks $asked for a branch whose living keepers are $living', ({ living, asked }) => {
  const { alive, request, runFor } = stage();
  for (const node of living) alive.add(node);
  runFor(5_000);
  expect(new Set(request.mock.calls.map(([keeper]) => keeper))).toEqual(new Set(asked));
});

test('a branch is merged at once although its keeper dies again after handing it over', () => {
  const { alive, request, begin, reportEnd, runFor } = stage();
  runFor(25_000);
  alive.add('k1');
  runFor(2_000);
  const [, , take] = request.mock.lastCall ?? [];
  take?.('k1', copy);
  alive.clear();
  runFor(1_000);
  expect(begin).toHaveBeenCalledOnce();
  const [, done] = begin.mock.lastCall ?? [];
  done?.({ ok: true, refusal: '' });
  expect(reportEnd).toHaveBeenCalledWith(expect.objectContaining({ branch: 'b', outcome: 'merged' }));
});

test('branches whose keepers are gone do not take turns forever while another branch waits', () => {
  const open = (id: string, keeper: string) => ({ id, number: 1, keepers: [keeper], base: { epoch: 1, sequence: 0 } });
  const { alive, request, runFor } = stage({ others: [open('c', 'k1'), open('d', 'k1'), open('e', 'k3')] });
  alive.add('k3');
  runFor(60_000);
  expect(request.mock.calls.map(([keeper]) => keeper)).toContain('k3');
});

test.each([
  { cutOff: ['k1', 'k2'], asked: 'k3' },
  { cutOff: ['k2'], asked: 'k1' },
])('a branch yields its turn only if no keeper of its largest part is reachable: $cutOff', ({ cutOff, asked }) => {
  const open = (id: string, number: number, keeper: string) => ({
    id,
    number,
    keepers: [keeper],
    base: { epoch: 1, sequence: 0 },
  });
  const { alive, unreached, request, runFor } = stage({ others: [open('b', 0, 'k4'), open('c', 1, 'k3')] });
  alive.add('k1').add('k3').add('k4');
  for (const node of cutOff) unreached.add(node);
  runFor(3_000);
  expect(new Set(request.mock.calls.map(([keeper]) => keeper))).toEqual(new Set([asked]));
});

test('after a pause a host may ask any keeper, and waits for the answer before it pauses again', () => {
  const { context, alive, request, begin, runFor } = stage();
  alive.add('k1').add('k2');
  runFor(8_000);
  request.mockClear();
  context.random = () => 0.5;
  for (let ticks = 0; ticks < 300 && request.mock.calls.length === 0; ticks++) runFor(100);
  const [keeper, , take] = request.mock.lastCall ?? [];
  expect(keeper).toBe('k2');
  runFor(200);
  take?.('k2', copy);
  runFor(100);
  expect(begin).toHaveBeenCalledOnce();
});

test('the reason why a merge function crashed is cut so that it fits into a message', () => {
  const { begin, reportEnd, handOver } = stage();
  handOver();
  begin.mock.lastCall?.[1]({ ok: false, refusal: 'taskSetAside', value: reasonBytes('x'.repeat(1_500)) });
  expect(reportEnd.mock.lastCall?.[0].reason.length).toBe(limits.reasonLengthMax);
});

test('a branch without steps ends only once a majority of the replicas has its base, from which it may have answered', () => {
  const { merges, reportEnd, handOver } = stage();
  handOver({ sequence: copy.record.baseSequence, results: [] });
  expect(reportEnd).not.toHaveBeenCalled();
  const [sequence, onDurable] = merges.afterStep.mock.lastCall ?? [];
  expect(sequence).toBe(copy.record.baseSequence);
  onDurable?.();
  expect(reportEnd).toHaveBeenCalledWith(expect.objectContaining({ outcome: 'contained' }));
});

test.each([
  { why: 'the agent has forgotten its tasks', remembersFrom: 5, steps: 2, reason: 'no longer known' },
  { why: 'the late part is too long', remembersFrom: 0, steps: defaultSettings.resultsMax + 1, reason: 'too long' },
])('a late part is forked if the log lists one merged part, may have dropped another, and $why', (row) => {
  const base = { epoch: 1, sequence: 5 };
  const listed = { id: 'b', number: 3, base, sequence: base.sequence, end: { outcome: 'contained', steps: 0 } };
  const { begin, merges, reportEnd, handOver } = stage({ others: [listed], branchesBelow: 0 });
  merges.remembersSince = (sequence) => sequence >= row.remembersFrom;
  handOver({ sequence: row.steps });
  expect(begin, 'a merge could count the tasks of the dropped part twice').not.toHaveBeenCalled();
  expect(reportEnd.mock.lastCall?.[0]).toMatchObject({
    outcome: 'forked',
    reason: expect.stringContaining(row.reason),
  });
});
