import { describe, expect, test } from 'vitest';
import { bytes } from './runner-stage.ts';
import {
  begin,
  begun,
  create,
  failures,
  forever,
  pidOf,
  stage,
  tell,
  told,
  useScriptedAgents,
} from './scripted-agents.ts';

useScriptedAgents();

/** More than a heap in a few large pieces, which no limit of a thread stops: the whole process ends. */
const fillAtOnce = 'for (const all = []; ; ) all.push(new Array(3e7).fill(1))';

describe('memory that an agent fills', () => {
  test.each([
    ['a map', 'const all = new Map(); for (let at = 0; ; at++) all.set(at, { at })'],
    ['a list of numbers that grows for ever', 'const all = []; for (;;) all.push(0.5)'],
    ['large lists', fillAtOnce],
    ['the letters of a text', `return 'x'.repeat(5e8).split('').length`],
    ['a large JSON', `return JSON.parse('[' + '{"a":1},'.repeat(2e7) + '1]').length`],
    ['lists joined', 'let all = [1, 2, 3]; for (;;) all = all.concat(all)'],
  ])('%s: the node continues, and other agents come back', async (_, script) => {
    await Promise.all([begin('good'), begin('bad')]);
    tell('bad', script);
    const { reason, innocent } = await stage.failure('bad');
    expect(reason).toMatch(/memory|the process that it .* has ended/);
    expect(innocent).toBe(false);
    const { good } = failures();
    if (good !== undefined) {
      expect(good).toMatchObject({ innocent: true, reason: expect.stringContaining('because of agent bad') });
      await begin('good', 2);
    }
    expect(await stage.run('good', 't', '', good === undefined ? 1 : 2)).toMatchObject({ ok: true, value: 1 });
    await begin('bad', 2);
    expect(await stage.run('bad', 't', '', 2)).toMatchObject({ ok: true, value: 1 });
  });
});

describe('memory that no thread accounts for', () => {
  test.each([
    ['a buffer that threads share', 'return new SharedArrayBuffer(8)', /SharedArrayBuffer is not defined/],
    ['a shared memory', 'return new WebAssembly.Memory({ initial: 1, maximum: 2, shared: true })', /no shared memory/],
    [
      'one by way of another',
      'return new (new WebAssembly.Memory({ initial: 1 }).constructor)({ initial: 1, maximum: 2, shared: true })',
      /no shared memory/,
    ],
  ])('%s is unavailable', async (_, script, why) => {
    await begin('a');
    expect(await stage.run('a', 't', script)).toMatchObject({
      ok: false,
      value: { reason: expect.stringMatching(why) },
    });
    const own = 'return new WebAssembly.Memory({ initial: 1 }) instanceof WebAssembly.Memory';
    expect(await stage.run('a', 't2', own)).toMatchObject({ ok: true, value: true });
  });

  test('the memory of the whole process is limited, and busy agents are ended', async () => {
    create({ externalMbMax: 48, residentMarginMb: 256 });
    await Promise.all([begin('good'), begin('bad')]);
    tell(
      'bad',
      `const { runInNewContext } = await import('node:vm');
      const all = [];
      for (; all.length < 12; await new Promise((go) => setTimeout(go, 20)))
        all.push(runInNewContext('new Uint8Array(new SharedArrayBuffer(1e8)).fill(1)'));
      await new Promise(() => {})`,
    );
    const { reason, innocent } = await stage.failure('bad');
    expect([reason, innocent]).toEqual([
      expect.stringMatching(/process needs more than the \d+ MB of memory that all agents in it have together/),
      false,
    ]);
    expect(await stage.run('good', 't', '')).toMatchObject({ ok: true, value: 1 });
  });
});

