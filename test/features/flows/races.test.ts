import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { type Flow, flow, type Run } from '../../../sdk/flow/flow.ts';
import { Random } from '../../../sim/engine/random.ts';
import { SmallCluster } from './small-cluster.ts';

async function started(body: (run: Run) => unknown, ...others: readonly Flow[]) {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', body), ...others]);
  const run = await cluster.start('work');
  const send = (value: unknown, name = 'msg') =>
    cluster.settle(cluster.service.signal(run, name, JSON.stringify(value)));
  return { cluster, run, send };
}

type Message = string | undefined;
const tick = (run: Run) => run.sleep('1 min').then(() => undefined);
const message = (run: Run) => run.event<string>('msg');
const helper = async (run: Run) => ({ text: await message(run) });

/** Races a promise again until it has won. */
function kept(wait: (run: Run) => Promise<string>) {
  return (run: Run) => {
    let next: Promise<string> | undefined;
    return async (): Promise<Message> => {
      const winner = await Promise.race([(next ??= wait(run)), tick(run)]);
      if (winner !== undefined) next = undefined;
      return winner;
    };
  };
}

/** Each gives a function that waits for the next message, or for a minute. */
const ways: Record<string, (run: Run) => () => Promise<Message>> = {
  'a new wait': (run) => () => Promise.race([message(run), tick(run)]),
  'a wait with a timeout': (run) => () => Promise.race([run.event<string>('msg', { timeout: '90 s' }), tick(run)]),
  'then, catch and finally': (run) => () =>
    Promise.race([tick(run), message(run).then(String).catch(String).finally(String)]),
  'Promise.any': (run) => () => Promise.any([message(run), tick(run)]),
  'nested races': (run) => () => Promise.race([Promise.race([run.event<string>('other'), message(run)]), tick(run)]),
  'an async helper': (run) => async () => (await Promise.race([helper(run), tick(run)]))?.text,
  'the same wait again': kept(message),
  'the same helper again': kept((run) => helper(run).then(({ text }) => text)),
};

const chat = (way: (run: Run) => () => Promise<Message>) => async (run: Run) => {
  const [next, heard] = [way(run), [] as string[]];
  while (heard.at(-1) !== 'bye') {
    const text = await next();
    if (text !== undefined) heard.push(text);
    // Messages also arrive while no race is open.
    if (heard.length % 2 === 1) await run.sleep('20 s');
  }
  return heard;
};

describe.each(Object.entries(ways))('a loop that races %s against a sleep', (_name, way) => {
  test('gets "hello", "second" and "bye"', async () => {
    const { cluster, run, send } = await started(chat(way));
    await cluster.pass(90_000);
    for (const text of ['hello', 'second', 'bye']) await send(text);
    expect(await cluster.end(run)).toEqual(['hello', 'second', 'bye']);
  });

  test.each([1, 2, 3, 4])('gets each message once and in order, through crashes (seed %i)', async (seed) => {
    const random = new Random(`${seed}`);
    const { cluster, run, send } = await started(chat(way));
    const texts = [...Array.from({ length: 12 }, (_, at) => `m${at}`), 'bye'];
    for (const text of texts) {
      // The timer of a sleep and a message may fall into one moment.
      await cluster.pass(random.pick([0, 0, 500, 20_000, 40_000, 60_000, 130_000]));
      if (random.chance(0.3)) cluster.crash('work-1');
      await send(text);
    }
    expect(await cluster.end(run)).toEqual(texts);
  });
});

test('a race between two names loses neither event if both have come before', async () => {
  const { cluster, run, send } = await started(async (run) => {
    await run.sleep('1 min');
    const either = () => Promise.race([run.event('a'), run.event('b')]);
    return [await either(), await either(), await either()];
  });
  for (const text of ['b1', 'a1', 'b2']) await send(text, text.charAt(0));
  expect(await cluster.end(run)).toEqual(['a1', 'b1', 'b2']);
});

test('two waits for one name that are both awaited get one event each, also beside a lost one', async () => {
  const { cluster, run, send } = await started(async (run) => {
    await Promise.race([message(run), tick(run)]);
    return Promise.all([message(run), message(run)]);
  });
  await cluster.pass(90_000);
  for (const text of ['one', 'two']) await send(text);
  expect(await cluster.end(run)).toEqual(['one', 'two']);
});

