import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { FlowSpec } from '../../../../node/features/flows/model/manifest.ts';
import { PythonCluster, python, specsOf } from './python-cluster.ts';

describe.skipIf(python === undefined)('flows in Python (needs python3)', () => {
  const cluster = new PythonCluster();
  /** `/v1/503,200` answers with these statuses in turn, and `…/header` with the header of the step. */
  const asked = new Map<string, number>();
  const gateway = createServer(({ url = '', headers }, response) => {
    if (url.endsWith('/header')) return void response.end(headers['x-conclave-step'] ?? 'none');
    asked.set(url, (asked.get(url) ?? 0) + 1);
    const status = Number(url.slice('/v1/'.length).split(',')[(asked.get(url) ?? 0) - 1]);
    response.writeHead(status, { 'retry-after': status === 429 ? '7200' : '0' }).end('answer');
  });
  const other = createServer(({ headers }, response) => response.end(headers['x-conclave-step'] ?? 'none'));
  let directory: string;
  let specs: FlowSpec[];
  let count = 0;
  const start = (flow: string, input?: unknown) => cluster.start(flow, input, `r${++count}`);
  const result = async (flow: string, input?: unknown) => cluster.end(await start(flow, input));
  const send = (run: { agent: string; run: string }, name: string) =>
    cluster.settle(cluster.service.signal(run, name, JSON.stringify(name)));
  const printed = (pattern: RegExp) => cluster.until(() => cluster.printed.some((line) => pattern.test(line)));

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'python-flows-'));
    await once(gateway.listen(0, '127.0.0.1'), 'listening');
    const OPENAI_BASE_URL = `http://127.0.0.1:${(gateway.address() as AddressInfo).port}/v1`;
    await once(other.listen(0, '127.0.0.1'), 'listening');
    const OTHER_URL = `http://127.0.0.1:${(other.address() as AddressInfo).port}/v1`;
    specs = await cluster.deployFolder(join(import.meta.dirname, 'cases'), directory, { OPENAI_BASE_URL, OTHER_URL });
  });

  afterAll(async () => {
    for (const child of cluster.processes) child.kill('SIGKILL');
    gateway.close();
    other.close();
    await rm(directory, { recursive: true, force: true });
  });

  test('the flow that agent.py names comes first, and otherwise the last one', async () => {
    expect(specs[0]).toEqual({ name: 'crashes' });
    expect(specs).toContainEqual({ name: 'waits', budget: { tokens: 100, onLimit: 'ask' } });
    const schedule = { cron: '0 7 * * MON-FRI', timeZone: 'Europe/Berlin', input: '"What is new in tidal power?"' };
    expect(await specsOf(join(import.meta.dirname, '../../../../examples/research-python'))).toEqual([
      { name: 'research', budget: { tokens: 20_000 }, schedule },
      { name: 'researcher', parallel: 20 },
    ]);
  });

  test('a flow has a keep, and sets labels that a replay does not take back', async () => {
    expect(specs).toContainEqual({ name: 'labels', keepMs: 90 * 86_400_000 });
    const run = await start('labels');
    await cluster.until(() => cluster.journalOf(run.agent).runs.get(run.run)?.labels?.['state'] === 'paid');
    cluster.crash(run.agent);
    await send(run, 'go');
    expect(await cluster.end(run)).toContain('The name of a label');
    expect((await cluster.detail(run)).labels).toEqual({ customer: '4711', state: 'paid' });
  });

  test('code that cannot be loaded is reported with its place', async () => {
    const folder = join(directory, 'broken');
    await mkdir(folder);
    await writeFile(join(folder, 'agent.py'), 'import conclave\nimport tools\n');
    await writeFile(join(folder, 'tools.py'), '\n\nimport absent_library\n');
    await expect(specsOf(folder)).rejects.toThrow("No module named 'absent_library' (tools.py, line 3)");
  });

  test('a checkpointed step is not done again after a crash, and an open one is, with the same key', async () => {
    const run = await start('crashes', 20);
    await printed(/^second 1/);
    // The opening of a step becomes durable with a later flush.
    await cluster.pass(1_000);
    const [before] = cluster.processes;
    const grace = Promise.withResolvers<void>();
    cluster.grace = grace.promise;
    cluster.crash('python-1');
    expect(await cluster.end(run)).toBe(42);
    await printed(/^signal: .*moved, upgraded or deleted/).finally(grace.resolve);
    await printed(/^second 2/);
    const steps = cluster.printed.filter((line) => /^(first|second)/.test(line));
    const key = steps[1]?.split(' ')[2];
    expect(steps).toEqual(['first', `second 1 ${key}`, `second 2 ${key}`]);
    await cluster.until(() => before?.exitCode === 0);
  });

  test.each(['branches', 'async_branches'])('%s find their own steps in each replay', async (flow) => {
    const run = await start(flow, ['a', 'b', 'c', 'd']);
    for (const [at, name] of ['d', 'b', 'a', 'c'].entries()) {
      await cluster.suspended(run, 4 + at);
      await send(run, name);
    }
    await cluster.suspended(run, 9);
    await send(run, 'end');
    const results = [
      ['a is number 3', 'b is number 2'],
      ['c is number 4', 'd is number 1'],
    ];
    expect(await cluster.end(run)).toEqual([results, ['d', 'b', 'a', 'c']]);
  });

  test('run.all keeps to its limit', async () => {
    const run = await start('limited');
    await cluster.suspended(run, 2);
    for (const name of 'cba') await send(run, name);
    expect(await cluster.end(run)).toEqual(['a', 'b', 'c']);
  });

  test.each([
    ['other', 'operation 1 was the step "left", and now the function asked for the step "right".'],
    ['shorter', 'operation 1 was the step "left", and now the function returned.'],
  ])('a function that takes the %s way gets an error that names both', async (way, message) => {
    const run = await start('wanders', way);
    await cluster.suspended(run, 2);
    await send(run, 'on');
    expect(await cluster.end(run)).toContain(message);
  });

  test.each([
    ['503,503,503,500,200', 'answer'],
    ['500,502', ['HTTPError', 'HTTP Error 502: Bad Gateway']],
    ['404', ['HTTPError', 'HTTP Error 404: Not Found']],
  ])('a step with one retry that gets %s ends with %j', async (statuses, outcome) => {
    expect(await result('requests', statuses)).toEqual(outcome);
    expect(asked.get(`/v1/${statuses}`)).toBe(statuses.split(',').length);
  });

  test('a step waits out Retry-After', async () => {
    const run = await start('requests', '429,200');
    await cluster.suspended(run, 1);
    const [{ dueMs = 0, openedMs = 0 } = {}] = (await cluster.detail(run)).steps;
    expect(dueMs - openedMs).toBeGreaterThanOrEqual(7_200_000);
    cluster.nowMs = dueMs;
    expect(await cluster.end(run)).toBe('answer');
  });

  test('a retry waits out a busy service anew', async () => {
    const run = await start('stays_busy');
    expect(await cluster.end(run)).toBe('busy');
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
    expect(await cluster.end(run)).toBe(103);
  });

  test('an error keeps its code through a step, a call and a replay, and a named tuple is refused', async () => {
    const run = await start('keeps_code');
    await cluster.suspended(run, 2);
    await send(run, 'replayed');
    expect(await cluster.end(run)).toBe('E_STOCK');
    expect(await result('named_tuple')).toContain('a named tuple of the type SplitResult');
  });

  test('only requests to the gateway name their step, also from branches, pools and tasks', async () => {
    const headers = (await result('marked')) as string[];
    expect(headers.map((header) => header.replace(/^\d+\//, '/'))).toEqual(['/1/1', '/2/1', '/3/1', '/4/1', 'none']);
  });

  test.each([
    [false, /^the thread sees: The step "slow" took longer/],
    [true, /^the coroutine is cancelled/],
  ])('a step that overruns its timeout fails and is told so (async: %s)', async (isAsync, told) => {
    expect(await result('times_out', isAsync)).toBe('The step "slow" took longer than its timeout of 200 ms.');
    await printed(told);
  });

  test.each([false, true])('a stream that is retried says so (async: %s)', async (isAsync) => {
    const run = await start('writes', isAsync);
    expect(await cluster.end(run)).toBe(5_004);
    const shown = (await cluster.events(run)).map((event) =>
      event.type === 'piece' ? event.text : event.type === 'restarted' ? '|' : '',
    );
    expect(shown.join('')).toBe(`one |one ${'😀'.repeat(5_000)}`);
    await printed(/File "agent.py", line \d+, in pieces/);
  });

  test('a run with a budget calls, sleeps and asks a person', async () => {
    const run = await start('waits');
    await cluster.suspended(run, 2);
    cluster.nowMs += 86_400_000;
    await cluster.suspended(run, 4);
    const [approval] = (await cluster.settle(cluster.service.approvals(10))).items;
    expect(approval).toMatchObject({ question: 'Publish?', details: '{"length":5004}' });
    await cluster.settle(cluster.service.answer(approval?.id ?? '', { approved: false, by: 'jo', comment: 'no' }));
    expect(await cluster.end(run)).toEqual([false, 'jo', 'no']);
  });

  test('a value keeps its digits, and what a step and its programs print is no message', async () => {
    const value = '{"n":[12345678901234567890123,0.12345678901234567890123,1e400,1.0],"t":"é😀\\ud800"}';
    const { run } = await cluster.settle(cluster.service.start('echoes', value, { by: 'test' }));
    const address = { agent: run.agent, run: run.id };
    await cluster.end(address);
    expect((await cluster.detail(address)).result).toBe(value);
    await printed(/^\{"type":"end"/);
    await printed(/^from a child/);
  });

  test('a retry opens the step again whose failure left run.all', async () => {
    const run = await start('mends');
    expect(await cluster.end(run)).toBe('not yet');
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
    expect(await cluster.end(run)).toEqual(['a', 'b']);
  });

  test('a retry opens the step again whose failure is the cause of the error', async () => {
    const run = await start('wraps');
    expect(await cluster.end(run)).toBe('wrapped: FinalError: not yet');
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
    expect(await cluster.end(run)).toBe('mended');
  });

  test.each([
    ['operation', ['instead', 2]],
    ['task', ['instead', 2]],
    ['polled task', 'not yet'],
  ])('a retry of a failed %s that is awaited late ends with %j', async (how, outcome) => {
    const run = await start('awaits_late', how);
    await cluster.suspended(run, 2);
    await send(run, 'failed');
    expect(await cluster.end(run)).toBe('not yet');
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
    expect(await cluster.end(run)).toEqual(outcome);
  });

  test('a retry opens a failed operation again although another branch continued before the failure arrived', async () => {
    const run = await start('overtakes');
    await cluster.suspended(run, 2);
    cluster.nowMs += 61_000;
    expect(await cluster.end(run)).toContain('did not come in time');
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
    await send(run, 'on');
    expect(await cluster.end(run)).toEqual([1, 'on']);
  });

  test.each([
    ['nested', 'asks for the step "inner" inside a step'],
    ['thread', 'Use run.all.'],
    ['set', 'The result of "set" is not JSON: it has a value of the type set.'],
    ['keys', 'The result of the run is not JSON: it has a key of the type int'],
    ['called', 'run.step() takes a name and a function'],
    ['results', 'run.all() takes functions'],
    ['long', 'more than 2000 characters'],
    ['exit', '3'],
  ])('the mistake "%s" fails its run alone', async (how, message) => {
    expect(await result('misuses', how)).toContain(message);
    expect(cluster.printed.join('\n')).not.toContain('The executor of the flows has ended');
  });

  test('SIGTERM ends a child that a step has forked, as multiprocessing.Pool expects', async () => {
    expect(await result('forks')).toBe(-15);
  });

  test('pings are answered while a function blocks, and its run fails after 30 of them', async () => {
    const run = await start('blocks');
    await printed(/^the function blocks/);
    let said = '';
    const child = [...cluster.processes].at(-1);
    child?.stdout.on('data', (bytes) => (said += bytes));
    child?.stdin.write('{"type":"ping"}\n'.repeat(30));
    await cluster.until(() => said.split('pong').length > 30);
    expect((await cluster.detail(run)).status).toBe('running');
    child?.stdin.write('{"type":"ping"}\n');
    expect(await cluster.end(run)).toContain('for a minute outside a step');
  });
});
