import { expect, test } from 'vitest';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { Cancelled, type Flow, flow, type Run } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const never = (): Promise<never> => new Promise(() => {});

/** `log` has what the steps of `note` have done. */
async function started(flowsOf: (parts: Parts) => Flow[]) {
  const cluster = new SmallCluster();
  const log: string[] = [];
  const note = (run: Run, text: string, ms = 0) =>
    run.step(text, () => cluster.pause(ms).then(() => log.push(text) && text));
  const holding = async (run: Run, name: string, wait: () => Promise<unknown>, releaseMs = 0) => {
    await note(run, `reserve ${name}`);
    try {
      return await wait();
    } finally {
      await note(run, `release ${name}`, releaseMs);
    }
  };
  cluster.deploy('work', flowsOf({ cluster, note, holding }));
  const run = await cluster.start('work');
  await cluster.pass(3_000);
  const cancel = async (kills = false) => (await cluster.settle(cluster.service.cancel(run, 'ann', kills))).run;
  const retry = async () => cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), ...run }));
  const send = () => cluster.settle(cluster.service.signal(run, 'go', '"sent"'));
  return { cluster, run, log, cancel, retry, send };
}

interface Parts {
  cluster: SmallCluster;
  note(run: Run, text: string, ms?: number): Promise<unknown>;
  holding(run: Run, name: string, wait: () => Promise<unknown>, releaseMs?: number): Promise<unknown>;
}

test.for<[string, (run: Run) => Promise<unknown>]>([
  ['an approval', (run) => run.approval('Confirm?')],
  ['an event', (run) => run.event('go')],
  ['a sleep', (run) => run.sleep('1 day')],
  ['a step that ignores its signal', (run) => run.step('hang', never)],
  [
    'a step between two tries',
    (run) => run.step('busy', () => Promise.reject({ status: 429, headers: { 'retry-after': '900' } })),
  ],
  ['a race', (run) => Promise.race([run.event('go'), run.sleep('1 day')])],
])('%s throws Cancelled, the clean-up works, and the answer says "cancelled"', async ([, wait]) => {
  let thrown: unknown;
  const { log, cancel } = await started(({ holding }) => [
    flow('work', (run) => holding(run, 'seat', () => wait(run)).catch((error) => Promise.reject((thrown = error)))),
  ]);
  expect(await cancel()).toMatchObject({
    status: 'cancelled',
    error: { name: 'Cancelled', message: 'The run was cancelled by ann.' },
  });
  expect([log, thrown instanceof Cancelled]).toEqual([['reserve seat', 'release seat'], true]);
});

const tree = ({ holding }: Parts) => {
  const leaf = flow('leaf', (run) => holding(run, 'leaf', () => run.event('go'), 300));
  const middle = flow('middle', (run) => holding(run, 'middle', () => run.call(leaf, null)));
  const both = (run: Run) => Promise.all([run.event('go'), run.call(middle, null)]);
  return [flow('work', (run) => holding(run, 'root', () => both(run))), middle, leaf];
};

test.each([0, 1, 2, 3, 4, 5, 6, 8, 10, 12, 14, 16, 20])(
  'called runs clean up first, also with a crash after %i steps of the agent',
  async (steps) => {
    const { cluster, run, log } = await started(tree);
    const agent = cluster.agents.get('work-1') as { steps: number };
    const crashAt = agent.steps + steps;
    void cluster.service.cancel(run, 'ann');
    await cluster.until(() => agent.steps >= crashAt);
    cluster.crash('work-1');
    expect(await cluster.end(run)).toBe('The run was cancelled by ann.');
    // A step is done at least once.
    expect([...new Set(log)].slice(3)).toEqual(['release leaf', 'release middle', 'release root']);
  },
);

test('a kill runs no code, in no run, and a retry lets them all continue', async () => {
  const { cluster, log, cancel, retry } = await started(tree);
  expect((await cancel(true)).status).toBe('cancelled');
  await cluster.pass(5_000);
  const statuses = async () => (await cluster.settle(cluster.service.runs({}, 10))).items.map(({ status }) => status);
  expect([log.length, await statuses()]).toEqual([3, ['cancelled', 'cancelled', 'cancelled']]);
  await retry();
  await cluster.pass(5_000);
  expect([log.length, await statuses()]).toEqual([3, ['waiting', 'waiting', 'waiting']]);
});

test('each branch finishes its clean-up, although Promise.all throws with the first', async () => {
  const { log, cancel } = await started(({ holding }) => [
    flow('work', (run) => Promise.all([10, 2_000].map((ms) => holding(run, `${ms}`, () => run.event('go'), ms)))),
  ]);
  await cancel();
  expect(log.slice(2)).toEqual(['release 10', 'release 2000']);
});

test('a step that works sees its signal and ends before the clean-up begins', async () => {
  const { log, cancel } = await started(({ cluster, note }) => [
    flow('work', async (run) => {
      try {
        await run.step('reserve', ({ signal }) => cluster.pause(5_000).then(() => `aborted: ${signal.aborted}`));
      } catch (error) {
        await note(run, `release, ${(error as Cancelled).result}`);
      }
    }),
  ]);
  await cancel();
  expect(log).toEqual(['release, aborted: true']);
});

test('a finally that is at work when the cancellation comes is finished, also after a crash', async () => {
  const { cluster, run, log } = await started(({ holding }) => [
    flow('work', (run) => holding(run, 'seat', () => run.sleep(2_000), 4_000)),
  ]);
  void cluster.service.cancel(run, 'ann').catch(() => {});
  await cluster.pass(100);
  cluster.crash('work-1');
  await cluster.end(run);
  expect((await cluster.detail(run)).steps.at(-1)).toMatchObject({ name: 'release seat', tries: 2 });
  expect(log.at(-1)).toBe('release seat');
});

