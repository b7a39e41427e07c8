import { expect, it } from 'vitest';
import { runChartJson, withCalledRuns } from '../../../../node/features/flows/http/run-chart.ts';
import { flow } from '../../../../sdk/flow/flow.ts';
import { SmallCluster } from '../../flows/small-cluster.ts';

async function chartOf(onlyType?: string) {
  const cluster = new SmallCluster();
  cluster.deploy('other', [flow('other', (run) => run.step('inner', () => cluster.pause(4_000)))]);
  const main = flow('main', async (run) => {
    await run.call('other', null);
    await run.sleep('3 days');
    await run.step('last', () => cluster.pause(4_000));
  });
  cluster.deploy('main', [main]);
  const run = await cluster.start('main');
  await cluster.end(run);
  const service = cluster.service.forRequest((operation) => cluster.ask(operation), onlyType);
  return runChartJson(await cluster.settle(withCalledRuns(service, await cluster.detail(run))), cluster.nowMs);
}

it('a wait of days leaves most of the axis to steps of seconds', async () => {
  const { rows, shortened, complete } = await chartOf();
  const tenths = rows.map(({ kind, depth, from, to }) => [kind, depth, Math.round(from * 10), Math.round(to * 10)]);
  expect(tenths).toEqual([
    ['call', 0, 0, 4],
    ['step', 1, 0, 4],
    ['sleep', 0, 4, 6],
    ['step', 0, 6, 10],
  ]);
  expect([shortened.length, complete]).toEqual([1, true]);
});

it('a user who may see one type gets no steps of a called run of another', async () => {
  const { rows, complete } = await chartOf('main');
  expect([rows.map(({ depth }) => depth), complete]).toEqual([[0, 0, 0], false]);
});
