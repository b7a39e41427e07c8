import { expect, test } from 'vitest';
import { messageId } from '../../../node/agents/model/task.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { flow, type Run } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const page = 'x'.repeat(5_000);
const many = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const reader = flow('reader', () => page);

test.each([
  ['steps', (run: Run) => run.step('read', () => page)],
  ['calls', (run: Run) => run.call(reader, null)],
])('the results of %s that are all open end a run at the limit of its journal', async (_, read) => {
  const cluster = new SmallCluster({ limits: { runBytesMax: 100_000 } });
  cluster.deploy('work', [flow('work', async (run) => (await Promise.all(many(40, () => read(run)))).length), reader]);
  const run = await cluster.start('work');
  expect(await cluster.end(run)).toContain('at most 100000 bytes');
  const ended = await cluster.detail(run);
  expect(ended.steps.filter(({ closedMs }) => closedMs !== undefined).length).toBeLessThan(21);
  expect((await cluster.settle(cluster.service.retry({ ...ended, ...run }))).run.status).toBe('failed');
});

test('the costs that its calls report end a run at the limit of its journal', async () => {
  const cluster = new SmallCluster({ limits: { runBytesMax: 10_000 } });
  const spender = flow('spender', async (run) => {
    for (let at = 0; at < 8; at++) await run.step('model', () => cluster.model('question', () => 'answer'));
    await run.event('never');
  });
  cluster.deploy('work', [flow('work', (run) => Promise.all(many(10, () => run.call(spender, null)))), spender]);
  const run = await cluster.start('work');
  await cluster.pass(5_000);
  expect((await cluster.detail(run)).error?.message).toContain('at most 10000 bytes');
});

test.each([
  ['a long question', (run: Run) => run.approval('?'.repeat(flowLimits.textLengthMax + 1)), 'at most 2000 characters'],
  ['the latest date', (run: Run) => run.sleep(new Date(8.64e15)), 'a date'],
])('%s fails its own run, and not the executor', async (_, body, message) => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow<unknown, unknown>('work', body)]);
  expect(await cluster.end(await cluster.start('work'))).toContain(message);
});

test('an agent without flows cannot send notes, which name the code of a run', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', () => 'done')]);
  const parent = { agent: 'relay', run: 'p', key: '1', isBudgeted: false };
  const start = { id: 'c', flow: 'work', code: { blob: 'f'.repeat(64), runtime: 'node' }, input: '', parent };
  const forged = { from: 'p', run: 'c', link: 'parent', first: 0, notes: [{ kind: 'start', start }] };
  for (const notes of [forged, null]) {
    const payload = toBytes(JSON.stringify({ 'conclave.notes': notes }));
    expect(cluster.agents.get('work-1')?.code.run(messageId('relay:7', 1, 0, 0), payload).refusal).toContain('flows');
  }
  expect((await cluster.settle(cluster.service.runs({}, 10))).items).toEqual([]);
});
