import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { StartedInstance } from '../../node/host/runner/ports.ts';
import { bytes, type RunnerStage } from './runner-stage.ts';

interface Limits {
  memoryMb?: number;
  startTimeoutMs?: number;
  taskTimeoutMs?: number;
  taskGraceMs?: number;
  tasksWaitingMax?: number;
  lineLengthMax?: number;
  linesPerSMax?: number;
  /** How long an agent may work without a task. */
  restMsMax?: number;
}

export interface Kit {
  create(directory: string, limits: Limits): RunnerStage;
  /** The code in an order: a source, or its interpreter or image. */
  code(source: string, memoryMb: number): Pick<StartedInstance, 'source' | 'interpreter' | 'container'>;
  /**
   * A counter that follows its task: `add`, `throw`, `exit`, `spin`, `wait`, `memory`, `print`, `floodMs`, `large`,
   * `deaf`.
   */
  counter: string;
  /** A newer version that counts in hundredths and converts states in both directions. */
  cents: string;
  /** Code that cannot start. */
  broken: string;
  /** Code whose start never ends. */
  slow: string;
  /** Whether another runtime, tested with the same contract, exchanges messages with agents through the same code. */
  sharesProtocol?: boolean;
}

/** For runtimes that ping idle agents. */
export const restLimits = (restMsMax: number | undefined) =>
  restMsMax === undefined ? {} : { pingIntervalMs: 250, pingTimeoutMs: restMsMax };

