import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { WorkerLimits } from '../../../node/host/threads/worker-runner.ts';
import { createAgents, granting } from '../agents-kit.ts';
import { bytes, type Happened, RunnerStage } from '../runner-stage.ts';

/** Its state counts its tasks; a task is JavaScript. */
const scripted = `
import { threadId } from 'node:worker_threads';
import { setTimeout as delay } from 'node:timers/promises';
const AsyncFunction = (async () => {}).constructor;
const spin = (ms) => { for (const end = performance.now() + ms; performance.now() < end; ); };
export default {
  async init({ agent }) {
    return { agent, tasks: 0 };
  },
  async handle(state, task, context) {
    state.tasks += 1;
    const result = await new AsyncFunction('threadId', 'delay', 'spin', 'context', task)(threadId, delay, spin, context);
    return { state, result: result ?? state.tasks };
  },
};`;
const forever = 'await new Promise(() => {})';
const untilAborted = "await new Promise((done) => context.signal.addEventListener('abort', done))";
const hourMs = 3_600_000;

let directory: string;
let stage: RunnerStage;

function create(limits: Partial<WorkerLimits> = {}): void {
  stage = new RunnerStage((onReport, log) =>
    createAgents({ directory, confinement: granting(directory), limits: { sparesMax: 0, ...limits }, log, onReport }),
  );
}

function start(agent: string, epoch = 1, source = scripted, isolation: 'agent' | 'type' = 'type'): void {
  stage.runner.start({ agent, agentType: 'scripted', epoch, source, isolation, state: undefined });
}

function begin(agent: string, epoch = 1, source = scripted, isolation: 'agent' | 'type' = 'type') {
  start(agent, epoch, source, isolation);
  return stage.first('started', (one) => one.agent === agent && one.epoch === epoch);
}

const beginAll = (...agents: string[]) => Promise.all(agents.map((agent) => begin(agent)));
const threadOf = async (agent: string, epoch = 1) =>
  (await stage.run(agent, `where ${agent}`, 'return threadId', epoch)).value;
const tell = (agent: string, task: string, script: string) => stage.runner.run(agent, 1, task, bytes(script));
const tellLong = (agent: string, task: string, script: string) =>
  stage.runner.run(agent, 1, task, bytes(script), { deadlineMs: performance.now() + hourMs });
const failures = (): Record<string, string> =>
  Object.fromEntries(stage.happened.flatMap((one) => (one.kind === 'failed' ? [[one.agent, one.reason]] : [])));
const innocents = (): string[] =>
  stage.happened.flatMap((one) => (one.kind === 'failed' && one.innocent ? [one.agent] : []));
const linesOf = (agent: string): string[] =>
  stage.happened.flatMap((one) => (one.kind === 'printed' && one.agent === agent ? [one.line] : []));
/** Resolves once the task has reported its start. */
const begun = (agent: string, task: string): Promise<Happened> =>
  stage.first('progress', (one) => one.agent === agent && one.task === task);
/** The result of the agent's task, or why the agent failed. */
const outcomeOf = (agent: string): Promise<unknown> =>
  Promise.race([
    stage.first('ran', (one) => one.agent === agent).then(({ value }) => value),
    stage.failure(agent).then(({ reason }) => reason),
  ]);

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'shared-'));
  create();
});

afterEach(async () => {
  await stage.runner.stopAll();
  await rm(directory, { recursive: true, force: true });
});

