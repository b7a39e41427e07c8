import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startMockProvider } from '../../examples/mock-provider/provider.ts';
import { root } from '../docs/manual.ts';
import { Reader } from '../docs/reader.ts';
import { freePorts } from '../ports.ts';
import { findPython } from '../python.ts';

// One reader follows the manual from page to page, so each test builds on the files and the cluster of those before it.

const python = findPython();
let reader: Reader;
let firstNode: string;

const ask = async (command: string) => JSON.parse(await reader.type(`npx conclave ${command} --json`));
const hostOf = async (agent: string): Promise<string> => (await ask(`agent ${agent}`)).host_name;

beforeAll(async () => {
  reader = await Reader.open();
  const port = await freePorts(3);
  firstNode = `http://127.0.0.1:${port}`;
  // The `up` of a page finds this cluster, and starts the nodes that are missing.
  const interpreters = python ? `--interpreters python3=${python.program}` : '';
  await reader.type(`npx conclave up 3 --processes --port ${port} ${interpreters}`);
  // A node that a busy machine stalls must not count as a second dead one.
  await reader.type('npx conclave timeouts busy');
});

afterAll(async () => {
  await reader.type('npx conclave down --volumes --yes');
  await reader[Symbol.asyncDispose]();
});

test('the counter of the README goes on after its host is killed', async () => {
  const fill = { '<host>': () => hostOf('counter-1') };
  await reader.follow('README.md', { headings: ['Kill it, and it goes on'], fill });
  await reader.type('npx conclave up');
});

test('the first agent goes on at another host, and does a repeated task once', async () => {
  let killed = '';
  await reader.follow('docs/start/first-agent.md', {
    fill: { '<host>': async () => (killed = await hostOf('account-1')) },
  });
  expect(killed).toMatch(/^node-\d$/);
  expect(await hostOf('account-1')).not.toBe(killed);
});

test('the first flow keeps its ticket through a kill, and pays after the approval', async () => {
  let approvals: { id: string; question: string }[] = [];
  const hostOfWaitingRun = async (): Promise<string> => {
    await expect.poll(async () => ({ approvals } = await ask('approvals')).approvals).toHaveLength(1);
    return hostOf('refund-1');
  };
  const fill = { '<host>': hostOfWaitingRun, '<id>': () => approvals[0]?.id ?? '' };
  await reader.follow('docs/start/first-flow.md', { fill });
  const { result } = await ask('runs refund order-17');
  expect(result.paid).toBe(40);
  expect(approvals[0]?.question).toContain(result.ticket);
});

test('a client sends a task, starts a run and sends it an event', async () => {
  await reader.follow('docs/build/flows.md', { headings: ['Operations'] });
  await reader.follow('docs/build/clients.md', { headings: ['Clients'] });
});

test('the writer streams the answer of a model to the command line and to a client', async () => {
  const provider = await startMockProvider();
  onTestFinished(() => void provider.close());
  await reader.type(`npx conclave provider set mock --url ${provider.url}`);
  const headings = ['Models and budgets'];
  const [, text] = await reader.follow('docs/build/models.md', { headings, without: /secret put/ });
  expect(text).toContain('tidal power');
  await reader.follow('docs/build/clients.md', { headings: ['Stream text'] });
  expect(await reader.type('node follow.ts')).toContain('tidal power');
});

test('the client of A2A gets its greeting', async () => {
  const fill = { 'http://127.0.0.1:8000': () => firstNode };
  const outputs = await reader.follow('docs/build/protocols.md', { fill });
  expect(outputs.at(-1)).toContain('Hello, Ada');
});

test.skipIf(!python)('the flow, the agent and the client in Python give their results', async () => {
  await reader.follow('docs/build/python.md', { headings: ['Flows', 'Agents'] });
  // In place of pip and of the extra `local`.
  reader.env['PYTHONPATH'] = join(root, 'dist', 'python');
  reader.env['CONCLAVE_TOKEN'] = (await reader.type('npx conclave token')).trim();
  await reader.follow('docs/build/python.md', { headings: ['Client'] });
});
