import { expect, test, vi } from 'vitest';
import type { BranchParts } from '../../../node/core/branches/branch-runs.ts';
import { Reconciliation } from '../../../node/core/branches/reconciliation.ts';
import { defaultSettings, limits } from '../../../node/core/model/settings.ts';
import { reasonBytes } from '../../../node/core/primitives/text.ts';

const empty = new Uint8Array(4);
const copy = {
  agent: 'a',
  record: { branch: 'b', baseState: empty, baseEpoch: 1, baseSequence: 0 },
  checkpoint: { epoch: 1, sequence: 2, state: empty, results: [{ task: 't', sequence: 2, ok: true }] },
};

/** The host of an agent with one open branch, which k1 and k2 keep. */
function stage() {
  const context = { self: 'host', nowMs: 0, random: () => 0, settings: defaultSettings };
  const alive = new Set<string>();
  const request = vi.fn<(keeper: string, wanted: unknown, take: (from: string, copy: unknown) => void) => void>();
  const begin = vi.fn<(copy: unknown, done: (answer: unknown) => void) => void>();
  const reportEnd = vi.fn<(done: { reason: string }) => void>();
  const branches = [{ id: 'b', number: 1, keepers: ['k1', 'k2'], base: { epoch: 1, sequence: 0 } }];
  const merges = {
    sequence: 1,
    version: 1,
    has: () => true,
    result: () => undefined,
    mayFastForward: () => false,
    begin,
  };
  const instance = { assignment: { partition: 'autonomous', agent: 'a' }, isActive: true, merges };
  const parts = {
    context,
    state: { isAlive: (node: string) => alive.has(node), agents: new Map([['a', { id: 'a', branches }]]) },
    hosting: { own: () => [instance] },
    store: { get: () => undefined },
    fetches: { request, forget: () => {} },
  };
  const reconciliation = new Reconciliation(parts as unknown as BranchParts, reportEnd);
  const runFor = (ms: number): void => {
    for (const endMs = context.nowMs + ms; context.nowMs < endMs; context.nowMs += 100) reconciliation.tick();
  };
  return { alive, request, begin, reportEnd, runFor };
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

test('the reason why a merge function crashed is cut so that it fits into a message', () => {
  const { alive, request, begin, reportEnd, runFor } = stage();
  alive.add('k1');
  runFor(2_000);
  request.mock.lastCall?.[2]('k1', copy);
  runFor(1_000);
  begin.mock.lastCall?.[1]({ ok: false, refusal: 'taskSetAside', value: reasonBytes('x'.repeat(1_500)) });
  expect(reportEnd.mock.lastCall?.[0].reason.length).toBe(limits.reasonLengthMax);
});
