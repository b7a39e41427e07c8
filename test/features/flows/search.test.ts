import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import { Views } from '../../../node/features/flows/journal/views.ts';
import { type Answers, orderOf, type RunFilter } from '../../../node/features/flows/model/requests.ts';
import type { RunSummary } from '../../../node/features/flows/model/views.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

async function allPages(cluster: SmallCluster, filter: RunFilter, limit: number): Promise<RunSummary[]> {
  const { items, next } = await cluster.settle(cluster.service.runs(filter, limit));
  return next === undefined ? items : [...items, ...(await allPages(cluster, { ...filter, before: next }, limit))];
}

test('the pages of any filter over several agents have the runs that pass, each once and in order', async () => {
  const cluster = new SmallCluster();
  const part = flow('part', () => 1);
  const work = flow('work', async (run, at: number) => {
    run.label('size', at % 5);
    if (at % 4 === 0) await run.call(part, null);
    if (at % 4 === 1) throw new Error('bad');
    if (at % 4 === 2) await run.event('never');
    if (at % 8 === 3) await run.step('long', () => new Promise(() => {}));
  });
  cluster.deploy('work', [work, part], 3);
  const fromMs = cluster.nowMs;
  for (let at = 0; at < 40; at++) {
    const options = { id: `r${at}`, by: 'test', labels: { customer: `c${at % 3}` } };
    await cluster.settle(cluster.service.start('work', `${at}`, options));
    if (at % 3 === 0) await cluster.pass(100);
  }
  await cluster.pass(100);
  const all = await allPages(cluster, {}, 1_000);
  expect([all.length, all.find(({ id }) => id === 'r7')?.preview]).toEqual([50, '7']);
  const time = fc.integer({ min: fromMs, max: cluster.nowMs });
  const labels = { customer: fc.constantFrom('c0', 'c1', 'c'), size: fc.constantFrom('0', '3') };
  const filters = fc.record<RunFilter>(
    {
      flow: fc.constantFrom('work', 'part'),
      isRoot: fc.boolean(),
      statuses: fc.subarray(['queued', 'running', 'waiting', 'succeeded', 'failed']),
      labels: fc.record(labels, { requiredKeys: [] }),
      sinceMs: time,
      untilMs: time,
      idPrefix: fc.constantFrom('r', 'r1', 'r4.'),
    },
    { requiredKeys: [] },
  );
  const passes = (filter: RunFilter) => (run: RunSummary) =>
    run.flow === (filter.flow ?? run.flow) &&
    !(filter.isRoot && run.parent) &&
    (filter.statuses?.includes(run.status) ?? true) &&
    Object.entries(filter.labels ?? {}).every(([name, value]) => run.labels?.[name] === value) &&
    run.startedMs >= (filter.sinceMs ?? 0) &&
    run.startedMs < (filter.untilMs ?? Infinity) &&
    run.id.startsWith(filter.idPrefix ?? '');
  const property = fc.asyncProperty(filters, fc.integer({ min: 2, max: 9 }), async (whole, limit) => {
    // Few runs pass all of the fields, so each also has to work alone.
    for (const filter of [whole, ...Object.entries(whole).map((field) => Object.fromEntries([field]))])
      expect(await allPages(cluster, filter, limit)).toEqual(all.filter(passes(filter)).sort(orderOf(filter)));
  });
  await fc.assert(property, { seed: 1, numRuns: 20 });
});

test('a search reads about as many rows as it finds runs, also for a rare status within a common label', () => {
  const rows = new Overlay();
  let nowMs = 0;
  const journal = new Journal({ agent: 'a', type: 't', rows, nowMs: () => ++nowMs });
  for (let at = 0; at < 3_000; at++) {
    const labels = { shop: 'main', customer: String(at % 1_000) };
    const run = journal.startRun({ id: `r${at}`, flow: 'f', code: { blob: '', runtime: 'node' }, input: '', labels });
    journal.write(run, { t: 'ended', atMs: nowMs, status: at % 1_000 === 7 ? 'failed' : 'succeeded', value: '' });
  }
  journal.commit();
  const scan = vi.spyOn(rows, 'scan');
  for (const filter of [
    { labels: { customer: '7' } },
    { labels: { shop: 'main' }, statuses: ['failed'] },
  ] as RunFilter[]) {
    scan.mockClear();
    const { runs } = new Views(journal).answer({ kind: 'runs', filter, limit: 20 }) as Answers['runs'];
    expect(runs.map(({ id }) => id)).toEqual(['r2007', 'r1007', 'r7']);
    expect(scan.mock.calls.length).toBeLessThan(25);
  }
});

test('a replay does not take back a label that a step or later code has changed', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', async (run) => {
    run.label('state', 'new');
    run.label('state', 'checked');
    await run.step('pay', () => run.label('state', 'paid'));
    await run.event('first');
    await run.event('second');
  });
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  await cluster.pass(60_000);
  await cluster.settle(cluster.service.signal(run, 'first', '1'));
  await cluster.pass(60_000);
  const found = async (state: string) => (await allPages(cluster, { labels: { state } }, 5)).length;
  expect([await found('new'), await found('checked'), await found('paid')]).toEqual([0, 0, 1]);
});

test.each([
  ['a name with "="', () => [['a=b', 'c']], 'The name of a label'],
  ['a long value', () => [['a', 'x'.repeat(257)]], 'at most 256 characters'],
  ['too many labels', () => Array.from({ length: 33 }, (_, at) => [`n${at}`, '']), 'at most 32 labels'],
])('%s is refused at the start, and fails only its own run', async (_, labelsOf, message) => {
  const cluster = new SmallCluster();
  const labels = labelsOf() as [string, string][];
  cluster.deploy('work', [flow('work', (run) => labels.forEach((label) => run.label(...label)))]);
  const start = cluster.service.start('work', '', { by: 'test', labels: Object.fromEntries(labels) });
  await expect(start).rejects.toMatchObject({ code: 'bodyMalformed' });
  expect(await cluster.end(await cluster.start('work'))).toContain(message);
});