test('a function that catches Cancelled and returns is cancelled, and keeps its partial answer', async () => {
  const { cluster, run, cancel } = await started(() => [
    flow('work', (run) =>
      run
        .stream('answer', async function* (step) {
          yield* step.try === 1 ? ['void'] : ['half ', 'a text'];
          await (step.try === 1 ? Promise.reject(new Error('broke off')) : never());
        })
        .catch((error) => (error instanceof Cancelled ? error.pieces : Promise.reject(error))),
    ),
  ]);
  await cancel();
  expect(await cluster.detail(run)).toMatchObject({ status: 'cancelled', result: '["half ","a text"]' });
});

test('a run that ignores its cancellation is shown as cancelling, and fails when its time is over', async () => {
  const { cluster, run, cancel, retry } = await started(() => [
    flow('work', async (run) => {
      for (;;) await run.event('go').catch(() => {});
    }),
  ]);
  expect((await cancel()).status).toBe('cancelling');
  cluster.crash('work-1');
  for (const _ of [1, 2]) {
    await cluster.pass(flowLimits.cleanupMs - 10_000);
    expect((await cluster.detail(run)).status).toBe('cancelling');
    await cluster.pass(11_000);
    expect(await cluster.detail(run)).toMatchObject({ status: 'failed', error: { name: 'CleanupTimeout' } });
    await retry();
  }
  expect((await cancel(true)).status).toBe('cancelled');
});

test('a clean-up that fails makes the run fail, and a retry finishes it', async () => {
  const { cluster, run, cancel, retry } = await started(() => [
    flow('work', async (run) => {
      try {
        await run.event('go');
      } finally {
        await run.step('release', (step) => (step.try === 1 ? Promise.reject(new Error('down')) : 1), { retries: 0 });
      }
    }),
  ]);
  expect(await cancel()).toMatchObject({ status: 'failed', error: { message: 'down' } });
  await retry();
  expect(await cluster.end(run)).toBe('The run was cancelled by ann.');
});

test('a failed clean-up of a called run, or an error of the function, is named in the end', async () => {
  const { cancel } = await started(() => {
    const fail = (run: Run) => run.step('release', () => Promise.reject(new Error('down')), { retries: 0 });
    const child = flow('child', (run) => run.event('go').finally(() => fail(run)));
    return [flow('work', (run) => run.call(child, null)), child];
  });
  expect((await cancel()).error?.message).toBe('The run was cancelled by ann. Then the call "child" failed: down');
  const other = await started(() => [flow('work', (run) => run.event('go').catch(() => JSON.parse('')))]);
  expect((await other.cancel()).error?.message).toContain('by ann. Then its function threw: Unexpected end');
});

test('a retry takes back a cancellation without a clean-up: waits have their time, and steps are done again', async () => {
  const { cluster, run, cancel, retry, send } = await started(({ cluster }) => {
    const child = flow('child', (run) => run.sleep('2 days').then(() => 'slept'));
    const write = (run: Run) =>
      run.step('write', ({ signal }) => cluster.pause(5_000).then(() => (signal.aborted ? 'half' : 'whole')));
    return [
      flow('work', (run) => Promise.all([run.event('go', { timeout: '1 h' }), write(run), run.call(child, null)])),
      child,
    ];
  });
  await cancel();
  await cluster.pass(86_400_000);
  await retry();
  await cluster.pass(3_000_000);
  cluster.crash('work-1');
  await send();
  expect(await cluster.end(run)).toEqual(['sent', 'whole', 'slept']);
});

test('a retry is refused after a clean-up, also one of a called run', async () => {
  const { cancel, retry } = await started(({ holding }) => {
    const child = flow('child', (run) => holding(run, 'seat', () => run.event('go')));
    return [flow('work', (run) => run.call(child, null)), child];
  });
  await cancel();
  await expect(retry()).rejects.toThrow('it has cleaned up');
});

test('a call that has lost a race cleans up when its caller succeeds', async () => {
  const { cluster, run, log, send } = await started(({ holding }) => {
    const child = flow('child', (run) => holding(run, 'seat', () => run.sleep('1 day')));
    return [flow('work', (run) => Promise.race([run.call(child, null), run.event('go')])), child];
  });
  await send();
  await cluster.pass(3_000);
  expect([await cluster.end(run), log]).toEqual(['sent', ['reserve seat', 'release seat']]);
});

test('a queued run ends without any code, and a waiting one cleans up although its flow is full', async () => {
  const { cluster, log, cancel } = await started(({ holding }) => [
    flow('work', (run) => holding(run, run.id, () => (run.id === 'r' ? run.event('go') : run.step('hang', never))), {
      parallel: 1,
    }),
  ]);
  await cluster.start('work', null, 'busy');
  const queued = await cluster.start('work', null, 'queued');
  expect((await cluster.settle(cluster.service.cancel(queued, 'ann'))).run.status).toBe('cancelled');
  expect((await cancel()).status).toBe('cancelled');
  expect(log).toEqual(['reserve r', 'reserve busy', 'release r']);
});

test('the approval of a cancelled run takes no answer', async () => {
  const { cluster, cancel } = await started(() => [flow('work', (run) => run.approval('Confirm?'))]);
  const [approval] = (await cluster.settle(cluster.service.approvals(10))).items;
  await cancel();
  const answered = cluster.service.answer(approval?.id ?? '', { approved: true, by: 'bob' });
  await expect(cluster.settle(answered)).rejects.toThrow('its run was cancelled');
});