describe('agents that share a thread', () => {
  test('a thread has a limited number of agents of one type and code, each with its own state', async () => {
    create({ slotsMax: 2 });
    await beginAll('a', 'b', 'c');
    await begin('d', 1, `${scripted}// another version`);
    await begin('alone', 1, scripted, 'agent');
    const [a, b, c, d, alone] = await Promise.all(['a', 'b', 'c', 'd', 'alone'].map((agent) => threadOf(agent)));
    expect(a).toBe(b);
    expect(new Set([a, c, d, alone]).size).toBe(4);
    expect(await stage.run('a', 'count', '')).toMatchObject({ state: '{"agent":"a","tasks":2}', value: 2 });
    expect(await stage.run('b', 'count', '')).toMatchObject({ state: '{"agent":"b","tasks":2}', value: 2 });
  });

  test('a new agent gets the slot of one that left, and the thread ends with its last agent', async () => {
    create({ slotsMax: 2 });
    await beginAll('a', 'b');
    const thread = await threadOf('a');
    stage.runner.stop('a', 1);
    await stage.run('b', 'after a has left', '');
    await begin('c');
    // The slot is free when the thread has confirmed that; before, another thread is started.
    const where = await threadOf('c');
    stage.runner.stop('c', 1);
    await begin('d');
    expect([where, await threadOf('d')]).toContain(thread);
    for (const agent of ['b', 'd']) stage.runner.stop(agent, 1);
    await begin('e');
    expect(await threadOf('e')).not.toBe(thread);
    expect(failures()).toEqual({});
  });

  test.each(['task', 'start'])('an agent that is stopped in a %s that ends with a large state leaves', async (work) => {
    create({ slotsMax: 2 });
    const gate = 'await new Promise((done) => { globalThis.release = done; })';
    const large = "'x'.repeat(300_000)";
    const source = scripted
      .replace('return { agent,', `if (agent === 'start') { ${gate}; return ${large}; } return { agent,`)
      .replace('return { state,', `return { state: state.agent === 'task' ? ${large} : state,`);
    await begin('b', 1, source);
    const thread = await threadOf('b');
    start(work, 1, source);
    if (work === 'task') tell(work, 't', gate);
    await stage.run('b', 'await', 'while (!globalThis.release) await delay(1)');
    stage.runner.stop(work, 1);
    await stage.run('b', 'release', 'globalThis.release()');
    await stage.run('b', 'after', '');
    await begin('c', 1, source);
    expect(await threadOf('c')).toBe(thread);
  });

  test('agents take turns while they wait', async () => {
    await beginAll('a', 'b');
    const answer = stage.run('a', 't', "await new Promise((done) => context.signal.addEventListener('abort', done))");
    expect(await stage.run('b', 't', 'return 5')).toMatchObject({ value: 5 });
    stage.runner.cancel('b', 1, 't');
    stage.runner.cancel('a', 1, 't');
    expect(await answer).toMatchObject({ ok: true });
  });

  test('an agent that cannot start, or has too many waiting tasks, fails alone', async () => {
    create({ tasksWaitingMax: 2 });
    await begin('a');
    const broken = scripted.replace('agent, tasks: 0', "agent, tasks: agent === 'b' ? new Map() : 0");
    await begin('c', 1, broken);
    stage.runner.start({
      agent: 'b',
      agentType: 'scripted',
      epoch: 1,
      source: broken,
      isolation: 'type',
      state: undefined,
    });
    expect((await stage.failure('b')).reason).toMatch(/state\.tasks is a Map/);
    expect(await stage.run('c', 't', 'return 1')).toMatchObject({ value: 1 });
    for (let at = 0; at < 5; at++) tell('a', `t${at}`, 'await delay(50)');
    expect((await stage.failure('a')).reason).toMatch(/more than 2 tasks wait/);
    expect(await stage.run('c', 't2', 'return 2')).toMatchObject({ value: 2 });
    expect(innocents()).toEqual([]);
  });

  test('agents print whole lines under their own names, also in pieces and bytes', async () => {
    await beginAll('a', 'b');
    await stage.run('a', 't1', 'process.stdout.write("one "); await delay(5); console.error("oops %d", 1)');
    await stage.run('b', 't1', 'process.stdout.write(Buffer.from("b\\n")); process.stdout.write("Yjo=", "base64")');
    await stage.run('a', 't2', 'process.stdout.write("two\\n")');
    await stage.run('b', 't2', 'await delay(1); console.log("it"); return 1');
    await stage.first('printed', (one) => one.line === 'b:it');
    expect(linesOf('a').sort()).toEqual(['one two', 'oops 1']);
    expect(linesOf('b')).toEqual(['b', 'b:it']);
  });
});

