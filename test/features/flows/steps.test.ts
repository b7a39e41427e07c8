import { expect, test } from 'vitest';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { traceOf } from '../../../sdk/flow/failures.ts';
import { flow, type StepContext } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const never = (): Promise<never> => new Promise(() => {});
const httpError = (status: number, headers = {}) => Object.assign(new Error(`status ${status}`), { status, headers });

test('a checkpointed step is not done again after a crash, and an open one is, with the same key', async () => {
  const cluster = new SmallCluster();
  const done: string[] = [];
  let signal: AbortSignal | undefined;
  const work = flow('work', async (run, start: number) => {
    const first = await run.step('first', () => done.push('first') + start);
    return run.step('second', (step) => {
      done.push(`second ${step.try} ${step.key}`);
      signal ??= step.signal;
      return step.try === 1 ? never() : first * 2;
    });
  });
  cluster.deploy('work', [work]);
  const run = await cluster.start('work', 20);
  await cluster.pass(100);
  cluster.crash('work-1');
  expect(await cluster.end(run)).toBe(42);
  const key = done[1]?.split(' ')[2];
  expect(done).toEqual(['first', `second 1 ${key}`, `second 2 ${key}`]);
  expect(signal?.reason.message).toMatch(/moved, upgraded or deleted/);
});

test('nothing after a step begins before the step is durable', async () => {
  const cluster = new SmallCluster();
  const done: string[] = [];
  const work = flow('work', async (run) => {
    await run.step('first', () => {
      cluster.isDiskStalled = done.push('first') === 1;
    });
    await run.step('second', () => done.push('second'));
  });
  cluster.deploy('work', [work]);
  void cluster.service.start('work', 'null', { id: 'r', by: 'test' });
  await cluster.pass(5_000);
  expect(done).toEqual(['first']);
  cluster.crash('work-1');
  cluster.isDiskStalled = false;
  await cluster.end({ agent: 'work-1', run: 'r' });
  expect(done).toEqual(['first', 'first', 'second']);
});

test('a step of hours holds up neither other runs nor queries', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', (run, ms: number) =>
    run.step('wait', () => cluster.pause(ms).then(() => ms), { timeout: '6 hours' }),
  );
  cluster.deploy('work', [work]);
  const slow = await cluster.start('work', 5 * 3_600_000, 'slow');
  expect(await cluster.end(await cluster.start('work', 1, 'quick'))).toBe(1);
  expect(await cluster.detail(slow)).toMatchObject({ status: 'running', current: { name: 'wait' } });
  expect(await cluster.end(slow)).toBe(5 * 3_600_000);
});

test('concurrent branches get the same keys in a replay, whichever step ended first', async () => {
  const cluster = new SmallCluster();
  const done: string[] = [];
  const work = flow('work', async (run) => {
    const branch = async (name: string, ms: number) => {
      const first = await run.step('first', () => cluster.pause(ms).then(() => name));
      return run.step('second', () => `${first}${done.push(name)}`);
    };
    const results = await Promise.all([branch('slow', 500), branch('quick', 10)]);
    await run.sleep('1 day');
    return results;
  });
  cluster.deploy('work', [work]);
  expect(await cluster.end(await cluster.start('work'))).toEqual(['slow2', 'quick1']);
  expect(done).toEqual(['quick', 'slow']);
});

test.for([
  ['asks for another step', 'now the function asked for the step "other"'],
  ['returns', 'now the function returned'],
])('a function that %s in a replay fails with both ways in its error', async ([how, message]) => {
  const cluster = new SmallCluster();
  let calls = 0;
  const work = flow('work', async (run) => {
    if (++calls > 1 && how === 'returns') return 'wrong';
    await run.step(calls === 1 ? 'one' : 'other', () => 1).catch(() => {});
    await run.sleep('1 hour');
    return 'wrong';
  });
  cluster.deploy('work', [work]);
  expect(await cluster.end(await cluster.start('work'))).toContain(`operation 1 was the step "one", and ${message}`);
});

test('a run continues with the code that it began with', async () => {
  const cluster = new SmallCluster();
  const versionOf = (version: number) => {
    const helper = flow('helper', () => version);
    return [flow('work', (run) => run.sleep('1 hour').then(() => run.call(helper, null))), helper];
  };
  cluster.deploy('work', versionOf(1));
  const old = await cluster.start('work', null, 'old');
  cluster.deploy('work', versionOf(2));
  const young = await cluster.start('work', null, 'young');
  expect([await cluster.end(old), await cluster.end(young)]).toEqual([1, 2]);
});

