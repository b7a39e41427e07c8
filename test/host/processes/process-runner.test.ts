import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { getPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { type ProcessLimits } from '../../../node/host/processes/process-runner.ts';
import { directoryId } from '../../../node/host/runner/directory-id.ts';
import { ProcessTable } from '../../../node/host/runner/process-table.ts';
import { createProcesses } from '../agents-kit.ts';
import { processBytes, processCents, processCounter, processStubborn } from '../process-agents.ts';
import { bytes, RunnerStage } from '../runner-stage.ts';

let directory: string;
let stage: RunnerStage;

const create = (limits: Partial<ProcessLimits> = {}): void => {
  const interpreters = new Map([['node', process.execPath]]);
  stage = new RunnerStage((onReport, log) => createProcesses({ directory, interpreters, onReport, log, limits }));
};

const begin = (agent: string, source = processCounter, state?: Uint8Array, interpreter = 'node'): void =>
  stage.runner.start({ agent, agentType: 'counter', epoch: 1, source, interpreter, state });

const start = (agent: string, source = processCounter, state?: Uint8Array) => {
  begin(agent, source, state);
  return stage.first('started', (one) => one.agent === agent);
};

function isAlive(pid: number): boolean {
  try {
    return !/\) [ZX]/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

const gone = (pid: number) => vi.waitFor(() => expect(isAlive(pid)).toBe(false), { timeout: 60_000 });
const running = (): string => join(directory, 'running');
const recorded = async (): Promise<number[]> => (await readdir(running())).map(Number);

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'processes-'));
  create();
});

afterEach(async () => {
  await stage.runner.stopAll();
  await rm(directory, { recursive: true, force: true });
});