describe('an agent that ends the thread that it shares', () => {
  const others = /thread that it shared was ended because of agent bad: /;
  test.each([
    ['spins', 'spin(1e9)', /did not answer task t within 700 ms/],
    ['spins after it waited', 'await delay(20); spin(1e9)', /did not answer task t within 700 ms/],
    [
      'spins after a nested async scope',
      "process.getBuiltinModule('node:async_hooks').AsyncResource.bind(() => {})(); spin(1e9)",
      /did not answer task t within 700 ms/,
    ],
    ['waits for what never comes', forever, /did not answer task t within 700 ms/],
    ['ends the thread', 'await null; process.exit(3)', /ended with code 3/],
    ['throws outside its tasks', `setTimeout(() => { throw new Error('loose') }, 20); ${forever}`, /outside.*: loose/],
    ['rejects what nobody handles', `void Promise.reject(new Error('lost')); ${forever}`, /outside.*: lost/],
    ['spins when its task is long done', 'setTimeout(() => spin(1e9), 20)', /held up the thread.* for 1500 ms/],
  ])('the agent that %s is blamed and separated', async (_name, script, why) => {
    // Where the time limit is not the subject, a stall of the machine must not reach it.
    if (why.source.endsWith(' ms')) create({ taskTimeoutMs: 700, taskGraceMs: 100 });
    await beginAll('good', 'bad', 'idle');
    if (script.startsWith('setTimeout(() => spin')) {
      await stage.run('bad', 't', script);
      await stage.runner.stopAll();
      create({ taskTimeoutMs: 1_500, taskGraceMs: 1_500 });
      await beginAll('good', 'bad', 'idle');
      await stage.run('bad', 't', script);
      tell('good', 'w', forever);
    } else {
      tell('good', 'w', 'await delay(500)');
      tell('bad', 't', script);
    }
    expect((await stage.failure('bad')).reason).toMatch(why);
    await Promise.all([stage.failure('good'), stage.failure('idle')]);
    expect(failures()['good']).toMatch(others);
    expect(failures()['idle']).toMatch(why);
    expect(innocents().sort()).toEqual(['good', 'idle']);
    await Promise.all(['good', 'bad', 'idle'].map((agent) => begin(agent, 2)));
    const [good, bad, idle] = await Promise.all(['good', 'bad', 'idle'].map((agent) => threadOf(agent, 2)));
    expect(good).toBe(idle);
    expect(bad).not.toBe(good);
  });

  test.each([
    ['heap', 'for (const all = []; ; ) all.push(new Array(1e5).fill({}).map(() => ({ x: Math.random() })))', 'memory'],
    ['buffers', 'for (const all = []; ; ) { all.push(Buffer.alloc(1e6, 1)); await delay(2); }', 'buffers'],
  ])('the agent that uses too much %s is blamed and separated', async (_name, script, what) => {
    create({ sharedMbMax: 48 });
    await beginAll('good', 'bad');
    tell('bad', 't', script);
    expect((await stage.failure('bad')).reason).toMatch(`the 48 MB of ${what} that the agents of a thread share`);
    expect((await stage.failure('good')).reason).toMatch(others);
    expect(innocents()).toEqual(['good']);
  });

  test('an idle agent that once handled an uncaught error is not blamed', async () => {
    create({ sharedMbMax: 48 });
    await beginAll('good', 'bad');
    const handled = "await new Promise((done) => process.once('uncaughtException', done))";
    await stage.run('good', 't', `void Promise.reject(new Error('lost')); ${handled}`);
    tell('bad', 't', `globalThis.held = new Uint8Array(100 * 2 ** 20); ${forever}`);
    expect((await stage.failure('bad')).reason).toMatch(/^it needs more than the 48 MB of buffers/);
  });

  test('a long task does not wait for a blocked thread until its deadline', async () => {
    // The loop stands in for a blocking system call, which the limit of processor time would not catch.
    create({ taskTimeoutMs: 1_500, taskCpuMsMax: hourMs });
    await beginAll('good', 'bad');
    const trigger = join(directory, 'trigger');
    const blockOnTrigger = `
      const fs = process.getBuiltinModule('node:fs'), path = ${JSON.stringify(trigger)};
      setInterval(() => { if (fs.existsSync(path)) { fs.rmSync(path); spin(1e9); } }, 5);`;
    await stage.run('bad', 't', blockOnTrigger);
    await writeFile(trigger, '');
    await expect.poll(() => existsSync(trigger), { timeout: 60_000 }).toBe(false);
    tellLong('good', 'long', '');
    expect((await stage.failure('bad')).reason).toMatch(/held up the thread.* for 3000 ms/);
    expect(await stage.failure('good')).toMatchObject({ innocent: true, atRest: true });
  });

  test('an agent whose time ran out behind another one is not blamed', async () => {
    create({ taskTimeoutMs: 2_000 });
    await beginAll('patient', 'greedy');
    tell('patient', 't', 'await delay(800); context.progress(1); await delay(1_000); return "patient"');
    await begun('patient', 't');
    // The time of the first task is over while the second, which has more time left, runs.
    tell('greedy', 't', 'await delay(600); spin(1_100)');
    expect(await stage.first('ran', (one) => one.agent === 'patient')).toMatchObject({ value: 'patient' });
    expect(await stage.first('ran', (one) => one.agent === 'greedy')).toMatchObject({ ok: true });
    expect(failures()).toEqual({});
  });

  test('tasks that waited behind the one at fault are not blamed', async () => {
    create({ taskTimeoutMs: 1_000 });
    const agents = Array.from({ length: 5 }, (_, at) => `a${at}`);
    await beginAll(...agents);
    const answers = await Promise.all(agents.map((agent) => stage.run(agent, 't', 'spin(400); return threadId')));
    expect(new Set(answers.map(({ value }) => value)).size).toBe(1);
    expect(failures()).toEqual({});
  });
});

