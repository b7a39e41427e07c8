import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { type MockProvider, startMockProvider } from '../../../examples/mock-provider/provider.ts';
import { connect } from '../../../sdk/client/browser.ts';
import type { Client } from '../../../sdk/client/client.ts';
import { Testbed } from '../harness/testbed.ts';

/** One step makes all calls and swallows their errors, as a framework may. */
const source = `
import { flow } from 'conclave/flow';
async function ask(model, content) {
  const { OPENAI_BASE_URL, OPENAI_API_KEY } = process.env;
  const body = JSON.stringify({ model, messages: [{ role: 'user', content }] });
  const headers = { authorization: 'Bearer ' + OPENAI_API_KEY };
  const answer = await (await fetch(OPENAI_BASE_URL + '/chat/completions', { method: 'POST', headers, body })).json();
  return answer.error?.message ?? answer.choices[0].finish_reason;
}
const work = (run, { model, calls }) =>
  run.step('framework', async () => {
    const ends = [];
    for (let call = 0; call < calls; call++) ends.push(await ask(model, 'question ' + call));
    return ends;
  });
export default flow('spender', work, { budget: { usd: 2 } });
`;

let testbed: Testbed;
let mock: MockProvider;
let client: Client;
let folder: string;

async function conclave(...args: string[]): Promise<void> {
  const { code, err } = await testbed.conclave(...args);
  expect(code, err).toBe(0);
}

const spender = async () => (await testbed.status()).agents.find(({ type }) => type === 'spender');

beforeAll(async () => {
  folder = join(await mkdtemp(join(tmpdir(), 'conclave-paid-')), 'spender');
  await mkdir(folder);
  await writeFile(join(folder, 'agent.ts'), source);
  // Each answer has 105 tokens.
  mock = await startMockProvider({ answer: () => 'x'.repeat(418) });
  testbed = await Testbed.open('processes');
  await testbed.up(3);
  await testbed.tolerateStalls();
  await conclave('provider', 'set', 'mock', '--url', mock.url, '--price', 'dear=0,10000', '--price', 'cheap=0,100');
  await conclave('deploy', folder, '--count', '1');
  client = await connect({ nodes: testbed.nodes.map(({ admin }) => admin), token: testbed.token });
});

beforeEach(() => void mock.calls.splice(0));

afterAll(async () => {
  await testbed?.close();
  await mock?.close();
  await rm(join(folder, '..'), { recursive: true });
});

test('20 calls of $1.05 in one step end at a budget of $2', async () => {
  const run = await client.start('spender', { model: 'dear', calls: 20 });
  await expect(run.result()).rejects.toThrow('has used 2 USD of its budget of 2');
  expect((await run.get()).usage.usd).toBeCloseTo(2, 9);
  expect(mock.calls.map(({ body }) => body['max_tokens'])).toEqual([200, 95]);
});

test('a model without a price is refused under a budget in dollars, with the command that helps', async () => {
  const run = await client.start('spender', { model: 'unknown', calls: 1 });
  expect(await run.result()).toEqual([expect.stringMatching(/conclave provider set mock .* --price unknown=/)]);
  expect(mock.calls).toEqual([]);
});

const changes: Record<string, (host: string) => Promise<unknown>> = {
  'a move': (host) => conclave('migrate', 'spender-1', testbed.nodes.find(({ name }) => name !== host)?.name ?? ''),
  'an upgrade': () =>
    writeFile(join(folder, 'agent.ts'), `${source}\nconsole.log(2);`).then(() => conclave('deploy', folder)),
  'a drain': (host) => conclave('drain', host, '--wait').then(() => conclave('drain', host, '--undo')),
  'the stop of a node': (host) => testbed.fleet.stop(host),
};

test.for(Object.entries(changes))('%s waits for an open call, and no call is paid twice', async ([, change]) => {
  const gate = mock.hold();
  onTestFinished(gate.open);
  const run = await client.start('spender', { model: 'cheap', calls: 2 });
  await gate.reached;
  const changed = change((await spender())?.host_name ?? '');
  await testbed.until(
    'the agent waits, or has left its call behind',
    async () => mock.calls.length > 1 || (await spender())?.migration?.waits_for_task === 'model calls',
    30_000,
  );
  gate.open();
  await changed;
  expect(await run.result()).toEqual(['stop', 'stop']);
  expect(mock.calls.map(({ prompt, paid }) => [prompt, paid])).toEqual([
    ['question 0', true],
    ['question 1', true],
  ]);
  expect((await run.get()).usage.usd).toBeCloseTo(0.021, 9);
});

test('the only node of a cluster keeps the answer of an open call before it stops', async () => {
  await Testbed.with('processes', async (alone) => {
    await alone.up(1);
    await alone.conclave('provider', 'set', 'mock', '--url', mock.url, '--price', 'cheap=0,100');
    await alone.conclave('deploy', folder, '--count', '1');
    const [{ name = '', admin = '' } = {}] = alone.nodes;
    const gate = mock.hold();
    onTestFinished(gate.open);
    const run = await (await connect({ nodes: [admin], token: alone.token })).start('spender', {
      model: 'cheap',
      calls: 1,
    });
    await gate.reached;
    const stopped = alone.fleet.stop(name);
    const isStopping = (): Promise<boolean> =>
      fetch(`${admin}/health/ready`).then(
        ({ ok }) => !ok,
        () => true,
      );
    await alone.until('the node stops', isStopping);
    gate.open();
    await stopped;
    await alone.fleet.start(name);
    expect([await run.result(), mock.calls.length]).toEqual([['stop'], 1]);
  });
});
