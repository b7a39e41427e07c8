import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { logVersion } from '../../../node/kernel/model/settings.ts';
import { unpackStored } from '../harness/stored-cluster.ts';
import { Testbed } from '../harness/testbed.ts';
import { type Told, views } from './told.ts';

/** The log versions of the releases after 256b772, whose fixture is in ../first-release. */
const versions = [2, 3, 4, 5, 6, 7, 8, 9, 10, 11];
/** The first of them with flows. */
const flowsVersion = 5;

async function expectWhole(testbed: Testbed, told: Told): Promise<void> {
  const task = { id: 'order-1', payload: { add: 5, note: 'word '.repeat(10_000) } };
  // The task is known by its id: it answers as it did, and changes nothing.
  expect(await testbed.ask('POST', '/agents/counter-1/tasks', task)).toMatchObject({ result: 5 });
  const now: Told = {};
  for (const { path, pick } of views.filter((view) => view.path in told))
    now[path] = pick((await testbed.call(testbed.nodes[0]?.admin ?? '', path)).body);
  expect(now).toMatchObject(told);
}

/** The run has its step without the provider, which is gone, and reads a secret with the node's stored identity. */
async function expectRunGoesOn(testbed: Testbed): Promise<void> {
  const path = '/../flows/patient/runs/first';
  await testbed.ask('POST', `${path}/events/go`, { id: 'once', value: 7 });
  const { body } = await testbed.call(testbed.nodes[0]?.admin ?? '', `${path}?wait_ms=25000`, undefined, 30_000);
  expect(body).toMatchObject({ status: 'succeeded', result: ['Answer to: hello', 7, 'good morning'] });
}

test.each(versions)('a directory of log version %i opens whole, and again after a crash', async (version) => {
  const story = async (testbed: Testbed): Promise<void> => {
    const told = JSON.parse(await readFile(join(testbed.home.directory, 'told.json'), 'utf8')) as Told;
    await testbed.up(1);
    await expectWhole(testbed, told);
    await expect
      .poll(() => testbed.call(testbed.nodes[0]?.admin ?? '', '/status'))
      .toMatchObject({
        body: { log_version: logVersion },
      });
    if (version >= flowsVersion) return expectRunGoesOn(testbed);
    await testbed.fleet.kill('node-1');
    await testbed.up(1);
    await expectWhole(testbed, told);
  };
  await Testbed.with('processes', story, { fill: unpackStored(join(import.meta.dirname, `log-${version}.tar.gz`)) });
});
