import { globSync } from 'node:fs';
import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { WorkerLimits } from '../../../node/host/threads/worker-runner.ts';
import { createAgents, granting } from '../agents-kit.ts';
import { bytes, RunnerStage } from '../runner-stage.ts';
import { counter } from './unruly-agent.ts';

let directory: string;
let stage: RunnerStage;

function create(limits: Partial<WorkerLimits> = {}): void {
  stage = new RunnerStage((onReport, log) =>
    createAgents({
      directory: join(directory, 'types'),
      confinement: granting(directory),
      limits: { sparesMax: 0, ...limits },
      log,
      onReport,
    }),
  );
}

const start = (agent: string, epoch = 1, source = counter, state?: Uint8Array) => {
  stage.runner.start({ agent, agentType: 'counter', epoch, source, state });
  return stage.first('started', (one) => one.agent === agent && one.epoch === epoch);
};

const run: RunnerStage['run'] = (...task) => stage.run(...task);
const failure = (agent: string) => stage.failure(agent);

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runner-'));
  create();
});

afterEach(async () => {
  await stage.runner.stopAll();
  await rm(directory, { recursive: true, force: true });
});

describe('an agent in its thread', () => {
  test('the agent starts from init, knows its name, and answers each task with its result and state', async () => {
    expect(await start('a', 7)).toMatchObject({ state: '{"count":0,"name":"a","type":"counter","epoch":7}' });
    expect(await run('a', 't1', { add: 2 }, 7)).toMatchObject({ ok: true, value: 2 });
    const second = await run('a', 't2', { add: 3 }, 7);
    expect(second).toMatchObject({ ok: true, value: 5 });
    expect(JSON.parse(second.state)).toMatchObject({ count: 5 });
  });

  test('a task that blocks its thread is ended long before its deadline', async () => {
    create({ taskTimeoutMs: 300 });
    await start('a');
    stage.runner.run('a', 1, 't', bytes({ spin: true }), { deadlineMs: performance.now() + 3_600_000 });
    expect((await failure('a')).reason).toBe('it held up its thread for 300 ms');
  });

  test('a task that throws half-way leaves the state unchanged', async () => {
    const { state } = await start('a');
    const refused = await run('a', 't1', { add: 5, throw: 'not today' });
    expect(refused).toMatchObject({ ok: false, value: { reason: 'not today' }, state });
    expect(await run('a', 't2', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    expect(await run('a', 't3', { add: 5, throwNull: true })).toMatchObject({ ok: false, value: { reason: 'null' } });
    expect(await run('a', 't4', {})).toMatchObject({ ok: true, value: 1 });
  });

  test.each([
    ['undefined', /must return/],
    ['({ result: 1 })', /must return/],
    ['({ state, result: 1n })', /result is a bigint/],
    ['({ state, result: () => 1 })', /result is a function/],
    ['({ state, result: { deep: [1, new Map()] } })', /result\.deep\[1\] is a Map/],
    ['({ state: { bids: new Map() }, result: 1 })', /state\.bids is a Map/],
    ['({ state: { price: NaN }, result: 1 })', /state\.price is NaN/],
    ['({ state: undefined, result: 1 })', /state is undefined/],
    ['({ state: Object.assign(state, { self: state }), result: 1 })', /in a circle/],
  ])('a task is refused, with the reason, if handle returns %s', async (answer, why) => {
    await start('a');
    const refused = await run('a', 't1', { add: 5, answer });
    expect(refused).toMatchObject({ ok: false, value: { reason: expect.stringMatching(why) } });
    expect(await run('a', 't2', {})).toMatchObject({ ok: true, value: 0 });
  });

  test('a task that is not JSON is refused', async () => {
    await start('a');
    stage.runner.run('a', 1, 't', Buffer.from('{'));
    expect(await stage.first('ran')).toMatchObject({ ok: false, value: { reason: expect.stringMatching(/JSON/) } });
  });

  test('the agent may keep its state in a format of its own', async () => {
    const source = `export default {
      init: () => new Map([['n', 1]]),
      handle(state, task) { state.set('n', state.get('n') + task); if (task < 0) throw new Error('no'); return { state }; },
      checkpoint: (state) => Buffer.from(String(state.get('n'))),
      restore: (bytes) => new Map([['n', Number(new TextDecoder().decode(bytes))]]),
    }`;
    expect(await start('a', 1, source)).toMatchObject({ state: '1' });
    expect(await run('a', 't1', 4)).toMatchObject({ ok: true, value: null, state: '5' });
    expect(await run('a', 't2', -9)).toMatchObject({ ok: false, state: '5' });
    expect(await run('a', 't3', 1)).toMatchObject({ ok: true, state: '6' });
    expect(await start('b', 1, source, Buffer.from('10'))).toMatchObject({ state: '10' });
  });
});

describe('an agent that cannot start fails with the reason', () => {
  test.each([
    ['export default {', /module cannot be used/],
    ['export const x = 1', /default export/],
    ['import "./not-there.mjs"; export default {}', /module cannot be used/],
    ['export default { init: () => 1, handle() {}, checkpoint() {} }', /both checkpoint and restore/],
    ['export default { init() { throw new Error("no desk") }, handle() {} }', /init failed: no desk/],
    ['export default { init: () => new Set(), handle() {} }', /state is a Set/],
    ['process.exit(3)', /code 3/],
  ])('the start fails for this module: %s', async (source, why) => {
    stage.runner.start({ agent: 'a', agentType: 'bad', epoch: 1, source, state: undefined });
    expect((await failure('a')).reason).toMatch(why);
  });

  test('the start fails if the state cannot be restored', async () => {
    stage.runner.start({ agent: 'a', agentType: 'counter', epoch: 1, source: counter, state: Buffer.from('{') });
    expect((await failure('a')).reason).toMatch(/cannot be restored/);
  });

  test('the start fails if it takes too long', async () => {
    create({ startTimeoutMs: 400 });
    stage.runner.start({ agent: 'a', agentType: 'slow', epoch: 1, source: 'for (;;) {}', state: undefined });
    expect((await failure('a')).reason).toMatch(/did not start within 400 ms/);
  });
});

describe('an agent that breaks harms neither the node nor other agents', () => {
  test.each([
    ['spins', { spin: true }, /did not answer task t within 500 ms/],
    ['waits for what never comes', { wait: true }, /did not answer task t within 500 ms/],
    ['ends its process', { exit: 0 }, /ended with code 0/],
    ['throws outside a task', { later: true, wait: true }, /threw outside its tasks: null/],
  ])('the agent %s', async (_, payload, why) => {
    // Where the time limit is not the subject, a stall of the machine must not reach it.
    if (why.source.includes('500 ms')) create({ taskTimeoutMs: 500, taskGraceMs: 100 });
    await Promise.all([start('good'), start('bad')]);
    stage.runner.run('bad', 1, 't', bytes(payload));
    expect((await failure('bad')).reason).toMatch(why);
    expect(await run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    stage.runner.run('bad', 1, 'late', bytes({ add: 1 }));
    await start('bad', 2);
    expect(await run('bad', 't', { add: 1 }, 2)).toMatchObject({ ok: true, value: 1 });
    expect(stage.happened.filter((one) => one.kind === 'failed')).toHaveLength(1);
  });

  test.each([
    ['its heap', { heap: true }, /more than the 24 MB of memory/],
    ['buffers', { buffers: true }, /more than the 24 MB of buffers/],
  ])('the agent needs too much memory in %s', async (_, payload, why) => {
    create({ heapMbMax: 24, externalMbMax: 24 });
    await Promise.all([start('good'), start('bad')]);
    stage.runner.run('bad', 1, 't', bytes(payload));
    expect((await failure('bad')).reason).toMatch(why);
    expect(await run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
  });

  test.each([
    ['many at a time', 'new Array(1e5).fill({}).map(() => ({ x: Math.random() }))'],
    ['one by one', '{ a: [{}] }'],
    ['in texts and lists of them', '[...all, "x".repeat(1_000) + all.length]'],
  ])('the agent keeps allocating heap, %s', async (_name, more) => {
    // If a heap could not end within the extra memory that it gets beyond its limit, it ended the process, in one of a
    // few tries.
    create({ heapMbMax: 24 });
    const source = `export default { init() { for (const all = []; ; ) all.push(${more}); }, handle() {} };`;
    for (let epoch = 1; epoch <= 4; epoch++) {
      stage.runner.start({ agent: 'a', agentType: 'greedy', epoch, source, state: undefined });
      const { reason } = await stage.first('failed', (one) => one.epoch === epoch);
      expect(reason).toMatch(/more than the 24 MB of memory/);
    }
  });

  test('the agent sends unexpected messages to the runner', async () => {
    const source = `import { parentPort } from 'node:worker_threads';
      export default { init: () => 0, handle(state, task) { parentPort.postMessage(task); return { state }; } };`;
    for (const forged of [null, { type: 'ran' }, { type: 'ran', task: 't', ok: true, value: 'x', state: 1 }]) {
      await start('bad', 1, source);
      stage.runner.run('bad', 1, 't', bytes(forged));
      expect((await failure('bad')).reason).toMatch(/unexpected message/);
      stage.happened.length = 0;
    }
  });

  /** Its task is done, and an endless loop has begun behind it. */
  async function leaveLoop(): Promise<void> {
    const mark = join(directory, 'loops');
    const loop = `process.getBuiltinModule('node:fs').writeFileSync(${JSON.stringify(mark)}, ''); for (;;) {}`;
    await start('bad');
    await run('bad', 't1', { answer: `(setTimeout(() => { ${loop} }, 1), { state })` });
    await vi.waitFor(() => stat(mark), 60_000);
  }

  test('the agent uses its core without end after its task: the waiting task is not blamed', async () => {
    create({ taskCpuMsMax: 800, measureRestTurns: 2 });
    await leaveLoop();
    stage.runner.run('bad', 1, 't2', bytes({ add: 1 }));
    const reason = 'it used more than 800 ms of processor time outside its tasks';
    expect(await failure('bad')).toMatchObject({ reason, innocent: false, atRest: true });
  });

  test('the agent does not even begin its next task in time: that task is not blamed', async () => {
    create({ taskTimeoutMs: 500, taskGraceMs: 100 });
    await leaveLoop();
    stage.runner.run('bad', 1, 't2', bytes({ add: 1 }));
    const reason = 'it did not answer task t2 within 500 ms';
    expect(await failure('bad')).toMatchObject({ reason, atRest: true });
    await start('bad', 2);
    stage.runner.run('bad', 2, 't3', bytes({ spin: true }));
    expect(await stage.first('failed', ({ epoch }) => epoch === 2)).toMatchObject({ atRest: false });
  });

  test('the agent has more waiting tasks than it may', async () => {
    create({ tasksWaitingMax: 3 });
    await start('a');
    for (let at = 0; at < 6; at++) stage.runner.run('a', 1, `t${at}`, bytes({ wait: true }));
    expect((await failure('a')).reason).toMatch(/more than 3 tasks wait/);
  });
});

describe('instances', () => {
  test('instances of two epochs run beside each other, and the old one is stopped alone', async () => {
    await start('a', 1);
    await start('a', 2);
    await run('a', 't', { add: 1 }, 1);
    await run('a', 't', { add: 10 }, 2);
    stage.runner.stop('a', 1);
    stage.runner.run('a', 1, 'after', bytes({ add: 1 }));
    expect(await run('a', 'next', { add: 1 }, 2)).toMatchObject({ value: 11 });
    expect(stage.happened.some((one) => one.kind === 'ran' && one.epoch === 1 && one.task === 'after')).toBe(false);
  });

  test('instances that are stopped during a task are not heard of again', async () => {
    create({ taskTimeoutMs: 300, taskGraceMs: 100 });
    await Promise.all([start('a'), start('witness')]);
    stage.runner.run('a', 1, 't', bytes({ spin: true }));
    stage.runner.stop('a', 1);
    stage.runner.run('witness', 1, 't', bytes({ spin: true }));
    // This agent fails at the time when the stopped one would have failed.
    await failure('witness');
    expect(stage.happened.filter((one) => 'agent' in one && one.agent === 'a')).toEqual([
      expect.objectContaining({ kind: 'started' }),
    ]);
  });

  test('instances that are restarted in the same epoch begin anew', async () => {
    await start('a');
    await run('a', 't1', { add: 5 });
    stage.runner.stop('a', 1);
    stage.happened.length = 0;
    await start('a', 1, counter, bytes({ count: 1 }));
    expect(await run('a', 't2', { add: 1 })).toMatchObject({ value: 2 });
  });
});

describe('a running task', () => {
  const progressOf = (task: string): unknown[] =>
    stage.happened.flatMap((one) => (one.kind === 'progress' && one.task === task ? [one.value] : []));

  test('a task reports progress in order', async () => {
    await start('a');
    const told = [1, 'half', { done: [0.75, null] }];
    expect(await run('a', 't', { tell: told })).toMatchObject({ ok: true });
    expect(progressOf('t')).toEqual(told);
    expect(stage.happened.map(({ kind }) => kind)).toEqual(['started', 'progress', 'progress', 'progress', 'ran']);
  });

  test('a task is refused if its progress is no JSON or too large, unless it catches the error', async () => {
    await start('a');
    const source = `export default { init: () => 0, handle(state, size, { progress }) {
      try { progress('x'.repeat(size)); } catch (error) { return { state, result: [error instanceof TypeError, error.message] }; }
      progress(() => 1);
    } };`;
    await start('b', 1, source);
    const most = 64 * 1024 - 2;
    expect(await run('b', 't1', most + 1)).toMatchObject({
      value: [true, expect.stringMatching(/65537 bytes.*65536/)],
    });
    expect(await run('b', 't2', most)).toMatchObject({
      ok: false,
      value: { reason: expect.stringMatching(/function/) },
    });
    expect(progressOf('t1')).toHaveLength(0);
    expect(progressOf('t2')).toHaveLength(1);
  });

  test('progress beyond the limit per second is dropped', async () => {
    await start('a');
    await run('a', 't', { tellMany: 1_000 });
    const told = progressOf('t');
    expect(told.slice(0, 100)).toEqual(Array.from({ length: 100 }, (_, at) => at));
    // A new second may have begun meanwhile.
    expect(told.length % 100).toBe(0);
    expect(told.length).toBeLessThan(1_000);
  });

  test('a completed task reports nothing', async () => {
    await start('a');
    await run('a', 't', { tellLate: true });
    await stage.first('printed', (one) => one.line === 'told late');
    expect(progressOf('t')).toEqual([]);
  });

  test('a cancelled task is told, and ends as it likes', async () => {
    await start('a');
    const answer = run('a', 't', { untilCancelled: true });
    stage.runner.cancel('a', 1, 'another');
    stage.runner.cancel('a', 2, 't');
    stage.runner.cancel('a', 1, 't');
    expect(await answer).toMatchObject({ ok: true, value: [true, 'AbortError: the task was cancelled'] });
    const refused = run('a', 't2', { untilCancelled: 'throw' });
    stage.runner.cancel('a', 1, 't2');
    expect(await refused).toMatchObject({ ok: false, value: { reason: 'the task was cancelled' } });
    expect(await run('a', 't3', { add: 1 })).toMatchObject({ ok: true, value: 1 });
  });
});

describe('what reaches an agent, and what it leaves', () => {
  test("the agent gets nothing of the node's environment, arguments or data", async () => {
    process.env['NODE_SECRET_OF_TEST'] = 'hush';
    const source = `import { workerData } from 'node:worker_threads';
      const { env, argv, execArgv } = process;
      const seen = { env: { ...env }, argv: argv.slice(2), execArgv, workerData: workerData ?? null };
      export default { init: () => seen, handle() {} };`;
    try {
      const { state } = await start('a', 1, source);
      expect(JSON.parse(state)).toEqual({
        env: { TZ: 'UTC', LANG: 'C.UTF-8', HOME: expect.any(String), TMPDIR: expect.any(String) },
        argv: [],
        execArgv: [],
        workerData: null,
      });
    } finally {
      delete process.env['NODE_SECRET_OF_TEST'];
    }
  });

  test('the agent gets the variables of its operator', async () => {
    await stage.runner.stopAll();
    const variables = { MODEL_KEY: 'abc' };
    stage = new RunnerStage((onReport) => createAgents({ directory: join(directory, 'types'), variables, onReport }));
    const { state } = await start('a', 1, 'export default { init: () => ({ ...process.env }), handle() {} };');
    const HOME = expect.stringContaining(directory);
    expect(JSON.parse(state)).toEqual({ ...variables, TZ: 'UTC', LANG: 'C.UTF-8', HOME, TMPDIR: HOME });
  });

  test('the agent has one time zone and one locale, whatever those of its machine are', async () => {
    const source = `const at = new Date(Date.UTC(2026, 0, 2, 3, 4));
      const written = (1234.5).toLocaleString() + ' ' + at.toLocaleString();
      export default { init: () => [at.getHours(), written], handle() {} };`;
    const machines = [
      { TZ: 'America/New_York', LANG: 'en_US.UTF-8' },
      { TZ: 'Asia/Kolkata', LC_ALL: 'de_DE.UTF-8' },
      { TZ: 'UTC' },
    ];
    const seen: unknown[] = [];
    const see = async (environment: Record<string, string>, variables = {}): Promise<void> => {
      await stage.runner.stopAll();
      const init = { directory: join(directory, 'types'), environment, variables };
      stage = new RunnerStage((onReport) => createAgents({ ...init, onReport }));
      seen.push(JSON.parse((await start('a', 1, source)).state));
    };
    for (const environment of machines) await see(environment);
    const [first] = seen;
    expect(first).toEqual([3, expect.stringMatching(/^1,234\.5 1\/2\/2026, 3:04:00\sAM$/)]);
    expect(seen).toEqual([first, first, first]);

    await see({ TZ: 'America/New_York' }, { TZ: 'Asia/Kolkata', LANG: 'de_DE.UTF-8' });
    expect(seen.at(-1)).toEqual([8, '1.234,5 2.1.2026, 08:34:00']);
  });

  test('the output is logged in whole lines, truncated and counted', async () => {
    create({ lineLengthMax: 10, linesPerSMax: 3 });
    await start('a');
    await run('a', 't1', { print: 'one\nhal' });
    await run('a', 't2', { print: `f\n${'x'.repeat(50)}\nfour\nfive\n` });
    stage.runner.run('a', 1, 't3', bytes({ exit: 0 }));
    await stage.first('printed', (one) => one.line.startsWith('(2 lines'));
    const lines = stage.happened.flatMap((one) => (one.kind === 'printed' ? [one.line] : []));
    expect(lines.slice(0, 3)).toEqual(['one', 'half', 'x'.repeat(10)]);
    expect(lines).not.toContain('four');
  });

  test('the module is in one file of the owner alone, repaired if damaged, and the oldest are deleted', async () => {
    create({ modulesMax: 2 });
    await start('a');
    await start('b');
    const [types = ''] = globSync(join(directory, 'types/files/*/*.mjs')).map((file) => dirname(file));
    const [file = ''] = await readdir(types);
    expect(await readdir(types)).toHaveLength(1);
    expect((await stat(join(types, file))).mode & 0o777).toBe(0o600);
    await writeFile(join(types, file), '');
    await start('c');
    await start('d', 1, `${counter}// 2`);
    await start('e', 1, `${counter}// 3`);
    expect(await readdir(types)).toHaveLength(2);
  });

  test('a module that cannot be written is reported as a failure', async () => {
    await rm(join(directory, 'types'), { recursive: true });
    stage.runner.start({ agent: 'a', agentType: 'counter', epoch: 1, source: counter, state: undefined });
    expect(stage.happened).toEqual([]);
    expect((await failure('a')).reason).toMatch(/cannot be started/);
  });
});
