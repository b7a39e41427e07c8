import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Testbed } from '../harness/testbed.ts';

const source = `
import { flow } from 'conclave/flow';
export default flow('refund', async (run) => (await run.approval('Pay it?')).approved);
`;
const lost = '1 unfinished run and 1 open approval';

let directory: string;
let testbed: Testbed;
const at = (name: string): string => join(directory, name);

async function succeed(...args: string[]): Promise<string> {
  const { code, out, err } = await testbed.conclave(...args);
  expect(code, err).toBe(0);
  return out;
}

const approvals = async (): Promise<{ id: string }[]> => JSON.parse(await succeed('approvals', '--json')).approvals;

/** Two agents, of which the younger one has a run that waits for a person. */
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-deletions-'));
  await mkdir(at('refund'));
  await writeFile(at('refund/agent.ts'), source);
  await writeFile(at('empty.yaml'), 'groups: {}\n');
  testbed = await Testbed.open('processes');
  await testbed.up(1);
  await succeed('deploy', at('refund'), '--count', '2');
  await succeed('backup', '--out', at('before.backup'));
  await succeed('task', 'refund-2', 'null');
  await vi.waitUntil(async () => (await approvals()).length === 1, 30_000);
});

afterAll(async () => {
  await testbed?.close();
  await rm(directory, { recursive: true, force: true });
});

test.each([
  ['delete', () => ['refund-2']],
  ['groups', () => ['--delete', 'refund']],
  ['apply', () => ['-f', at('empty.yaml'), '--prune']],
  ['flows', () => ['--delete', 'refund']],
  ['restore', () => [at('before.backup'), '--agent', 'refund-2', '--replace']],
] as const)('%s names the run that waits for approval, and asks for --yes', async (command, args) => {
  const { code, err } = await testbed.conclave(command, ...args());
  expect(err).toContain(`loses ${lost}. Nothing was changed. Add --yes to confirm.`);
  expect(code).not.toBe(0);
});

test.each<[string, string, object?]>([
  ['DELETE', 'cluster/agents/refund-2'],
  ['DELETE', 'cluster/groups/refund'],
  ['DELETE', 'flows/refund'],
  [
    'POST',
    '../../mcp',
    { jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: 'delete_agent', arguments: { agent: 'refund-2' } } },
  ],
])('%s %s is refused with the same loss', async (method, path, body) => {
  const answer = await fetch(`${testbed.nodes[0]?.admin}/api/v1/${path}`, {
    method,
    headers: {
      authorization: `Bearer ${testbed.token}`,
      accept: 'application/json, text/event-stream',
      ...(body && { 'content-type': 'application/json' }),
    },
    body: body === undefined ? null : JSON.stringify(body),
  });
  expect(await answer.text()).toContain(`The deletion would lose ${lost}.`);
});

test('the run outlives all that and a lower count, and a confirmed deletion says what it loses', async () => {
  expect(await testbed.conclave('scale', 'refund', '1')).toMatchObject({ code: 0, err: 'scale refund from 2 to 1\n' });
  const [approval] = await approvals();
  await succeed('approve', approval?.id ?? '');
  await succeed('task', 'refund-1', 'null');
  await expect.poll(approvals, { timeout: 30_000 }).toEqual([expect.not.objectContaining({ id: approval?.id })]);
  await expect.poll(() => succeed('runs')).toContain('succeeded');
  expect(await testbed.conclave('delete', 'refund-2')).toMatchObject({ code: 0, err: '' });
  const { code, err } = await testbed.conclave('flows', '--delete', 'refund', '--yes');
  expect([code, err]).toEqual([0, `The deletion loses ${lost}.\n`]);
  await expect.poll(() => succeed('flows'), { timeout: 30_000 }).toContain('No flows are deployed');
});

const asker = `
import { flow } from 'conclave/flow';
export default flow('asker', (run) => run.step('ask', async ({ baseURL, apiKey }) => {
  const headers = { authorization: 'Bearer ' + apiKey, 'content-type': 'application/json' };
  const body = JSON.stringify({ model: 'm', messages: [] });
  return (await (await fetch(baseURL + '/chat/completions', { method: 'POST', headers, body })).json()).id;
}));
`;

test('down waits for an open model call, so that the run does not pay for it again after up', async () => {
  const isReady = (): Promise<boolean> =>
    fetch(`${testbed.nodes[0]?.admin}/health/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  let calls = 0;
  const provider = createServer(async (_request, response) => {
    const id = `answer ${++calls}`;
    if (calls === 1) await vi.waitUntil(async () => !(await isReady()), 30_000);
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ id, choices: [] }));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void provider.close());
  await once(provider, 'listening');
  await succeed('provider', 'set', 'local', '--url', `http://127.0.0.1:${(provider.address() as AddressInfo).port}/v1`);
  await mkdir(at('asker'));
  await writeFile(at('asker/agent.ts'), asker);
  await succeed('deploy', at('asker'), '--count', '1');
  await succeed('run', 'asker', '--id', 'question', '--detach');
  await vi.waitUntil(() => calls === 1, 30_000);
  await succeed('down');
  await testbed.up(1);
  expect(await succeed('run', 'asker', '--id', 'question')).toContain('answer 1');
});