describe('an agent as a process', () => {
  test('the agent may keep its state as bytes', async () => {
    await start('a', processBytes);
    expect(await stage.run('a', 't1', 4)).toMatchObject({ ok: true, value: null, state: '\u0005' });
    expect(await stage.run('a', 't2', -9)).toMatchObject({ ok: false, value: { reason: 'no' }, state: '\u0005' });
    expect(await stage.run('a', 't3', 1)).toMatchObject({ ok: true, state: '\u0006' });
    expect(await start('b', processBytes, Buffer.from([10]))).toMatchObject({ state: '\n' });
  });

  test('one file may be as large as the limit of the directory, but not of any size', async () => {
    await start('a');
    // A sparse file takes no space on the disk.
    const grow = (mb: number) => ({
      run: `const fs = require('node:fs'); fs.writeFileSync('f', ''); fs.truncateSync('f', ${mb} * 2 ** 20); fs.rmSync('f'); 1`,
    });
    expect(await stage.run('a', 't1', grow(1_024))).toMatchObject({ ok: true });
    expect(await stage.run('a', 't2', grow(2_049))).toMatchObject({
      value: { reason: expect.stringMatching('EFBIG') },
    });
  });

  test('an agent that learns its epoch only at its start is restarted for a new one, without blame', async () => {
    const source = processCounter.replace("serve('json', {", "serve('json', { old: true,");
    await start('a', source);
    stage.runner.renew('a', 1, 4);
    expect(await stage.failure('a')).toMatchObject({
      epoch: 4,
      innocent: true,
      reason: expect.stringMatching(/its epoch has changed/),
    });
  });

  test('the agent keeps numbers to the last digit', async () => {
    const kept = '{"count":12345678901234567890,"share":0.12345678901234567890}';
    const source = `process.stdin.on('data', (data) => {
      const { id, method } = JSON.parse(data);
      const result = method === 'describe' ? '{"protocol":1,"state":"json"}' : ${JSON.stringify(`{"state":${kept}}`)};
      process.stdout.write('{"jsonrpc":"2.0","id":' + id + ',"result":' + result + '}\\n');
    });`;
    expect(await start('a', source)).toMatchObject({ state: kept });
    expect(await stage.run('a', 't', {})).toMatchObject({ ok: true, state: kept });
  });

  test('agents wait if processors are short, and the node continues', async () => {
    await start('a');
    const { value } = await stage.run('a', 't', { run: "require('node:os').getPriority()" });
    expect(value).toBeGreaterThan(getPriority());
  });

  test('an agent stays on a version that converts the state without a way back', async () => {
    const newer = { source: processCents.replace('rollback({', 'unused({'), interpreter: 'node', isolation: undefined };
    const order = { agent: 'a', agentType: 'counter', epoch: 1, source: processCounter, interpreter: 'node' };
    stage.runner.start({ ...order, state: bytes({ cents: 5 }), change: { from: 2, to: 1, newer } });
    expect((await stage.failure('a')).reason).toBe(
      'there is no way back: version 2 changes what is kept, and has no rollback',
    );
  });

  test('an agent may return to a version that did not start at once, as only the newer one decides', async () => {
    const newer = { source: processCents, interpreter: 'node', isolation: undefined };
    const order = { agent: 'a', agentType: 'counter', epoch: 1, source: 'process.exit(3)', interpreter: 'node' };
    stage.runner.start({ ...order, state: bytes({ cents: 500 }), change: { from: 2, to: 1, newer } });
    expect((await stage.failure('a')).reason).toMatch(/^(?!there is no way back).*code 3/);
    const dying = {
      ...newer,
      source: processCents.replace('rollback({', 'rollback(x) { process.exit(4); }, unused({'),
    };
    stage.runner.start({ ...order, epoch: 2, state: bytes({ cents: 5 }), change: { from: 2, to: 1, newer: dying } });
    expect((await stage.first('failed', ({ epoch }) => epoch === 2)).reason).toMatch(/^there is no way back: .*code 4/);
  });

  test('a branch gives the agent its own name and epoch, even for an older state', async () => {
    const source = `process.stdin.on('data', (data) => {
      for (const line of String(data).trim().split('\\n')) {
        const { id, method, params } = JSON.parse(line);
        const result = method === 'describe' ? { protocol: 1, state: 'json', migrate: true } : { state: params.context };
        process.stdout.write(JSON.stringify({ jsonrpc: '2.0', id, result }) + '\\n');
      }
    });`;
    const order = { agent: 'shop~b1', agentType: 'counter', epoch: 9, source, interpreter: 'node' };
    stage.runner.start({
      ...order,
      identity: { agent: 'shop', epoch: 4 },
      state: bytes({}),
      change: { from: 1, to: 2 },
    });
    const { state } = await stage.first('started');
    expect(JSON.parse(state)).toEqual({ agent: 'shop', type: 'counter', epoch: 4 });
  });

  test('the agent gets the variables of its operator', async () => {
    await stage.runner.stopAll();
    const variables = { MODEL_KEY: 'abc', HOME: '/root' };
    const interpreters = new Map([['node', process.execPath]]);
    stage = new RunnerStage((onReport) => createProcesses({ directory, interpreters, variables, onReport }));
    await start('a');
    const { value } = await stage.run('a', 't', { environment: true });
    expect(value).toMatchObject({ MODEL_KEY: 'abc', HOME: expect.stringContaining(directory) });
  });

  test('the agent has UTC and the locale C on every machine, or what its operator sets', async () => {
    await start('a');
    const { value } = await stage.run('a', 't', { environment: true });
    expect(value).toMatchObject({ TZ: 'UTC', LANG: 'C.UTF-8' });

    await stage.runner.stopAll();
    const variables = { TZ: 'Asia/Kolkata', LC_ALL: 'de_DE.UTF-8' };
    const interpreters = new Map([['node', process.execPath]]);
    stage = new RunnerStage((onReport) => createProcesses({ directory, interpreters, variables, onReport }));
    await start('a');
    const { value: chosen } = await stage.run('a', 't', { environment: true });
    expect(chosen).toMatchObject({ ...variables, LANG: 'C.UTF-8' });
  });

  test("the agent gets nothing of the node's environment", async () => {
    process.env['NODE_SECRET_OF_TEST'] = 'hush';
    try {
      await start('a');
      const { value } = await stage.run('a', 't', { environment: true });
      const own = ['HOME', 'LANG', 'PATH', 'PWD', 'TMPDIR', 'TZ'];
      // `_`, `OLDPWD` and `SHLVL` come from the shell.
      expect(
        Object.keys(value as object)
          .filter((name) => !/^(_|OLDPWD|SHLVL)$/.test(name))
          .sort(),
      ).toEqual(own);
    } finally {
      delete process.env['NODE_SECRET_OF_TEST'];
    }
  });

  test('an interpreter that the operator does not allow is refused', async () => {
    begin('a', '', undefined, 'perl');
    expect((await stage.failure('a')).reason).toMatch(/no interpreter "perl"/);
  });

  test('an agent that cannot start is reported with its last output', async () => {
    begin('a', 'console.error("no desk"); process.exit(4)');
    expect((await stage.failure('a')).reason).toBe('its process ended with code 4: no desk');
  });
});