test('429 is waited out by its Retry-After without an executor, and does not count as a failure', async () => {
  const cluster = new SmallCluster();
  const times: number[] = [];
  const busy = () => {
    if (times.push(cluster.nowMs) < 3) throw httpError(429, new Headers({ 'retry-after': '120' }));
    return 'answer';
  };
  cluster.deploy('work', [flow('work', (run) => run.step('model', busy, { retries: 0 }))]);
  const run = await cluster.start('work');
  await cluster.pass(60_000);
  expect([cluster.executors.size, (await cluster.detail(run)).status]).toEqual([0, 'waiting']);
  expect(await cluster.end(run)).toBe('answer');
  expect(times.map((ms) => ms - (times[0] ?? 0))).toEqual([0, 120_000, 240_000]);
});

test('a retry waits out a busy service anew, and the numbers of the attempts continue', async () => {
  const cluster = new SmallCluster();
  const busy = (step: StepContext) =>
    step.try <= 102 ? Promise.reject(httpError(429, { 'retry-after': '0' })) : step.try;
  cluster.deploy('work', [flow('work', (run) => run.step('model', busy, { retries: 0 }))]);
  const run = await cluster.start('work');
  expect(await cluster.end(run)).toBe('status 429');
  cluster.crash('work-1');
  await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
  expect(await cluster.end(run)).toBe(103);
});

test.for([
  ['an error', () => Promise.reject(new Error('broken')), 4, 'broken'],
  ['a refusal', () => Promise.reject(httpError(400)), 1, 'status 400'],
  ['a timeout', never, 4, 'took longer than its timeout of 1000 ms'],
  ['a result that is no JSON', () => new Map(), 1, 'is not JSON: it has a Map'],
] as const)('%s of a step is attempted as often as it helps, and then thrown', async ([, fail, tries, message]) => {
  const cluster = new SmallCluster();
  const work = flow('work', (run) =>
    run.step('step', fail as () => unknown, { timeout: '1 s' }).catch((error) => `caught ${error.message}`),
  );
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  expect(await cluster.end(run)).toMatch(new RegExp(`^caught .*${message}`));
  expect((await cluster.detail(run)).steps).toMatchObject([{ tries }]);
});

test('an operation inside a step is refused', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run) => run.step('outer', () => run.step('inner', () => 1)))]);
  expect(await cluster.end(await cluster.start('work'))).toContain('the step "inner" inside a step');
});

test('a step that is begun again gets the answers that it paid for, in their order', async () => {
  const cluster = new SmallCluster();
  let paid = 0;
  const opinion = () => cluster.model('same question', () => `opinion ${++paid}`);
  const work = flow('work', (run) =>
    run.step('framework', async (step) => [
      await opinion(),
      await opinion(),
      step.try === 1 ? await never() : await opinion(),
    ]),
  );
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  await cluster.pass(100);
  cluster.crash('work-1');
  expect(await cluster.end(run)).toEqual(['opinion 1', 'opinion 2', 'opinion 3']);
  expect((await cluster.detail(run)).usage.tokens).toBe(300);
});

test('a new attempt of a stream is an event of its own, and earlier positions stay', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', (run) =>
    run.stream('report', async function* (step) {
      yield 'one ';
      if (step.try === 1) await never();
      yield 'two';
    }),
  );
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  await cluster.pass(100);
  const before = await cluster.events(run);
  cluster.crash('work-1');
  expect(await cluster.end(run)).toBe('one two');
  const after = await cluster.events(run);
  expect(after.slice(0, before.length)).toEqual(before);
  const shown = after.map((event) => (event.type === 'piece' ? event.text : event.type));
  expect(shown).toEqual(['started', 'opened', 'one ', 'restarted', 'one ', 'two', 'closed', 'ended']);
});

test('no more runs work at a time than `parallel`, and one that waits gives its place up', async () => {
  const cluster = new SmallCluster();
  const working = { now: 0, most: 0 };
  const busy = async () => {
    working.most = Math.max(working.most, ++working.now);
    await cluster.pause(100);
    working.now -= 1;
  };
  cluster.deploy('work', [flow('work', (run) => run.step('a', busy).then(() => run.event('go')), { parallel: 2 })]);
  for (let id = 0; id < 7; id++) await cluster.start('work', null, `r${id}`);
  await cluster.pass(450);
  expect(working).toEqual({ now: 0, most: 2 });
  expect(await cluster.settle(cluster.service.query('work-1', { kind: 'counts' }))).toMatchObject({ waiting: 7 });
});

