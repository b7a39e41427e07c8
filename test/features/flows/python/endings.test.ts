import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { RunAddress } from '../../../../node/features/flows/model/views.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { PythonCluster, python } from './python-cluster.ts';

describe.skipIf(python === undefined)('races, cancellations and finally in Python (needs python3)', () => {
  const cluster = new PythonCluster();
  let directory: string;
  let count = 0;
  const start = (flow: string, input?: unknown) => cluster.start(flow, input, `r${++count}`);
  const send = (run: RunAddress, name: string, value = name) =>
    cluster.settle(cluster.service.signal(run, name, JSON.stringify(value)));
  const cancel = (run: RunAddress, kills = false) => cluster.settle(cluster.service.cancel(run, 'ann', kills));
  const saidBy = ({ run }: RunAddress) => cluster.printed.filter((line) => line.startsWith(`${run} `));
  /** Returns once the run only waits and has left its executor. */
  const rest = async (run: RunAddress): Promise<void> => {
    while ((await cluster.detail(run)).status !== 'waiting');
    await cluster.pass(1_500);
  };
  const exits = () => cluster.until(() => cluster.processes.size === 0);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'python-endings-'));
    await cluster.deployFolder(join(import.meta.dirname, 'endings'), directory, {});
  });

  afterAll(async () => {
    for (const child of cluster.processes) child.kill('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  });

  test.each(['guarded', 'async_guarded'])('%s runs finally and with once, at its real end', async (flow) => {
    const [run, killed] = [await start(flow), await start(flow)];
    await cluster.suspended(run, 1);
    await cancel(killed, true);
    await cluster.end(await start('collects'));
    await send(run, 'one');
    await cluster.suspended(run, 2);
    await exits();
    expect([saidBy(run), saidBy(killed)]).toEqual([[], []]);
    await send(run, 'two');
    await cluster.end(run);
    await exits();
    expect(saidBy(run)).toEqual(['generator', 'with', 'finally'].map((what) => `${run.run} ${what}`));
  });

  test.each(['holds', 'async_holds'])('each branch of %s cleans up, in the called run first', async (flow) => {
    cluster.printed.length = 0;
    const run = await start(flow, 1);
    await cluster.suspended(run, 2);
    await cancel(run);
    expect(await cluster.end(run)).toBe('The run was cancelled by ann.');
    await exits();
    const said = cluster.printed.map((line) => line.replace(/[ab]$/, ''));
    expect(said).toEqual(['released 0', 'released 0', 'released 1', 'released 1']);
  });

  test('a function that catches Cancelled keeps the pieces of its stream as its result', async () => {
    const run = await start('answers');
    while (!(await cluster.events(run)).some(({ type }) => type === 'piece'));
    await cancel(run);
    await cluster.end(run);
    expect(await cluster.detail(run)).toMatchObject({ status: 'cancelled', result: '["half"]' });
  });

  test.each(['wait', 'cancel', 'helper', 'same task', 'timeout', 'wait_for'])(
    'a loop with asyncio (%s) loses no message',
    async (way) => {
      const run = await start('chats', way);
      for (const _ of [1, 2, 3]) {
        await rest(run);
        cluster.nowMs += 60_000;
        await cluster.pass(200);
      }
      await rest(run);
      expect((await cluster.detail(run)).operations).toBeGreaterThan(3);
      for (const text of ['hello', 'second']) await send(run, 'msg', text);
      await rest(run);
      await send(run, 'msg', 'bye');
      cluster.nowMs += 60_000;
      expect(await cluster.end(run)).toEqual(['hello', 'second', 'bye']);
    },
  );

  test('waits for one name get an event each, and the sets of asyncio.wait keep their order in a replay', async () => {
    const run = await start('pairs');
    for (const text of 'abcde') await send(run, 'msg', text);
    await cluster.suspended(run, 11);
    await exits();
    await send(run, 'end');
    expect(await cluster.end(run)).toEqual([...'abcde']);
  });

  test.each(['step', 'task', 'all'])(
    'work that is never awaited is finished, and its failure fails the run (%s)',
    async (how) => {
      expect(await cluster.end(await start('forgets', how))).toBe('result');
      await cluster.until(() => cluster.printed.includes(`done ${how}`));
      expect(await cluster.end(await start('forgets', `failing ${how}`))).toBe(
        'down (The function did not await this failure.)',
      );
    },
  );

  test('the error in a TaskGroup ends the run as it would outside one (needs Python 3.11)', async ({ skip }) => {
    const [failing, cancelled] = [await start('grouped', true), await start('grouped', false)];
    const message = await cluster.end(failing);
    skip(String(message).includes("no attribute 'TaskGroup'"));
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(failing)), ...failing }));
    await send(failing, 'go');
    await rest(cancelled);
    await cancel(cancelled);
    const ends = [message, await cluster.end(failing), await cluster.end(cancelled)];
    expect(ends).toEqual(['down', 'done', 'The run was cancelled by ann.']);
  });

  test('a run continues in a new process if its own dropped function holds a lock', async () => {
    const run = await start('locks');
    await cluster.suspended(run, 1);
    await send(run, 'go');
    const pings = setInterval(() => cluster.processes.forEach(({ stdin }) => stdin.write('{"type":"ping"}\n')), 50);
    onTestFinished(() => clearInterval(pings));
    expect(await cluster.end(run)).toBe('go');
  });

  test('a process that holds a thousand dropped threads gets no further runs', async () => {
    await exits();
    const run = await start('waits_widely');
    await cluster.until(() => cluster.processes.size === 1);
    const [worn] = cluster.processes;
    let isReported = false;
    worn?.stdout.on('data', (bytes) => (isReported ||= String(bytes).includes('"worn"')));
    await cluster.until(() => isReported);
    await start('collects');
    await cluster.until(() => [...cluster.processes].some((child) => child !== worn) && cluster.processes.has(worn!));
    await cancel(run, true);
  });

  test('code that an earlier release has packed gets the fixes, and its open runs continue', async () => {
    const old = new PythonCluster();
    onTestFinished(() => old.processes.forEach((child) => child.kill('SIGKILL')));
    const packed = await readFile(join(import.meta.dirname, 'packed-with-executor.json.br'));
    const { code, journal } = JSON.parse(String(brotliDecompressSync(packed))) as { code: string; journal: string };
    await old.deployCode(code, await mkdtemp(join(directory, 'old-')), {});
    Object.assign(old.agents.get('python-1') as object, { bytes: toBytes(journal) });
    old.crash('python-1');
    const [chat, hold] = ['chat', 'hold'].map((run) => ({ agent: 'python-1', run })) as [RunAddress, RunAddress];
    await old.settle(old.service.signal(chat, 'msg', '"bye"', 'bye'));
    // That release has lost "hello", and a replay has to take the same way. The next lost wait is still open.
    expect(await old.end(chat)).toEqual(['second', 'bye']);
    await old.settle(old.service.cancel(hold, 'ann'));
    await old.end(hold);
    await old.until(() => old.processes.size === 0);
    expect(old.printed).toEqual(['released']);
  });
});