describe('an agent that blocks a shared thread within its own limits', () => {
  /** Gives `busy` a task that blocks the thread when another agent calls `block()`. That call resolves afterwards. */
  async function blockOnCall(ms: number): Promise<void> {
    const called = 'await new Promise((call) => { globalThis.block = () => new Promise(call); context.progress(0); })';
    tellLong('busy', 't', `const done = ${called}; spin(${ms}); done()`);
    await begun('busy', 't');
  }

  test('the grace period of another agent is extended', async () => {
    create({ taskTimeoutMs: 2_500, taskGraceMs: 500 });
    await beginAll('late', 'busy');
    await blockOnCall(1_200);
    tell('late', 't', `${untilAborted}; await block(); await delay(50); return 'gave up'`);
    expect(await outcomeOf('late')).toBe('gave up');
  });

  test('the start of another agent waits for the thread', async () => {
    create({ startTimeoutMs: 2_000 });
    await begin('busy');
    tell('busy', 't', 'context.progress(0); spin(2_300)');
    await begun('busy', 't');
    void begin('new');
    tell('new', 't', "return 'started'");
    expect(await outcomeOf('new')).toBe('started');
  });

  test('a start that hangs after it waited for the thread fails by its own time limit', async () => {
    const source = scripted.replace('return { agent,', `if (agent === 'new') ${forever}; return { agent,`);
    create({ startTimeoutMs: 2_000, taskTimeoutMs: hourMs });
    await begin('busy', 1, source);
    tell('busy', 't', 'context.progress(0); spin(2_300)');
    await begun('busy', 't');
    start('new', 1, source);
    expect((await stage.failure('new')).reason).toBe('it did not start within 2000 ms');
  });

  test('the time limit of a start that has begun is extended', async () => {
    const source = scripted.replace('return { agent,', 'await globalThis.block?.(); await delay(50); return { agent,');
    create({ startTimeoutMs: 2_000 });
    await begin('busy', 1, source);
    await blockOnCall(2_300);
    void begin('new', 1, source);
    tell('new', 't', "return 'started'");
    expect(await outcomeOf('new')).toBe('started');
  });

  test('an agent that never answers is blamed even if the thread is always busy', async () => {
    create({ taskTimeoutMs: 1_500, taskGraceMs: 500, taskCpuMsMax: hourMs });
    await beginAll('late', 'busy');
    tellLong('busy', 't', 'for (;;) { spin(100); await new Promise(setImmediate); }');
    tell('late', 't', forever);
    expect(await outcomeOf('late')).toMatch(/^it did not answer task t within 1500 ms/);
  });
});

