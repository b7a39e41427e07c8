import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test, vi } from 'vitest';
import { isFirstToGo, ProcessTable } from '../../../node/host/runner/process-table.ts';
import { bytes } from '../runner-stage.ts';
import {
  begin,
  begun,
  create,
  directory,
  forever,
  pidOf,
  scripted,
  stage,
  tell,
  told,
  useScriptedAgents,
} from '../scripted-agents.ts';

useScriptedAgents();

const isThere = (pid: number): boolean => {
  try {
    // A process that has ended and awaits its parent counts as gone.
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
};

describe('the process that worker agents share', () => {
  test('the process is replaced at once when it ends, and messages of the old one are ignored', async () => {
    await begin('a');
    const pid = await pidOf('a');
    process.kill(pid, 'SIGKILL');
    await stage.failure('a');
    // As the node does: the same epoch again.
    stage.runner.start({ agent: 'a', agentType: 'scripted', epoch: 1, source: scripted, state: bytes({ tasks: 7 }) });
    expect(await stage.run('a', 'next', '')).toMatchObject({ ok: true, value: 8 });
    expect(await pidOf('a')).not.toBe(pid);
  });

  test('the process waits if processors are short, and the node continues', async () => {
    await begin('a');
    expect(getPriority(await pidOf('a'))).toBeGreaterThan(getPriority());
  });

  test.runIf(existsSync('/proc/self/autogroup'))(
    'the process waits also where sessions share the processors',
    async () => {
      await begin('a');
      const group = `/proc/${await pidOf('a')}/autogroup`;
      await vi.waitFor(() => expect(readFileSync(group, 'utf8')).toMatch(/nice [1-9]/), 60_000);
    },
  );

  test('each agent starts from its own state, however many wait for a thread', async () => {
    await begin('first');
    const agents = Array.from({ length: 12 }, (_, at) => ({ agent: `a${at}`, tasks: at * 10 }));
    for (const { agent, tasks } of agents) {
      stage.runner.start({ agent, agentType: 'scripted', epoch: 1, source: scripted, state: bytes({ tasks }) });
      // An answer to an earlier message: the next one arrives in a later read.
      await stage.run('first', agent, '');
    }
    const answers = await Promise.all(agents.map(async ({ agent }) => (await stage.run(agent, 't', '')).value));
    expect(answers).toEqual(agents.map(({ tasks }) => tasks + 1));
  });

  test('the process has spare threads, and so has its successor', async () => {
    create({ sparesMax: 3 });
    stage.runner.keep(2, new Map([['scripted', 1]]));
    for (const epoch of [1, 2]) {
      await begin('a', epoch);
      const pid = await pidOf('a', epoch);
      const isThread = (task: string): boolean =>
        readFileSync(`/proc/${pid}/task/${task}/comm`, 'utf8').startsWith('agent ');
      const threads = (): number => readdirSync(`/proc/${pid}/task`).filter(isThread).length;
      // That of the agent, too.
      await vi.waitFor(() => expect(threads()).toBe(3), { timeout: 60_000, interval: 50 });
      process.kill(pid, 'SIGKILL');
      await stage.first('failed', (one) => one.epoch === epoch);
    }
  });

  test('a process that hangs is ended, and late messages of it are ignored', async () => {
    create({ pingIntervalMs: 40, pingsMax: 10 });
    await Promise.all([begin('a'), begin('b')]);
    tell('a', forever);
    await begun('a');
    process.kill(await pidOf('b'), 'SIGSTOP');
    const { reason } = await stage.failure('a');
    expect(reason).toMatch(/has ended because of it: it did not answer for 400 ms/);
    await begin('a', 2);
    expect(await stage.run('a', 't', '', 2)).toMatchObject({ ok: true });
  });

  test('a process that reads nothing is ended before its queue grows too long', async () => {
    create({ unreadBytesMax: 2_000_000 });
    await begin('a');
    process.kill(await pidOf('a'), 'SIGSTOP');
    for (let at = 0; at < 20; at++) stage.runner.run('a', 1, `t${at}`, bytes('x'.repeat(250_000)));
    expect((await stage.failure('a')).reason).toMatch(/left more than 2 MB of its input unread/);
  });

  test.each([
    ['code', `${scripted}//${'x'.repeat(200_000)}`, undefined],
    ['states', scripted, bytes({ tasks: 0, filler: 'x'.repeat(120_000) })],
  ])('agents start together although their %s would exceed the limit of unread bytes', async (_, source, state) => {
    create({ unreadBytesMax: 4_000_000 });
    const agents = Array.from({ length: 40 }, (_, at) => `a${at}`);
    for (const agent of agents)
      stage.runner.start({ agent, agentType: 'scripted', epoch: 1, source, isolation: 'type', state });
    const answers = Promise.all(agents.map(async (agent) => (await stage.run(agent, 't', '')).value));
    expect(await Promise.race([answers, stage.first('failed')])).toEqual(agents.map(() => 1));
  });

  test('results wait for a busy node although they exceed the limit of unread bytes', async () => {
    create({ unreadBytesMax: 500_000 });
    await Promise.all(['a', 'b', 'last'].map((agent) => begin(agent, 1, 'type')));
    const pid = await pidOf('a');
    const answers = Promise.all(['a', 'b'].map((agent) => stage.run(agent, 't', 'return "x".repeat(2e6)')));
    // The main thread of the process confirms each write, and has taken both results by the second one.
    const mark = join(directory, 'answered');
    tell(
      'last',
      `for (const line of 'ab') await new Promise((written) => process.stdout.write(line, written));
      (await import('node:fs')).writeFileSync(${JSON.stringify(mark)}, '')`,
    );
    // The tasks are sent in a microtask. Then the node reads nothing.
    await Promise.resolve();
    while (isThere(pid) && !existsSync(mark)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    const lengths = answers.then((all) => all.map(({ value }) => String(value).length));
    expect(await Promise.race([lengths, stage.first('failed')])).toEqual([2e6, 2e6]);
  });

  test('a process that was paused begins no task whose deadline has passed', async () => {
    await begin('a');
    const pid = await pidOf('a');
    process.kill(pid, 'SIGSTOP');
    const deadlineMs = performance.now() + 30;
    stage.runner.run('a', 1, 'late', bytes(''), { deadlineMs });
    stage.runner.run('a', 1, 'in time', bytes(''), { deadlineMs: performance.now() + 60_000 });
    await vi.waitFor(() => expect(performance.now()).toBeGreaterThan(deadlineMs), { interval: 5, timeout: 60_000 });
    process.kill(pid, 'SIGCONT');
    await stage.first('ran', ({ task }) => task === 'in time');
    expect(await stage.first('returned')).toMatchObject({ tasks: ['late'] });
  });

  test('a process that returns tasks which nobody recalled is ended', async () => {
    await begin('a');
    // Like code of an agent, which has the rights of the process: it is the first that was started.
    tell(
      'a',
      `const said = Buffer.from(JSON.stringify([[{ type: 'returned', id: 1, tasks: ['told'], cause: 'recall' }]]));
      const lengths = Buffer.alloc(8);
      lengths.writeUInt32BE(said.length + 4, 0);
      lengths.writeUInt32BE(said.length, 4);
      (await import('node:fs')).writeSync(3, Buffer.concat([lengths, said]));
      await new Promise(() => {});`,
    );
    const { reason } = await Promise.race([stage.failure('a'), stage.first('returned').then(() => ({ reason: '' }))]);
    expect(reason).toMatch(/it returned a task that was not recalled/);
  });

  test('oversized messages and answers count as failures of their agents', async () => {
    create({ heapMbMax: 128 });
    await Promise.all([begin('good'), begin('bad')]);
    const source = 'throw new Error("x".repeat(100_000))';
    stage.runner.prepare({ agent: 'long', agentType: 'long', source, migration: 7 });
    expect((await stage.first('prepared')).reason).toMatch(/cannot be loaded: Error: xxx/);
    tell('bad', 'return "x".repeat(26e6)');
    const { reason, innocent } = await stage.failure('bad');
    expect([reason, innocent]).toEqual(['it answered task told with more than 24 MB', false]);
    await begin('bad', 2);
    expect(await stage.run('good', 't', '')).toMatchObject({ ok: true, value: 1 });
    expect(told).toEqual([]);
  });

  test('the process ends when its stream does, whatever its agents do', async () => {
    const program = fileURLToPath(new URL('../../../node/host/worker-process/program.ts', import.meta.url));
    const child = spawn(process.execPath, [program], { stdio: ['ignore', 'inherit', 'inherit', 'pipe'] });
    const exited = once(child, 'exit');
    child.stdio[3]?.destroy();
    expect(await exited).toEqual([null, 'SIGKILL']);
  });

  test('the process gets nothing of the environment, and ends with the runner', async () => {
    process.env['SECRET_OF_THE_TEST'] = 'secret';
    try {
      await begin('a');
      const pid = await pidOf('a');
      const seen = await stage.run(
        'a',
        'env',
        `return (await import('node:fs')).readFileSync('/proc/self/environ', 'utf8')`,
      );
      expect(seen.value).not.toContain('SECRET');
      expect(await stage.run('a', 'argv', 'return JSON.stringify([process.argv, process.env])')).not.toContain(
        'secret',
      );
      expect(readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8').trim()).toBe('1000');
      await stage.runner.stopAll();
      expect(isThere(pid)).toBe(false);
    } finally {
      delete process.env['SECRET_OF_THE_TEST'];
    }
  });

  /**
   * Kills a node whose agent runs that task, once the task has reported the pid of a running program; returns the pid.
   */
  async function killNodeAt(task: string): Promise<number> {
    const script = `
      const { createAgents } = await import(${JSON.stringify(new URL('../agents-kit.ts', import.meta.url).href)});
      const { isFirstToGo, ProcessTable } = await import(${JSON.stringify(new URL('../../../node/host/runner/process-table.ts', import.meta.url).href)});
      const table = new ProcessTable(${JSON.stringify(join(directory, 'running'))}, isFirstToGo);
      const runner = createAgents({ table, directory: ${JSON.stringify(directory)}, onReport(report) {
        if (report.type === 'taskProgress') console.log(Buffer.from(report.value).toString());
        if (report.type !== 'agentStarted') return;
        runner.send({ type: 'runTask', agent: 'a', epoch: 1, task: 't', payload: Buffer.from(${JSON.stringify(JSON.stringify(task))}) });
      } });
      runner.send({ type: 'startAgent', agent: 'a', agentType: 'a', epoch: 1, source: ${JSON.stringify(scripted)}, state: undefined });
      setInterval(() => {}, 1_000);`;
    const node = spawn(process.execPath, ['--input-type=module', '-e', script], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const [said] = await once(node.stdout, 'data');
    const pid = Number(String(said));
    expect(isThere(pid)).toBe(true);
    node.kill('SIGKILL');
    return pid;
  }
  const gone = (pid: number) => vi.waitFor(() => expect(isThere(pid)).toBe(false), { timeout: 60_000, interval: 10 });

  test('the process does not survive a killed node, whatever its agents do', async () => {
    await gone(await killNodeAt('context.progress(process.pid); for (;;);'));
  });

  test('the next start of the process ends programs of agents that survived', async () => {
    const task = `
      const { spawn } = await import('node:child_process');
      context.progress(spawn('/bin/sleep', ['1000'], { stdio: 'ignore' }).pid);
      for (;;);`;
    const child = await killNodeAt(task);
    const running = join(directory, 'running');
    const recorded = readdirSync(running);
    expect(recorded).toHaveLength(1);
    // The system may end it before the process learns of the node's end, and ends nothing else.
    for (const pid of recorded) await gone(Number(pid));
    new ProcessTable(running, isFirstToGo);
    await gone(child);
    expect(readdirSync(running)).toEqual([]);
  });
});