describe('blame for the end of the shared process', () => {
  test('the owner of the full heap is blamed, even if others were busy', async () => {
    await Promise.all([begin('idle'), begin('busy'), begin('bad')]);
    tell('busy', forever);
    await begun('busy');
    tell('bad', fillAtOnce);
    await stage.failure('bad');
    expect(failures()).toMatchObject({ idle: { innocent: true }, busy: { innocent: true }, bad: { innocent: false } });
    expect(failures().bad?.reason).toMatch(/because of it: it was ended by SIGABRT: FATAL ERROR: .*out of memory/);
    expect(told).toHaveLength(1);
    expect(told[0]?.lines.length).toBeGreaterThan(0);
    expect(JSON.stringify(told)).not.toContain('threadId');
  });

  test('the owner of the full heap is blamed, however much was printed past the streams of threads', async () => {
    await Promise.all([begin('loud'), begin('busy'), begin('bad')]);
    const print = `const { writeSync } = await import('node:fs');
      writeSync(2, 'FATAL ERROR: of a program that it ran\\n');
      for (let at = 0; at < 12; at++) writeSync(at % 2 + 1, 'straight\\n'.repeat(12_000));`;
    expect(await stage.run('loud', 'print', print)).toMatchObject({ ok: true });
    expect(await stage.first('printed')).toMatchObject({
      agent: undefined,
      line: 'FATAL ERROR: of a program that it ran',
    });
    tell('busy', forever);
    await begun('busy');
    tell('bad', fillAtOnce);
    await stage.failure('bad');
    expect(failures()).toMatchObject({ loud: { innocent: true }, busy: { innocent: true }, bad: { innocent: false } });
    expect(told[0]?.lines[0]).toMatch(/^FATAL ERROR: .*out of memory/);
  });

  test('a single busy agent is blamed; of several each is, and idle ones are not', async () => {
    await Promise.all([begin('idle'), begin('one')]);
    tell('one', `process.kill(process.pid, 'SIGKILL')`);
    await stage.failure('one');
    expect(failures()).toMatchObject({ idle: { innocent: true }, one: { innocent: false } });

    create();
    await Promise.all([begin('idle'), begin('one'), begin('other')]);
    tell('other', forever);
    await begun('other');
    tell('one', `process.kill(process.pid, 'SIGKILL')`);
    await stage.failure('one');
    expect(failures()).toMatchObject({
      idle: { innocent: true },
      one: {
        innocent: false,
        reason: 'the process that it shared with other agents has ended: it was ended by SIGKILL',
      },
      other: { innocent: false },
    });
    expect(told).toHaveLength(1);
  });

  test('completed tasks are kept, and the first one without an answer is blamed', async () => {
    for (let epoch = 1; epoch <= 5; epoch++) {
      await begin('a', epoch);
      for (const task of ['t0', 't1', 't2']) stage.runner.run('a', epoch, task, bytes(''));
      tell('a', `process.kill(process.pid, 'SIGKILL')`, epoch);
      await stage.first('failed', (one) => one.epoch === epoch);
      const ran = stage.happened.flatMap((one) => (one.kind === 'ran' && one.epoch === epoch ? [one.task] : []));
      expect(ran).toEqual(['t0', 't1', 't2']);
    }
  });

  test('all agents count as failed if the process ends while none is busy', async () => {
    await Promise.all([begin('one'), begin('other')]);
    process.kill(await pidOf('one'), 'SIGKILL');
    await stage.failure('other');
    expect(failures()).toMatchObject({ one: { innocent: false }, other: { innocent: false } });
  });

  test('a start that ended the process has failed', async () => {
    await begin('good');
    const source = `export default { init() { ${fillAtOnce} }, handle() {} };`;
    stage.runner.start({ agent: 'bad', agentType: 'scripted', epoch: 1, source, state: undefined });
    await stage.failure('bad');
    expect(failures()).toMatchObject({ good: { innocent: true }, bad: { innocent: false } });
  });

  test('the agent at fault gets a thread of its own', async () => {
    create({ sharedMbMax: 48 });
    await Promise.all([begin('a', 1, 'type'), begin('bad', 1, 'type')]);
    tell('bad', fillAtOnce);
    await stage.failure('bad');
    expect(failures()).toMatchObject({ a: { innocent: true }, bad: { innocent: false } });
    await Promise.all([begin('a', 2, 'type'), begin('b', 2, 'type'), begin('bad', 2, 'type')]);
    const where = `const { threadId } = await import('node:worker_threads'); return threadId`;
    const [a, b, bad] = await Promise.all(
      ['a', 'b', 'bad'].map(async (agent) => (await stage.run(agent, 'where', where, 2)).value),
    );
    expect(a).toBe(b);
    expect(bad).not.toBe(a);
  });

  test('preparations fail when their process ends', async () => {
    await begin('a');
    const pid = await pidOf('a');
    stage.runner.prepare({ agent: 'b', agentType: 'scripted', source: 'await new Promise(() => {})', migration: 7 });
    process.kill(pid, 'SIGKILL');
    expect((await stage.first('prepared')).reason).toMatch(
      /the process that prepared it has ended: it was ended by SIGKILL/,
    );
  });
});