test('a run that keeps crashing its executor fails, and the runs beside it continue', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', (run, isPoison: boolean) =>
    run.step('step', async () => {
      await cluster.pause(isPoison ? 10 : 60_000);
      if (!isPoison) return 'fine';
      // The executor that was opened last has this run: an earlier one has the other run, alone.
      [...cluster.executors].at(-1)?.broken('out of memory');
      return never();
    }),
  );
  cluster.deploy('work', [work]);
  const innocent = await cluster.start('work', false, 'innocent');
  const poison = await cluster.start('work', true, 'poison');
  expect(await cluster.end(poison)).toBe('The run has crashed its executor 5 times: out of memory');
  expect(await cluster.end(innocent)).toBe('fine');
});

test('a new run begins while many suspects of a crash wait for executors of their own', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', (run, ms: number) =>
    run.step('wait', () => cluster.pause(ms).then(() => ms), { timeout: '6 hours' }),
  );
  cluster.deploy('work', [work]);
  for (let id = 0; id < 30; id++) await cluster.start('work', 3_600_000, `slow${id}`);
  for (let crash = 0; crash < flowLimits.crashesBeforeAlone; crash++) {
    await cluster.pass(1_000);
    for (const executor of [...cluster.executors]) executor.broken('out of memory');
  }
  await cluster.pass(1_000);
  const quick = await cluster.start('work', 1, 'quick');
  await cluster.pass(1_000);
  expect(await cluster.detail(quick)).toMatchObject({ status: 'succeeded' });
  expect(await cluster.end({ agent: 'work-1', run: 'slow29' })).toBe(3_600_000);
});

test('crashes do not count for a run that waits for its replicas before it gets to the executor', async () => {
  const cluster = new SmallCluster();
  let tries = 0;
  cluster.deploy('work', [flow('work', (run) => run.step('step', () => (++tries === 1 ? never() : 'fine')))]);
  const run = await cluster.start('work');
  await cluster.until(() => tries === 1);
  cluster.isDiskStalled = true;
  for (let crash = 0; crash < 2 * flowLimits.crashesMax; crash++) {
    for (const executor of [...cluster.executors]) executor.broken('it was killed');
    await cluster.pass(1_000);
  }
  cluster.isDiskStalled = false;
  expect(await cluster.end(run)).toBe('fine');
});

test('a run whose executor crashes as it starts fails', async () => {
  const cluster = new SmallCluster();
  cluster.openExecutor = (_code, events) => {
    queueMicrotask(() => events.broken('no such runtime'));
    return { send() {}, close() {} };
  };
  cluster.deploy('work', [flow('work', () => 1)]);
  expect(await cluster.end(await cluster.start('work'))).toBe(
    'The run has crashed its executor 5 times: no such runtime',
  );
});

test('a misspelled option of a step fails the run before the work begins', async () => {
  const cluster = new SmallCluster();
  let tries = 0;
  cluster.deploy('pay', [flow('pay', (run) => run.step('pay', () => ++tries, { retry: 0 } as object))]);
  const run = await cluster.start('pay', null);
  await cluster.pass(100);
  expect([tries, (await cluster.detail(run)).error?.message]).toEqual([0, expect.stringContaining('option "retry"')]);
});

test.for([
  [Number.NaN, 1, 'down'],
  ['many', 1, 'down'],
  [Number.POSITIVE_INFINITY, 6, 'done'],
  ['1', 2, 'down'],
] as const)('a step with the retries %s is attempted %i times', async ([retries, count, end]) => {
  const cluster = new SmallCluster();
  let tries = 0;
  const pay = () => (++tries < 6 ? Promise.reject(new Error('down')) : 'done');
  cluster.deploy('pay', [flow('pay', (run) => run.step('pay', pay, { retries } as object))]);
  expect([await cluster.end(await cluster.start('pay')), tries]).toEqual([end, count]);
});

test("a stack trace shows the author's frames, also below many of Node and the executor", () => {
  const [head, own] = ['TypeError: no node:fs', '    at search (file:///code.mjs:3:1)'];
  const foreign = [...Array(6).fill('    at fetch (node:internal/undici:1:1)'), '    at file:///executor.mjs:4:2'];
  expect(traceOf({ stack: [head, ...foreign, own].join('\n') }, 'file:///executor.mjs')).toBe(`${head}\n${own}`);
});
