import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { connect, RunFailed } from '../../../node/cli/library/connect.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { atNode } from '../../cli/run.ts';
import { hostFlows } from '../../features/flows/http/flow-node.ts';
import { makeToken } from '../../fixtures/tokens.ts';

const here = atNode();
afterEach(() => void vi.unstubAllEnvs());

async function connected() {
  vi.stubEnv('CONCLAVE_HOME', here.directory);
  vi.stubEnv('CONCLAVE_ADMIN', here.url.replace('http://', ''));
  vi.stubEnv('CONCLAVE_TOKEN', await makeToken());
  return connect();
}

it('a run is started, sent an event, approved, read and listed', async () => {
  const report = flow('report', async (run, topic: string) => {
    const word = await run.event<string>('word');
    await run.stream('draft', async function* () {
      yield* [topic, ' ', word];
    });
    return run.approval('Publish?');
  });
  hostFlows(here.node).deploy('report', [report]);
  const conclave = await connected();
  const run = await conclave.start(report, 'tides', { id: 'q-17' });
  await run.send('word', 'rise');
  for await (const event of run.events()) {
    if (event.type !== 'opened' || event.approval === null) continue;
    expect((await conclave.approvals({ flow: report, run: run.id })).approvals).toMatchObject([{ id: event.approval }]);
    await conclave.approve(event.approval, { comment: 'fine' });
  }
  let text = '';
  for await (const piece of run.text()) text += piece;
  expect([text, await run.result()]).toEqual(['tides rise', { approved: true, by: 'operator', comment: 'fine' }]);
  expect((await conclave.runs({ status: ['failed', 'succeeded'], before: null })).runs).toMatchObject([{ id: 'q-17' }]);
});

it('a run is found by its labels, time and id, and deleted', async () => {
  hostFlows(here.node).deploy('orders', [flow('orders', (run) => run.label('state', 'paid'))]);
  const conclave = await connected();
  const run = await conclave.start('orders', 'x'.repeat(100_000), { id: 'a-1', labels: { customer: 4711 } });
  await run.result();
  await (await conclave.start('orders', 1, { id: 'b-1' })).result();
  const labels = { customer: '4711', state: 'paid' };
  const { runs } = await conclave.runs({ labels, since: new Date(0), prefix: 'a-' });
  expect(runs).toMatchObject([{ id: 'a-1', labels, input_preview: `"${'x'.repeat(199)}` }]);
  expect((await conclave.runs({ until: '3650 days' })).runs).toEqual([]);
  await expect(conclave.runs({ labels: { '': 1 } })).rejects.toMatchObject({ code: 'bodyMalformed' });
  await run.delete();
  await expect(run.delete()).rejects.toMatchObject({ code: 'runUnknown' });
  expect((await conclave.runs()).runs).toMatchObject([{ id: 'b-1' }]);
});

it('a cancelled run throws its failure, and goes on after a retry', async () => {
  hostFlows(here.node).deploy('waits', [flow('waits', (run) => run.event('go'))]);
  const run = await (await connected()).start('waits');
  await run.cancel();
  await expect(run.result()).rejects.toSatisfy(
    (error) => error instanceof RunFailed && error.run.status === 'cancelled',
  );
  await run.retry();
  await run.send('go', 3);
  expect(await run.result()).toBe(3);
});

it("the text of a run that fails throws, with the error's code from the step of a called flow", async () => {
  const reserve = flow('reserve', (run) =>
    run.stream('draft', async function* () {
      yield 'half';
      throw Object.assign(new Error('sold out'), { code: 'E_STOCK', retry: false });
    }),
  );
  const order = flow('order', (run) => run.call(reserve, null));
  hostFlows(here.node).deploy('order', [order, reserve]);
  const run = await (await connected()).start(order, null);
  const failure = { name: 'RunFailed', code: 'E_STOCK', run: { error: { message: 'sold out', code: 'E_STOCK' } } };
  await expect(Array.fromAsync(run.text())).rejects.toMatchObject(failure);
  await expect(run.result()).rejects.toMatchObject(failure);
});

it('a value that JSON would change is refused before any request', async () => {
  const conclave = await connected();
  await expect(conclave.start('any', { photo: new Uint8Array(2) })).rejects.toThrow('a Uint8Array (at "photo")');
  await expect(conclave.run('any', 'r').send('done', new Map())).rejects.toThrow('a Map');
  await expect(conclave.task('any', [Number.NaN])).rejects.toThrow('the number NaN');
  expect(here.node.asked).toEqual([]);
});

it('a folder is deployed, and code that cannot be bundled is an error of the client', async () => {
  const folder = join(here.directory, 'research');
  await mkdir(folder);
  await writeFile(join(folder, 'flow.ts'), `import { flow } from 'conclave/flow'; export default flow('a', () => 1);`);
  const conclave = await connected();
  expect(await conclave.deploy(folder, { count: 2 })).toMatchObject({ type: 'research', version: 1 });
  await writeFile(join(folder, 'flow.ts'), 'let = ;');
  await expect(conclave.deploy(folder)).rejects.toMatchObject({ code: 'codeInvalid' });
  expect((await here.cluster.call('GET', '/types/research')).versions).toEqual([{ version: 1, agents: 2 }]);
});

it('without a cluster, connect says where it has looked', async () => {
  vi.stubEnv('CONCLAVE_HOME', here.directory);
  await expect(connect()).rejects.toMatchObject({
    code: 'notConnected',
    message: expect.stringContaining(here.directory),
  });
});
