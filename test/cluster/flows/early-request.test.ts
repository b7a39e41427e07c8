import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startMockProvider } from '../../../examples/mock-provider/provider.ts';
import { Testbed } from '../harness/testbed.ts';

/** The input of the call becomes a blob, and the report of the step waits behind that. */
const source = `
import { flow } from 'conclave/flow';
const { OPENAI_BASE_URL, OPENAI_API_KEY } = process.env;
const body = JSON.stringify({ model: 'gpt-5', messages: [{ role: 'user', content: 'Hello' }] });
const headers = { authorization: 'Bearer ' + OPENAI_API_KEY };
const ask = async () => (await fetch(OPENAI_BASE_URL + '/chat/completions', { method: 'POST', headers, body })).status;
const measure = flow('measure', async (_run, text) => text.length);
export default flow('early', async (run) => {
  const first = await run.step('first', ask);
  return [first, ...(await Promise.all([run.call(measure, 'x'.repeat(1_000_000)), run.step('second', ask)]))];
});
`;

test('the gateway answers a step that begins beside a call with a large input', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-early-'));
  const mock = await startMockProvider({});
  onTestFinished(async () => {
    await mock.close();
    await rm(directory, { recursive: true });
  });
  const folder = join(directory, 'early');
  await mkdir(folder);
  await writeFile(join(folder, 'agent.ts'), source);
  await Testbed.with('processes', async (testbed) => {
    await testbed.up(1);
    expect((await testbed.conclave('provider', 'set', 'mock', '--url', mock.url)).code).toBe(0);
    expect((await testbed.conclave('deploy', folder)).code).toBe(0);
    const { out, err } = await testbed.conclave('run', 'early', 'null');
    expect(out.replace(/\s/g, ''), err).toContain('[200,1000000,200]');
  });
});