test('a lost wait is not shown as open, and keeps its timeout when it is awaited again', async () => {
  const { cluster, run } = await started(async (run) => {
    const wait = run.event('msg', { timeout: '1 h' });
    await Promise.race([wait, tick(run)]);
    await run.sleep('10 min');
    return wait;
  });
  await cluster.pass(120_000);
  expect((await cluster.detail(run)).current?.kind).toBe('sleep');
  expect(await cluster.end(run)).toContain('did not come in time');
  const { startedMs, endedMs = 0 } = await cluster.detail(run);
  expect(endedMs - startedMs).toBe(3_600_000);
});

test('a lost helper that does something with its event has used it up', async () => {
  const { cluster, run, send } = await started(async (run) => {
    const noted: string[] = [];
    const note = async () => void noted.push(await message(run));
    await Promise.race([note(), tick(run)]);
    return [await message(run), noted];
  });
  await cluster.pass(90_000);
  for (const text of ['one', 'two']) await send(text);
  expect(await cluster.end(run)).toEqual(['two', ['one']]);
});

describe('an operation that the function does not await', () => {
  const child = flow('child', (run) => run.sleep('1 h'));

  test.for<[string, (run: Run, work: () => Promise<void>) => unknown]>([
    ['a step', (run, work) => run.step('send', work)],
    ['a step with a catch', (run, work) => run.step('send', work).catch(() => {})],
    ['a call and its then', (run, work) => run.call(child, null).then(() => run.step('send', work))],
    [
      'steps in forEach',
      (run, work) =>
        [1, 2].forEach(async (number) => {
          await run.step('prepare', () => number);
          await run.step('send', work);
        }),
    ],
  ])('is finished before the run succeeds: %s', async ([, forget]) => {
    let isDone = false;
    const { cluster, run } = await started((run) => {
      forget(run, () => cluster.pause(60_000).then(() => void (isDone = true)));
      return 'result';
    }, child);
    await cluster.pass(2_000);
    cluster.crash('work-1');
    expect([await cluster.end(run), isDone]).toEqual(['result', true]);
    expect((await cluster.detail(run)).steps.filter(({ closedMs }) => closedMs === undefined)).toEqual([]);
  });

  test('fails the run if it fails, and a retry repeats it', async () => {
    const { cluster, run } = await started(async (run) => {
      void run.step('send', (step) => (step.try === 1 ? Promise.reject(new Error('down')) : 1), { retries: 0 });
      await run.sleep('1 min');
      return run.step('other', () => 'result');
    });
    expect(await cluster.end(run)).toBe('down (The function did not await this failure.)');
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
    expect(await cluster.end(run)).toBe('result');
  });

  test('holds the run up only if it does work and has lost no race', async () => {
    const { cluster, run } = await started(async (run) => {
      void [run.sleep('1 day'), run.event('stop')];
      const slow = async () => run.call(child, null);
      await Promise.race([slow(), run.approval('Go?'), run.sleep('1 min')]);
    }, child);
    await cluster.pass(61_000);
    expect((await cluster.detail(run)).status).toBe('succeeded');
  });
});

test('a loop that an earlier release has begun replays as it went, and loses no further message', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', async (run) => {
    const heard: string[] = [];
    while (heard.at(-1) !== 'bye') {
      const text = await Promise.race([message(run), run.sleep('1 min')]);
      if (text !== undefined) heard.push(await run.step(`answer ${text}`, () => text));
    }
    return heard;
  });
  cluster.deploy('work', [work]);
  // That release has lost "hello", and has left the next lost wait open.
  const bytes = readFileSync(join(import.meta.dirname, 'race-journal.txt'));
  Object.assign(cluster.agents.get('work-1') as object, { bytes });
  cluster.nowMs += 160_000;
  cluster.crash('work-1');
  const run = { agent: 'work-1', run: 'r' };
  for (const text of ['third', 'bye'])
    await cluster.settle(cluster.service.signal(run, 'msg', JSON.stringify(text), text));
  expect(await cluster.end(run)).toEqual(['second', 'third', 'bye']);
});

test('a wait with a long chain of then can lose a race and be awaited again', async () => {
  const { cluster, run, send } = await started(async (run) => {
    let chain = run.event<number>('msg');
    for (let links = 0; links < 20_000; links++) chain = chain.then((count) => count + 1);
    await Promise.race([chain, tick(run)]);
    await tick(run);
    return chain;
  });
  await cluster.pass(90_000);
  await send(1);
  expect(await cluster.end(run)).toBe(20_001);
});