/** The contract of every runtime. */
export function contract({ create, code, counter, cents, broken, slow, sharesProtocol = false }: Kit): void {
  let directory: string;
  let stage: RunnerStage;
  let memoryMb = 256;
  const begin = (limits: Limits = {}): void => {
    memoryMb = limits.memoryMb ?? 256;
    stage = create(directory, limits);
  };
  const order = (agent: string, epoch: number, source: string, state?: Uint8Array): void =>
    stage.runner.start({ agent, agentType: 'counter', epoch, ...code(source, memoryMb), state });
  const start = (agent: string, epoch = 1, source = counter, state?: Uint8Array) => {
    order(agent, epoch, source, state);
    return stage.first('started', (one) => one.agent === agent && one.epoch === epoch);
  };

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'runtime-'));
    begin();
  });

  afterEach(async () => {
    await stage.runner.stopAll();
    await rm(directory, { recursive: true, force: true });
  });

  test('an agent starts from nothing, knows its name, and each result comes with its state', async () => {
    expect(await start('a', 7)).toMatchObject({ state: '{"count":0,"name":"a","type":"counter","epoch":7}' });
    expect(await stage.run('a', 't1', { add: 2 }, 7)).toMatchObject({ ok: true, value: 2 });
    const second = await stage.run('a', 't2', { add: 3 }, 7);
    expect(second).toMatchObject({ ok: true, value: 5 });
    expect(JSON.parse(second.state)).toMatchObject({ count: 5 });
  });

  test('an agent continues in another epoch, which its code knows from its next task on', async () => {
    await start('a', 7);
    expect(await stage.run('a', 't1', { add: 2 }, 7)).toMatchObject({ epoch: 7, value: 2 });
    stage.runner.renew('a', 7, 9);
    expect(await stage.run('a', 't2', { whichEpoch: true }, 9)).toMatchObject({ epoch: 9, value: 9 });
    const next = await stage.run('a', 't3', { add: 3 }, 9);
    expect(next).toMatchObject({ epoch: 9, value: 5 });
    // The agent was started once.
    expect(JSON.parse(next.state)).toMatchObject({ count: 5, epoch: 7 });
    expect(stage.happened.filter(({ kind }) => kind === 'started')).toHaveLength(1);
    stage.runner.stop('a', 7);
    expect(await stage.run('a', 't4', { add: 1 }, 9)).toMatchObject({ epoch: 9, value: 6 });
  });

  test('an agent continues in another epoch during a task, and a refused task leaves the state unchanged', async () => {
    await start('a', 7);
    stage.runner.run('a', 7, 't1', bytes({ add: 2 }));
    stage.runner.renew('a', 7, 9);
    expect(await stage.first('ran', ({ task }) => task === 't1')).toMatchObject({ epoch: 9, value: 2 });
    expect(await stage.run('a', 't2', { add: 5, throw: 'no' }, 9)).toMatchObject({ epoch: 9, ok: false });
    expect(await stage.run('a', 't3', { add: 1 }, 9)).toMatchObject({ epoch: 9, value: 3 });
  });

  test('a change of epoch without an agent is ignored', async () => {
    stage.runner.renew('nobody', 1, 2);
    expect(await start('a', 1)).toMatchObject({ epoch: 1 });
    stage.runner.renew('a', 3, 4);
    expect(await stage.run('a', 't1', { whichEpoch: true }, 1)).toMatchObject({ epoch: 1, value: 1 });
    expect(stage.happened.filter(({ kind }) => kind === 'failed')).toEqual([]);
  });

  test('a result of a megabyte is returned, so that the node can refuse it', async () => {
    await start('a');
    const { value } = await stage.run('a', 't', { large: 1_000_000 });
    expect(value).toHaveLength(1_000_000);
  });

  test('code that cannot start, or takes too long, is reported with the reason', async () => {
    order('a', 1, broken);
    expect((await stage.failure('a')).reason).not.toBe('');
    await stage.runner.stopAll();
    begin({ startTimeoutMs: 400 });
    order('b', 1, slow);
    expect((await stage.failure('b')).reason).toMatch(/did not start within 400 ms/);
  });

  /** Starts a version from a state that another one wrote. */
  const turn = (agent: string, source: string, state: object, from: number, to: number, newer?: string) => {
    const change = { from, to, newer: newer === undefined ? undefined : code(newer, memoryMb) };
    const run = code(source, memoryMb);
    stage.runner.start({ agent, agentType: 'counter', epoch: 1, ...run, state: bytes(state), change });
    return stage.first('started', (one) => one.agent === agent);
  };

  test.each([
    ['spins', { spin: true }, /did not answer task t within 2000 ms/],
    ['waits for what never comes', { wait: true }, /did not answer task t within 2000 ms/],
    ['ends', { exit: 3 }, /ended with code 3/],
    ['needs too much memory', { memory: true }, /more than the 128 MB/],
  ])('an agent that %s is ended and can be started again', async (_name, payload, why) => {
    begin({ taskTimeoutMs: why.source.includes('2000 ms') ? 2_000 : 50_000, taskGraceMs: 100, memoryMb: 128 });
    await Promise.all([start('good'), start('bad')]);
    stage.runner.run('bad', 1, 't', bytes(payload));
    expect((await stage.failure('bad')).reason).toMatch(why);
    expect(await stage.run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    stage.runner.run('bad', 1, 'late', bytes({ add: 1 }));
    await start('bad', 2);
    expect(await stage.run('bad', 't', { add: 1 }, 2)).toMatchObject({ ok: true, value: 1 });
    expect(stage.happened.filter((one) => one.kind === 'failed')).toHaveLength(1);
  });

  test('an agent that never ends its work between tasks is detected, and no task is blamed', async () => {
    begin({ restMsMax: 3_000 });
    await Promise.all([start('good'), start('bad')]);
    expect(await stage.run('bad', 't', { add: 1, deaf: true })).toMatchObject({ ok: true, value: 1 });
    expect(await stage.failure('bad')).toMatchObject({ innocent: false, atRest: true });
    await start('bad', 2);
    expect(await stage.run('bad', 't2', { add: 1 }, 2)).toMatchObject({ ok: true });
    expect(await stage.run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    expect(stage.happened.filter((one) => one.kind === 'failed')).toHaveLength(1);
  });

  const runUntil = (task: string, payload: object, ms: number): void =>
    stage.runner.run('a', 1, task, bytes(payload), { deadlineMs: performance.now() + ms });

  test('a task with a later deadline may take longer if its agent allows it', async () => {
    begin({ taskTimeoutMs: 500, taskGraceMs: 100 });
    await start('a');
    for (const task of ['slow', '~m:b:7-1-0-0', '~m:b:7-1-0-0-r']) {
      runUntil(task, { add: 2, ms: 1_500 }, 60_000);
      expect(await stage.first('ran', (one) => one.task === task)).toMatchObject({ ok: true });
    }
    runUntil('~t:b:7-1-0', { add: 1, ms: 20_000 }, 60_000);
    expect((await stage.failure('a')).reason).toBe(
      'it did not answer task ~t:b:7-1-0 within 500 ms, the time that a task has, nor, when it was asked to give up, within 100 ms',
    );
  });

  test.each([
    ['a client', 't', 2_800],
    ['a client that gave it less than every task has', 't', 400],
    ['another agent', '~m:b:7-1-0-0', 400],
    ['the agent itself, by a timer', '~t:b:7-1-0', 60_000],
  ])('a task of %s is asked to give up at the end of its time, with that reason', async (_whose, task, ms) => {
    // The thread also has to answer a ping within this time, and its process has a low priority.
    begin({ taskTimeoutMs: 1_200 });
    await start('a');
    runUntil(task, { add: 1, untilCancelled: true }, ms);
    const { ok, value } = await stage.first('ran');
    const reason = expect.stringMatching(/^given up: the task exceeded its time limit of (1[2-9]|2[0-8])\d\d ms$/);
    expect([ok, value]).toMatchObject([false, { reason, late: true }]);
    expect(await stage.run('a', 't2', { add: 1 })).toMatchObject({ ok: true, value: 1 });
  });

  test('a task that does not give up after its deadline is ended, with the reason', async () => {
    begin({ taskTimeoutMs: 800, taskGraceMs: 300 });
    await start('a');
    runUntil('t', { wait: true }, 2_000);
    const why =
      /^it did not answer task t within \d+ ms, its deadline, nor, when it was asked to give up, within 300 ms$/;
    expect((await stage.failure('a')).reason).toMatch(why);
    await start('a', 2);
    expect(await stage.run('a', 't2', { add: 1 }, 2)).toMatchObject({ ok: true, value: 1 });
  });

  test('output of agents is logged in whole lines, truncated and counted', async () => {
    begin({ lineLengthMax: 10, linesPerSMax: 3 });
    await start('a');
    await stage.run('a', 't1', { print: 'one\nhal' });
    await stage.run('a', 't2', { print: `f\n${'x'.repeat(50)}\nfour\nfive\n` });
    stage.runner.run('a', 1, 't3', bytes({ exit: 0 }));
    await stage.first('printed', (one) => one.line.startsWith('(2 lines'));
    const lines = stage.happened.flatMap((one) => (one.kind === 'printed' ? [one.line] : []));
    expect(lines.slice(0, 3)).toEqual(['one', 'half', 'x'.repeat(10)]);
  });

  test('output of agents is read at a limited rate, and they wait, but not for good', async () => {
    await Promise.all([start('good'), start('bad')]);
    stage.runner.run('bad', 1, 't', bytes({ floodMs: 1_500 }));
    await stage.first('printed', ({ line }) => line === 'flood');
    expect(await stage.run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    const { ok, value } = await stage.first('ran', ({ agent }) => agent === 'bad');
    expect(ok).toBe(true);
    // The output of two or three seconds, and what the system buffers; without a limit it would be hundreds.
    expect(value).toBeLessThan(5 * 1024 * 1024);
    expect(await stage.run('bad', 't2', { add: 1 })).toMatchObject({ ok: true, value: 1 });
  });

  test('the number of waiting tasks is limited', async () => {
    begin({ tasksWaitingMax: 3 });
    await start('a');
    for (let at = 0; at < 6; at++) stage.runner.run('a', 1, `t${at}`, bytes({ wait: true }));
    expect((await stage.failure('a')).reason).toMatch(/more than 3 tasks wait/);
  });

  test('instances of two epochs run beside each other, and a stopped one is silent', async () => {
    await start('a', 1);
    await start('a', 2);
    await stage.run('a', 't', { add: 10 }, 2);
    stage.runner.run('a', 1, 'never', bytes({ spin: true }));
    stage.runner.stop('a', 1);
    stage.runner.run('a', 1, 'after', bytes({ add: 1 }));
    expect(await stage.run('a', 'next', { add: 1 }, 2)).toMatchObject({ value: 11 });
    await stage.runner.stopAll();
    expect(stage.happened.map(({ kind }) => kind)).toEqual(['started', 'started', 'ran', 'ran']);
  });

  const testProtocol = (): void => {
    test('tasks that have not begun can be recalled, and the agent continues without them', async () => {
      await start('a');
      stage.runner.run('a', 1, 'long', bytes({ untilCancelled: true, tell: [1] }));
      await stage.first('progress');
      for (const task of ['t1', 't2']) stage.runner.run('a', 1, task, bytes({ add: 1 }));
      stage.runner.recall('a', 1);
      expect(await stage.first('returned')).toMatchObject({
        agent: 'a',
        epoch: 1,
        tasks: ['t1', 't2'],
        cause: 'recall',
      });
      stage.runner.cancel('a', 1, 'long');
      await stage.first('ran', ({ task }) => task === 'long');
      expect(await stage.run('a', 't3', { add: 1 })).toMatchObject({ ok: true, value: 1 });
      expect(stage.happened.some((one) => one.kind === 'ran' && one.task === 't1')).toBe(false);
    });

    test('a task that could begin only after its deadline is returned', async () => {
      await start('a');
      stage.runner.run('a', 1, 'long', bytes({ untilCancelled: true, tell: [1] }));
      await stage.first('progress');
      stage.runner.run('a', 1, 'late', bytes({ add: 1 }), { deadlineMs: performance.now() });
      stage.runner.run('a', 1, 't1', bytes({ add: 2 }), { deadlineMs: performance.now() + 60_000 });
      stage.runner.cancel('a', 1, 'long');
      expect(await stage.first('ran', ({ task }) => task === 't1')).toMatchObject({ ok: true, value: 2 });
      expect(await stage.first('returned')).toMatchObject({ tasks: ['late'], cause: 'deadline' });
    });

    test('tasks, results and states may have any keys', async () => {
      await start('a');
      const echo = '{"__proto__":{"count":9},"constructor":{"prototype":1},"toString":null}';
      const { value, state } = await stage.run('a', 't1', { echo: JSON.parse(echo) });
      expect([JSON.stringify(value), JSON.stringify(JSON.parse(state).last)]).toEqual([echo, echo]);
    });

    test('messages and timers are returned as the code gave them', async () => {
      await start('a');
      const lead = { send: [{ to: 'b', task: { add: 1 } }], timers: [{ name: 'soon', afterMs: 5, task: 2 }] };
      expect(await stage.run('a', 't1', { lead })).toMatchObject({ ok: true, outputs: lead });
      expect(await stage.run('a', 't2', { add: 1 })).not.toHaveProperty('outputs');
    });

    test('each task knows its id', async () => {
      await start('a');
      expect(await stage.run('a', 'order-7', { whichId: true })).toMatchObject({ ok: true, value: 'order-7' });
    });

    test('an agent starts from a given state', async () => {
      expect(await start('a', 2, counter, bytes({ count: 40 }))).toMatchObject({ state: '{"count":40}' });
      expect(await stage.run('a', 't', { add: 2 }, 2)).toMatchObject({ value: 42 });
    });

    test('tasks run one after the other in order, also those from before the start', async () => {
      order('a', 1, counter);
      for (let at = 1; at <= 20; at++) stage.runner.run('a', 1, `t${at}`, bytes({ add: at }));
      await stage.first('ran', (one) => one.task === 't20');
      const ran = stage.happened.filter((one) => one.kind === 'ran');
      expect(ran.map((one) => one.task)).toEqual(Array.from({ length: 20 }, (_none, at) => `t${at + 1}`));
      expect(ran.at(-1)?.value).toBe(210);
    });

    test('a task that is refused half-way leaves the state unchanged', async () => {
      const { state } = await start('a');
      const refused = await stage.run('a', 't1', { add: 5, throw: 'not today' });
      expect(refused).toMatchObject({ ok: false, value: { reason: 'not today' }, state });
      expect(await stage.run('a', 't2', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    });

    const merging = (base: number, theirs: number) => ({
      branch: 'b1',
      both: ['t1'],
      base: bytes({ count: base }),
      theirs: bytes({ count: theirs }),
    });

    test("a branch is merged by the agent's code, which continues from the result", async () => {
      await start('a');
      await stage.run('a', 't1', { add: 5 });
      const { ok, state } = await stage.merge('a', 'merge-1', merging(2, 9));
      expect([ok, JSON.parse(state)]).toMatchObject([true, { count: 12, merged: ['b1', 't1'] }]);
      expect(await stage.run('a', 't2', { add: 1 })).toMatchObject({ ok: true, value: 13 });
    });

    test('a branch without a successful merge is refused, and the state stays', async () => {
      await start('a');
      await stage.run('a', 't1', { add: 5 });
      const thrown = await stage.merge('a', 'merge-1', merging(2, -9));
      expect(thrown).toMatchObject({ ok: false, value: { reason: 'not like this' } });
      expect(await stage.run('a', 't2', { add: 1 })).toMatchObject({ ok: true, value: 6 });
      await start('b', 1, counter.replace('merge(', 'other('));
      const none = await stage.merge('b', 'merge-1', merging(2, 9));
      expect(none).toMatchObject({ ok: false, value: { reason: 'its code has no merge function' } });
      expect(await stage.run('b', 't1', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    });

    test("code that runs as a branch sees the agent's name and the epoch from which the branch began", async () => {
      const told = { agent: 'a', epoch: 4 };
      stage.runner.start({
        agent: 'a~b1',
        agentType: 'counter',
        epoch: 2 ** 40,
        ...code(counter, memoryMb),
        state: undefined,
        identity: told,
      });
      const started = await stage.first('started', ({ agent }) => agent === 'a~b1');
      expect(started).toMatchObject({ epoch: 2 ** 40, state: '{"count":0,"name":"a","type":"counter","epoch":4}' });
      expect(await stage.run('a~b1', 't1', { add: 2 }, 2 ** 40)).toMatchObject({ ok: true, value: 2 });
    });

    test('a task that is not JSON is refused, and the agent continues', async () => {
      await start('a');
      stage.runner.run('a', 1, 't', Buffer.from('{'));
      expect(await stage.first('ran')).toMatchObject({ ok: false, value: { reason: expect.stringMatching(/JSON/) } });
      expect(await stage.run('a', 't2', { add: 1 })).toMatchObject({ ok: true, value: 1 });
    });

    test('a newer version converts the state of an older one, and continues', async () => {
      const { state } = await turn('a', cents, { count: 4 }, 1, 3);
      expect(JSON.parse(state)).toEqual({ cents: 400, by: '1-3' });
      stage.happened.length = 0;
      expect(await stage.run('a', 't1', { add: 1, throw: 'no' })).toMatchObject({ ok: false });
      expect(await stage.run('a', 't2', { add: 5 })).toMatchObject({ ok: true, value: 405 });
    });

    test('a newer version converts its state back for the older one, which starts with it', async () => {
      const { state } = await turn('a', counter, { cents: 500 }, 3, 2, cents);
      expect(JSON.parse(state)).toEqual({ count: 5, back: '3-2' });
      expect(await stage.run('a', 't1', { add: 1 })).toMatchObject({ ok: true, value: 6 });
    });

    test('a state that cannot be converted or converted back is reported with the reason', async () => {
      turn('a', cents, { count: 1, name: 'odd' }, 1, 2).catch(() => {});
      expect((await stage.failure('a')).reason).toBe('its state cannot be migrated: not that one');
      turn('b', counter, { cents: 1 }, 2, 1, cents).catch(() => {});
      expect((await stage.failure('b')).reason).toBe('there is no way back: 1 is no count');
      turn('c', counter, { cents: 1 }, 2, 1).catch(() => {});
      expect((await stage.failure('c')).reason).toBe('there is no way back: version 2 is not kept any more');
    });

    test('a version without conversion gets the state as it is', async () => {
      expect((await turn('a', counter, { count: 4 }, 1, 2)).state).toBe('{"count":4}');
      expect((await turn('b', counter, { count: 4 }, 2, 1, counter)).state).toBe('{"count":4}');
    });

    test('a state that cannot be restored is reported', async () => {
      order('a', 1, counter, Buffer.from('{'));
      expect((await stage.failure('a')).reason).toMatch(/cannot be restored/);
    });
  };
  if (!sharesProtocol) testProtocol();
}