describe('a hostile agent', () => {
  test.each([
    ['text', 'hello\n'],
    ['an answer to another question', '{"jsonrpc":"2.0","id":99,"result":{"state":1}}\n'],
    ['a question', '{"jsonrpc":"2.0","id":3,"method":"run","params":{}}\n'],
    ['both a result and an error', '{"jsonrpc":"2.0","id":3,"result":{},"error":{"message":"x"}}\n'],
    ['an error without a message', '{"jsonrpc":"2.0","id":3,"error":{}}\n'],
    [
      'a nest too deep to be written',
      `{"jsonrpc":"2.0","id":3,"result":{"state":${'['.repeat(1e5)}${']'.repeat(1e5)}}}\n`,
    ],
    ['no number as id', '{"jsonrpc":"2.0","id":"3","result":{}}\n'],
  ])('an agent that prints %s is ended', async (_, raw) => {
    await start('a');
    stage.runner.run('a', 1, 't', bytes({ raw }));
    expect((await stage.failure('a')).reason).toMatch(/unexpected message|cannot be stored/);
    expect(stage.happened.some(({ kind }) => kind === 'ran')).toBe(false);
  });

  test('an agent that prints an endless line is ended before it fills the memory', async () => {
    create({ lineBytesMax: 1_048_576 });
    begin('a', `setInterval(() => process.stdout.write('x'.repeat(65536)), 1)`);
    expect((await stage.failure('a')).reason).toMatch(/a line of more than 1 MB/);
  });

  test('a state that is not in the declared format refuses the task', async () => {
    const source = processBytes.replace('return { state: kept() }; },\n}', "return { state: 'not base64!' }; },\n}");
    expect(source).not.toBe(processBytes);
    await start('a', source);
    expect(await stage.run('a', 't', 1)).toMatchObject({ ok: false, state: '\u0001' });
  });

  test('an agent that exceeds the processor time of a task is ended', async () => {
    create({ cpuMsMax: 600 });
    await start('a');
    stage.runner.run('a', 1, 't', bytes({ spin: true }));
    expect((await stage.failure('a')).reason).toMatch(/task t took more than 600 ms of processor time/);
  });

  test('an idle agent that hangs is detected, and one that answers is left alone', async () => {
    create({ pingIntervalMs: 250, pingTimeoutMs: 4_000 });
    await Promise.all([start('deaf'), start('good')]);
    await stage.run('deaf', 't', { deaf: true });
    expect((await stage.failure('deaf')).reason).toMatch(/between tasks it did not answer within 4000 ms/);
    expect(await stage.run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
  });

  test('an agent that ignores signals is killed with its child processes', async () => {
    await start('a');
    const { value: child } = (await stage.run('a', 't', { child: true })) as { value: number };
    begin('stubborn', processStubborn);
    const pids = [...(await recorded()), child];
    expect(pids).toHaveLength(3);
    expect(pids.every(isAlive)).toBe(true);
    await stage.runner.stopAll();
    for (const pid of pids) await gone(pid);
    expect(await recorded()).toEqual([]);
    expect(await readdir(join(directory, 'scratch'))).toEqual([]);
  });
});

describe('processes of a killed node', () => {
  /** A node that has reported its agent's answer, after it was killed. */
  const killed = async (task: object): Promise<unknown> => {
    const program = `
      import { createProcesses } from ${JSON.stringify(new URL('../agents-kit.ts', import.meta.url).href)};
      const onReport = ({ type, value, reason }) => type !== 'agentStarted' && console.log(reason ?? String(Buffer.from(value)));
      const runner = createProcesses({ directory: ${JSON.stringify(directory)}, interpreters: new Map([['node', process.execPath]]), onReport });
      runner.send({ type: 'startAgent', agent: 'a', agentType: 'c', epoch: 1, source: ${JSON.stringify(processCounter)}, interpreter: 'node', state: undefined });
      runner.send({ type: 'runTask', agent: 'a', epoch: 1, task: 't', payload: Buffer.from(${JSON.stringify(JSON.stringify(task))}) });
      setInterval(() => {}, 1000);`;
    const node = spawn(process.execPath, ['--input-type=module', '-e', program], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const said = await new Promise((resolve) => node.stdout.once('data', (data) => resolve(String(data).trim())));
    node.kill('SIGKILL');
    return JSON.parse(String(said));
  };

  test('the processes end with the node', async () => {
    expect(await killed({ add: 1 })).toBe(1);
    const pids = await recorded();
    expect(pids).toHaveLength(1);
    for (const pid of pids) await gone(pid);
  });

  test('a child process that survives is ended by the next start of the node', async () => {
    const child = Number(await killed({ child: true }));
    for (const pid of await recorded()) {
      // Without a parent that collects its exit code, a process can still be recognised by its start time.
      await vi.waitFor(() => expect(existsSync(`/proc/${pid}`)).toBe(false), 60_000).catch(() => {});
    }
    expect(isAlive(child)).toBe(true);
    create();
    await gone(child);
    expect(await recorded()).toEqual([]);
  });

  test('a process of another program with the same number is left alone', async () => {
    const other = spawn('sh', ['-c', 'sleep 1000 >/dev/null & echo $!'], { detached: true });
    const child = await new Promise<number>((resolve) => other.stdout.once('data', (data) => resolve(Number(data))));
    try {
      await gone(Number(other.pid));
      await writeFile(join(running(), String(other.pid)), `this 1 ${directoryId(running())}`);
      create();
      expect(await recorded()).toEqual([]);
      // Processes that were killed earlier are gone by then.
      const last = spawn('sleep', ['1000'], { stdio: 'ignore' });
      last.kill('SIGKILL');
      await gone(Number(last.pid));
      expect(isAlive(child)).toBe(true);
    } finally {
      process.kill(child, 'SIGKILL');
    }
  });

  test('the next start ends leftovers, and no process that only has the same pid', async () => {
    const sleep = () => spawn('sleep', ['1000'], { detached: true, stdio: 'ignore' });
    const [left, other] = [sleep(), sleep()];
    try {
      const table = new ProcessTable(running());
      table.add(Number(left.pid));
      await writeFile(join(running(), String(other.pid)), `another 1 ${directoryId(running())}`);
      create();
      await gone(Number(left.pid));
      expect(isAlive(Number(other.pid))).toBe(true);
      expect(await recorded()).toEqual([]);
    } finally {
      for (const child of [left, other]) child.kill('SIGKILL');
    }
  });

  test.each([
    ['this version', (text: string) => text],
    ['the first release', (text: string) => text.split(' ').slice(0, 2).join(' ')],
  ])('a copy of the list of %s ends nothing, the list itself its processes', async (_version, contentOf) => {
    await start('a');
    const [pid = 0] = await recorded();
    const file = join(running(), String(pid));
    await writeFile(file, contentOf(await readFile(file, 'utf8')));
    const copy = `${directory}-copy`;
    try {
      await cp(directory, copy, { recursive: true });
      new ProcessTable(join(copy, 'running'));
      expect(await readdir(join(copy, 'running'))).toEqual([]);
      expect(await stage.run('a', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
      new ProcessTable(running());
      await gone(pid);
    } finally {
      await rm(copy, { recursive: true, force: true });
    }
  });
});
