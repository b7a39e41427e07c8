import { expect, test } from 'vitest';
import { valuesOf } from '../../../node/features/flows/journal/layout.ts';
import { decodeCommand, encodeCommand } from '../../../node/features/flows/model/requests.ts';
import { content, largeValuesIn, type Value, valueOf } from '../../../node/features/flows/model/value.ts';
import { prefixed } from '../../../node/lib/rows/rows.ts';
import { extending } from '../../../node/lib/rows/tuple.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const large = 'é"'.repeat(50_000);

/** The sizes of the rows of large values at an agent: of one run, or of all. */
const valuesAt = (cluster: SmallCluster, agent: string, run?: string): number[] =>
  cluster
    .journalOf(agent)
    .rows.scan(run === undefined ? prefixed('v') : extending(valuesOf(run)))
    .map(({ value }) => value.length)
    .toArray();

function largeCluster(): SmallCluster {
  const cluster = new SmallCluster();
  cluster.hasLargeValues = true;
  return cluster;
}

test('a large value is one row of its run, is replayed after a crash, and goes with the run', async () => {
  const cluster = largeCluster();
  const work = flow('work', async (run) => {
    const values = [await run.step('one', () => large), await run.step('two', () => large)];
    await run.sleep(60_000);
    return values[0] === values[1] && values[0];
  });
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  await cluster.pass(30_000);
  cluster.crash('work-1');
  await cluster.pass(60_000);
  const { result = '' } = await cluster.detail(run);
  expect(JSON.parse(await cluster.settle(cluster.service.text(run, result)))).toBe(large);
  expect(valuesAt(cluster, 'work-1', 'r')).toEqual([toBytes(JSON.stringify(large)).length]);
  await cluster.pass(15 * 86_400_000);
  await cluster.pass(16 * 86_400_000);
  expect(valuesAt(cluster, 'work-1')).toEqual([]);
  await expect(cluster.settle(cluster.service.text(run, result))).rejects.toMatchObject({ code: 'runUnknown' });
});

test('large inputs and results of calls reach their runs, though messages are lost', async () => {
  const cluster = largeCluster();
  const grow = flow('grow', async (_run, text: string) => `${text}!`);
  const fan = flow('fan', async (run) => {
    const results = await Promise.all(Array.from({ length: 6 }, () => run.call(grow, large)));
    return results.every((text) => text === `${large}!`);
  });
  let messages = 0;
  cluster.loses = () => ++messages % 5 === 0;
  cluster.deploy('fan', [fan, grow], 2);
  const run = await cluster.start('fan');
  expect(await cluster.end(run)).toBe(true);
  expect(valuesAt(cluster, run.agent, 'r')).toHaveLength(2);
});

test('the large payload of a plain task is the input of its run, and no part of a record', async () => {
  const cluster = largeCluster();
  cluster.deploy('work', [flow('work', async (_run, text: string) => text.length)]);
  const payload = toBytes(JSON.stringify(large));
  await cluster.settle(cluster.ask({ type: 'task', agent: 'work-1', task: 'r', payload, ttlMs: 1_000 }));
  expect(await cluster.end({ agent: 'work-1', run: 'r' })).toBe(large.length);
  expect(cluster.journalOf('work-1').runs.get('r')?.bytes).toBeLessThan(2_000);
});

test('a command carries its large value, and labels cannot imitate one', async () => {
  const text = `${JSON.stringify(large)}\n`;
  const start = (input: Value) =>
    ({ kind: 'start', run: 'r', flow: 'f', by: 'me', input, labels: { hash: 'a', bytes: '1' } }) as const;
  const values = largeValuesIn(decodeCommand(encodeCommand(start(await valueOf(text)))));
  expect(values.map((value) => Buffer.from(value[content] ?? '').toString())).toEqual([text]);
  expect(decodeCommand(encodeCommand(start('[\n1]')))).toEqual(start('[\n1]'));
});