describe('an agent that is stopped in a shared thread', () => {
  test('the running task is given up, and nothing more is heard of it', async () => {
    await beginAll('a', 'b');
    tell('a', 't', `context.progress(0); ${untilAborted}; context.progress(1); console.log('gave up')`);
    await begun('a', 't');
    stage.runner.stop('a', 1);
    await stage.first('printed', (one) => one.line === 'gave up');
    expect(await stage.run('b', 't', 'return 1')).toMatchObject({ value: 1 });
    expect(stage.happened.filter((one) => 'agent' in one && one.agent === 'a').map(({ kind }) => kind)).toEqual([
      'started',
      'progress',
      'printed',
    ]);
  });

  test('the thread continues if the agent leaves before a ping for it is answered', async () => {
    create({ taskTimeoutMs: 1_500 });
    await beginAll('a', 'b');
    tellLong('a', 't', untilAborted);
    tellLong('b', 't', "context.progress(0); spin(1_700); await delay(200); return 'done'");
    await begun('b', 't');
    stage.runner.stop('a', 1);
    expect(await outcomeOf('b')).toBe('done');
  });

  test('its task gets the grace period after its time limit', async () => {
    create({ taskTimeoutMs: 1_000 });
    await beginAll('a', 'b');
    tell('a', 't', 'context.progress(0); await (globalThis.ended = delay(1_300))');
    tellLong('b', 't', "await ended; return 'done'");
    await begun('a', 't');
    stage.runner.stop('a', 1);
    expect(await outcomeOf('b')).toBe('done');
  });

  test.each([
    ['throws', "throw new Error('loose')", /it threw outside its tasks: .*loose/],
    ['rejects', "void Promise.reject(new Error('lost'))", /it threw outside its tasks: .*lost/],
    ['ends the thread', 'process.exit(3)', /ended with code 3/],
    ['never pauses', 'const turn = () => { spin(5); setImmediate(turn); }; turn()', /200 ms of processor time/],
  ])('no other agent is blamed if a timer that it left behind %s', async (_name, script, why) => {
    create({ taskCpuMsMax: 200, measureRestTurns: 1 });
    await beginAll('a', 'b');
    await stage.run(
      'a',
      't',
      `const timer = setInterval(() => { if (globalThis.go) { clearInterval(timer); ${script} } }, 5)`,
    );
    stage.runner.stop('a', 1);
    await stage.run('b', 'after a has left', '');
    await begin('in the slot of a');
    tell('b', 't', 'globalThis.go = true');
    const { reason } = await stage.failure('b');
    await stage.failure('in the slot of a');
    expect(innocents().sort()).toEqual(['b', 'in the slot of a']);
    expect(reason).toMatch(/because of code that a stopped agent left behind: /);
    expect(reason).toMatch(why);
  });

  test('a task that does not end within its grace period ends the thread', async () => {
    create({ taskTimeoutMs: 500, taskGraceMs: 200 });
    await beginAll('a', 'b');
    tell('a', 't', `context.progress(0); ${forever}`);
    await begun('a', 't');
    stage.runner.stop('a', 1);
    expect((await stage.failure('b')).reason).toMatch(/because of agent a: it did not answer task t within 500 ms/);
    expect(failures()).not.toHaveProperty('a');
  });
});

describe('a task that exceeds a limit', () => {
  test.each([
    [
      { taskCpuMsMax: 200 },
      'for (;;) { spin(5); await delay(0); context.signal.throwIfAborted(); }',
      /task exceeded its limit of 200 ms of processor time/,
    ],
    [
      { externalMbMax: 100 },
      'globalThis.held = new Uint8Array(105 * 2 ** 20); for (;;) { await delay(5); context.signal.throwIfAborted(); }',
      /agent exceeded its limit of 100 MB of buffers/,
    ],
  ])('its signal names the limit %j before the thread is ended', async (limits, code, reason) => {
    create(limits);
    await begin('a', 1, scripted, 'agent');
    tell('a', 't', code);
    expect((await stage.first('ran')).value).toEqual({ reason: expect.stringMatching(reason), late: true });
  });
});

describe('a task with too much processor time', () => {
  const inTurns = 'for (;;) { spin(5); await delay(0); }';
  test.each(['agent', 'type'] as const)(
    'the task is ended with isolation %s, even if it waits in between',
    async (isolation) => {
      create({ taskCpuMsMax: 400 });
      await Promise.all(['idle', 'busy'].map((agent) => begin(agent, 1, scripted, isolation)));
      tell('idle', 'w', forever);
      tell('busy', 't', inTurns);
      expect((await stage.failure('busy')).reason).toBe('it took more than 400 ms of processor time for task t');
      if (isolation === 'type') await stage.failure('idle');
      expect(innocents()).toEqual(isolation === 'type' ? ['idle'] : []);
    },
  );

  test.each([
    ['a loop', 'setTimeout(() => spin(1e9), 20)'],
    ['turns without end', 'const turn = () => { spin(5); setImmediate(turn); }; setTimeout(turn, 20)'],
  ])('the thread ends without blame for a task if %s stays behind', async (_name, script) => {
    create({ taskCpuMsMax: 400, measureRestTurns: 2 });
    await beginAll('good', 'bad');
    await stage.run('bad', 't', script);
    const why = 'it used more than 400 ms of processor time outside its tasks';
    expect(await stage.failure('bad')).toMatchObject({ reason: why, innocent: false, atRest: true });
    expect((await stage.failure('good')).reason).toMatch(`because of agent bad: ${why}`);
    expect(innocents()).toEqual(['good']);
  });

  test('many short tasks may continue', async () => {
    create({ taskCpuMsMax: 400 });
    await beginAll('a');
    for (let at = 0; at < 8; at++) await stage.run('a', `t${at}`, 'spin(100)');
    expect(failures()).toEqual({});
  });
});
