import { expect, test } from 'vitest';
import { type Flow, flow, type Run } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

/** Programs that other systems for durable execution once got wrong, and retries and restores beside them. */

const refuse = (): never => {
  throw Object.assign(new Error('refused'), { retry: false });
};

async function started(body: (run: Run) => unknown, ...others: readonly Flow[]) {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', body), ...others]);
  const run = await cluster.start('work');
  await cluster.pass(5_000);
  const send = (value: string) => cluster.settle(cluster.service.signal(run, 'tick', JSON.stringify(value)));
  const retry = async () => cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
  return { cluster, run, send, retry };
}

test('a sleep that is in two races gives the same winners in a replay', async () => {
  const { cluster, run, send } = await started(async (run) => {
    const day = run.sleep('1 day').then(() => 'day');
    const winners = [await Promise.race([day, run.event('tick')]), await Promise.race([day, run.event('tick')])];
    await run.sleep('1 week');
    return winners;
  });
  await send('first');
  await cluster.pass(2 * 86_400_000);
  await send('late');
  expect(await cluster.end(run)).toEqual(['first', 'day']);
});

test('an event wins a race against a step that works and a sleep, and the run does not wait for them', async () => {
  const { cluster, run, send } = await started((run) =>
    Promise.race([run.step('long', () => new Promise(() => {})), run.sleep('1 day'), run.event('tick')]),
  );
  await send('event');
  await cluster.pass(100);
  expect((await cluster.detail(run)).result).toBe('"event"');
});

test('a wait that has timed out takes no event, nor does one that has lost a race', async () => {
  const { cluster, run, send } = await started(async (run) => {
    await run.event('tick', { timeout: 10 }).catch(() => {});
    await Promise.race([run.event('tick'), run.sleep(10)]);
    return run.event('tick');
  });
  await send('first');
  expect(await cluster.end(run)).toBe('first');
});

test('failures that are awaited late are replayed without an unhandled rejection', async () => {
  const { cluster, run } = await started(async (run) => {
    const late = run.step('late', refuse);
    await run.sleep('1 min');
    const [settled] = await Promise.allSettled([late]);
    await run.sleep('1 min');
    return [settled.status, await Promise.any([late, run.step('good', () => 1)])];
  });
  expect(await cluster.end(run)).toEqual(['rejected', 1]);
});

test.each(['steps', 'calls', 'a wrapped error'])('one retry repeats all that failed together: %s', async (kind) => {
  let isDown = true;
  const ask = (run: Run) => run.step('ask', () => (isDown ? refuse() : 1));
  const child = flow('child', ask);
  const { cluster, run, retry } = await started(async (run) => {
    const all = Promise.all([1, 2, 3, 4].map(() => (kind === 'calls' ? run.call(child, null) : ask(run))));
    return kind === 'a wrapped error' ? all.catch((cause) => Promise.reject(new Error('refused', { cause }))) : all;
  }, child);
  expect(await cluster.end(run)).toBe('refused');
  isDown = false;
  await retry();
  expect(await cluster.end(run)).toEqual([1, 1, 1, 1]);
});

/** Operations that a function starts early. Each step fails in its first attempt, and then gives the number of its attempt. */
const failOnce = (run: Run, name: string) => run.step(name, (step) => (step.try === 1 ? refuse() : step.try));
const goOn = (run: Run) => run.sleep(10).then(() => run.step('next', () => 0));

test.for<[string, (run: Run) => Promise<unknown>, unknown]>([
  [
    'repeats a failure that is awaited late',
    async (run) => {
      const early = failOnce(run, 'early');
      await goOn(run);
      return await early;
    },
    2,
  ],
  [
    'repeats all failures that are awaited late, also those before the one that was thrown',
    async (run) => {
      const [first, second, third] = ['first', 'second', 'third'].map((name) => failOnce(run, name));
      await goOn(run);
      return [await Promise.all([third, second]), await first];
    },
    [[2, 2], 2],
  ],
  [
    'keeps a failure that was caught while the late one lay unread',
    async (run) => {
      const early = failOnce(run, 'early');
      await run.sleep(10);
      const caught = await failOnce(run, 'caught').catch(() => run.step('instead', () => 'instead'));
      return [caught, await early];
    },
    ['instead', 2],
  ],
  [
    'keeps a failure that is awaited late and then undone',
    async (run) => {
      const early = failOnce(run, 'early');
      await goOn(run);
      try {
        return await early;
      } finally {
        await run.step('undo', () => 0);
      }
    },
    'refused',
  ],
  [
    'keeps a failure that a handler has seen before later operations',
    async (run) => {
      let hasFailed = false;
      const early = failOnce(run, 'early');
      early.catch(() => (hasFailed = true));
      await goOn(run);
      await run.step('report', () => hasFailed);
      return early;
    },
    'refused',
  ],
])('a retry %s', async ([, body, outcome]) => {
  const { cluster, run, retry } = await started(body);
  expect(await cluster.end(run)).toBe('refused');
  cluster.crash('work-1');
  await retry();
  expect(await cluster.end(run)).toEqual(outcome);
});

test("an operation's promise is awaited in as many turns as any other, since stored journals depend on that order", async () => {
  const { cluster, run } = await started(async (run) => {
    const step = run.step('step', () => 'step');
    await step;
    const order: string[] = [];
    await Promise.all([step, Promise.resolve('plain')].map(async (each) => order.push(await each)));
    return order;
  });
  expect(await cluster.end(run)).toEqual(['step', 'plain']);
});

test('a called run whose agent goes back to an earlier state still answers', async () => {
  const cluster = new SmallCluster();
  let pieces = ['a', 'b', 'c'];
  const child = flow('child', async (run) => {
    await run.sleep('1 min');
    const text = await run.stream('text', async function* () {
      yield* pieces;
    });
    await run.sleep('5 min');
    return text;
  });
  cluster.deploy('child', [child]);
  cluster.deploy('work', [flow('work', (run) => run.call('child'))]);
  const run = await cluster.start('work');
  await cluster.pass(5_000);
  const backup = cluster.backUp('child-1');
  await cluster.pass(120_000);
  pieces = ['d'];
  cluster.restore('child-1', backup);
  expect(await cluster.end(run)).toBe('d');
});
