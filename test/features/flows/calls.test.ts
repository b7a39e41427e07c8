import { expect, test } from 'vitest';
import { runSpanMs } from '../../../node/features/flows/cli/run-text.ts';
import { runJson } from '../../../node/features/flows/http/run-json.ts';
import { flow, type Run, type StepContext } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const retry = async (cluster: SmallCluster, flowName: string, id: string) =>
  cluster.settle(cluster.service.retry(await cluster.settle(cluster.service.locate(flowName, id))));

test('calls at a time go to different agents, and their streams and tokens count as those of the caller', async () => {
  const cluster = new SmallCluster();
  const part = flow('part', (run, topic: string) =>
    run.stream('text', async function* () {
      yield await cluster.model(topic, () => topic.toUpperCase());
    }),
  );
  const team = flow('team', (run) => Promise.all(['a', 'b', 'c'].map((topic) => run.call(part, topic))));
  cluster.deploy('team', [team, part], 3);
  const run = await cluster.start('team');
  expect(await cluster.end(run)).toEqual(['A', 'B', 'C']);
  const { steps, usage } = await cluster.detail(run);
  expect(new Set(steps.map(({ child }) => child?.agent)).size).toBe(3);
  expect(usage.tokens).toBe(300);
  const pieces = (await cluster.events(run)).flatMap((event) => (event.type === 'piece' ? [event.text] : []));
  expect(pieces.sort()).toEqual(['A', 'B', 'C']);
});

test('a call of days begins once and is answered once, though messages and their answers are given up', async () => {
  const cluster = new SmallCluster();
  let losses = 0;
  cluster.loses = () => ++losses % 4 !== 0 && losses % 5 !== 0;
  let begun = 0;
  const child = flow('child', async (run) => {
    await run.step('begin', () => cluster.model('hello', () => String(++begun)));
    await run.sleep('10 min');
    return 'answer';
  });
  cluster.deploy('child', [child]);
  cluster.deploy('parent', [flow('parent', (run) => run.call('child'))]);
  const run = await cluster.start('parent');
  expect(await cluster.end(run)).toBe('answer');
  expect([begun, (await cluster.detail(run)).usage.tokens]).toEqual([1, 100]);
});

test('a call fails if there is no such flow, or if its agent is deleted', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('child', [flow('child', (run) => run.event('never'))]);
  cluster.deploy('parent', [flow('parent', (run, name: string) => run.call(name))]);
  expect(await cluster.end(await cluster.start('parent', 'chlid', 'typo'))).toMatch(
    /no flow "chlid".* start a new run/,
  );
  const run = await cluster.start('parent', 'child');
  await cluster.pass(60_000);
  cluster.delete('child-1');
  expect(await cluster.end(run)).toBe('The agent child-1 no longer has the run that was called.');
});

test('a call fails if its agent is deleted while the receipt for its start is in flight', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('child', [flow('child', (run) => run.event('never'))]);
  cluster.deploy('parent', [flow('parent', (run) => run.call('child'))]);
  cluster.answerDelayMs = 7_000;
  const run = await cluster.start('parent');
  await cluster.pass(500);
  cluster.delete('child-1');
  await cluster.pass(20_000);
  expect((await cluster.detail(run)).error?.name).toBe('RunLost');
});

test('a call fails if its agent is created and deleted between two looks for lost calls', async () => {
  const cluster = new SmallCluster();
  const child = flow('child', (run) => run.event('never'));
  cluster.deploy('lasting', [child]);
  cluster.deploy('parent', [flow('parent', (run, name: string) => run.call(name))]);
  await cluster.start('parent', 'lasting', 'earlier');
  await cluster.pass(6_000);
  cluster.deploy('brief', [child]);
  const run = await cluster.start('parent', 'brief');
  await cluster.pass(500);
  cluster.delete('brief-1');
  await cluster.pass(10_000);
  expect((await cluster.detail(run)).error?.name).toBe('RunLost');
});

test("an operator's retry continues behind the checkpointed steps, in the run that failed and in its cancelled sibling", async () => {
  const cluster = new SmallCluster();
  const done: string[] = [];
  let isBroken = true;
  const part = flow('part', async (run, name: string) => {
    await run.step('first', () => done.push(name));
    if (name === 'slow') await run.sleep('1 min');
    return run.step('second', () => (isBroken ? Promise.reject(new Error('broken')) : name), { retries: 0 });
  });
  cluster.deploy(
    'team',
    [flow('team', (run) => Promise.all([run.call(part, 'quick'), run.call(part, 'slow')])), part],
    2,
  );
  const run = await cluster.start('team');
  expect(await cluster.end(run)).toBe('broken');
  const slow = (await cluster.detail(run)).steps[1]?.child ?? run;
  expect(await cluster.end(slow)).toBe('The run that called it has ended.');
  await expect(retry(cluster, 'team', slow.run)).rejects.toThrow('Retry that run');
  isBroken = false;
  await retry(cluster, 'team', 'r');
  expect(await cluster.end(run)).toEqual(['quick', 'slow']);
  expect(done.sort()).toEqual(['quick', 'slow']);
});

test('a retry opens a failed step again although another branch continued while the failure was stored', async () => {
  const cluster = new SmallCluster();
  let isBroken = true;
  const both = flow('both', (run) =>
    Promise.all([
      run.step('first', () => 1).then(() => run.step('second', () => 2)),
      run.step('broken', async () => (isBroken ? Promise.reject(new Error('broken')) : 3), { retries: 0 }),
    ]),
  );
  cluster.deploy('both', [both]);
  const run = await cluster.start('both');
  expect(await cluster.end(run)).toBe('broken');
  expect((await cluster.detail(run)).steps.map(({ name }) => name)).toEqual(['first', 'broken', 'second']);
  isBroken = false;
  await retry(cluster, 'both', 'r');
  expect(await cluster.end(run)).toEqual([2, 3]);
});

test('what a called run streams after the end of its caller reaches the readers after a retry', async () => {
  const cluster = new SmallCluster();
  const part = flow('part', (run) =>
    run.stream('text', async function* () {
      yield 'early';
      await cluster.pause(100);
      yield 'late';
    }),
  );
  cluster.deploy('team', [flow('team', (run) => run.call(part, null)), part]);
  const run = await cluster.start('team');
  const texts = async () => (await cluster.events(run)).flatMap((event) => ('text' in event ? event.text : []));
  await cluster.pass(50);
  cluster.loses = (what) => what === 'message';
  await cluster.settle(cluster.service.cancel(run, 'test', true));
  await cluster.pass(500);
  cluster.loses = () => false;
  await cluster.pass(5_000);
  expect(await texts()).toEqual(['early']);
  await retry(cluster, 'team', 'r');
  expect([await cluster.end(run), await texts()]).toEqual(['earlylate', ['early', 'late']]);
});

test('a call fails with RunLost if its caller is restored to a state before notes that it had heard', async () => {
  const cluster = new SmallCluster();
  const part = flow('part', (run) =>
    run.stream('text', async function* () {
      for (const text of ['heard and lost', 'behind the gap']) yield await cluster.pause(1_000).then(() => text);
    }),
  );
  cluster.deploy('part', [part]);
  cluster.deploy('team', [flow('team', (run) => run.call('part', null))]);
  const run = await cluster.start('team');
  await cluster.pass(500);
  const backup = cluster.backUp('team-1');
  await cluster.pass(1_000);
  cluster.restore('team-1', backup);
  await cluster.pass(5_000);
  expect(await cluster.detail(run)).toMatchObject({
    status: 'failed',
    error: { name: 'RunLost', message: 'Messages of the run that was called are missing.' },
  });
});

test('a retry repeats the steps of a Promise.any, but not one whose failure led to a further step', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', (run) => {
    const ask = (name: string, ms: number) =>
      run.step(
        name,
        async (step) => {
          await cluster.pause(ms);
          if (step.try === 1 || name !== 'quick') throw new Error('down');
          return name;
        },
        { retries: 0 },
      );
    return Promise.any([ask('first', 1).catch(() => ask('fallback', 30)), ask('slow', 20), ask('quick', 10)]);
  });
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  expect(await cluster.end(run)).toBe('All promises were rejected');
  await retry(cluster, 'work', 'r');
  expect(await cluster.end(run)).toBe('quick');
  expect((await cluster.detail(run)).steps.map(({ tries }) => tries)).toEqual([1, 2, 2, 2]);
});

test('a message that is never delivered adds little to the journal, and arrives once it can', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('child', [flow('child', () => 'answer')]);
  cluster.deploy('parent', [flow('parent', (run) => run.call('child'))]);
  cluster.loses = () => true;
  const run = await cluster.start('parent');
  await cluster.pass(600_000);
  expect(cluster.journalOf('parent-1').runs.get('r')?.bytes).toBeLessThan(6_000);
  cluster.loses = () => false;
  await cluster.pass(130_000);
  expect((await cluster.detail(run)).status).toBe('succeeded');
});

test.for([
  ['many small', 60, 1],
  ['a few large', 4, 60_000],
] as const)('%s answers to an agent without a majority hold up no other call', async ([, count, length]) => {
  const cluster = new SmallCluster();
  const child = flow('child', (run, ms: number) => run.sleep(ms).then(() => 'x'.repeat(length)));
  const caller = (name: string, calls: number, ms: number) =>
    flow(name, async (run) => (await Promise.all(Array.from({ length: calls }, () => run.call('child', ms)))).length);
  cluster.deploy('child', [child]);
  cluster.deploy('stalled', [caller('stalled', count, 5_000)]);
  cluster.deploy('healthy', [caller('healthy', 3, 1)]);
  const stalled = await cluster.start('stalled');
  await cluster.pass(1_000);
  cluster.stalled.add('stalled-1');
  await cluster.pass(10_000);
  // The next instance knows the messages in flight from its journal.
  cluster.crash('child-1');
  const healthy = await cluster.start('healthy');
  await cluster.pass(1_000);
  expect(await cluster.detail(healthy)).toMatchObject({ status: 'succeeded' });
  cluster.stalled.clear();
  expect(await cluster.end(stalled)).toBe(count);
});

test('calls to many agents without a majority hold up no other call', async () => {
  const cluster = new SmallCluster();
  const away = [...'abcdefgh'];
  for (const name of [...away, 'healthy']) cluster.deploy(name, [flow(name, () => name)]);
  const fanOut = flow('parent', (run, names: string[]) =>
    Promise.all(names.flatMap((name) => Array.from({ length: 50 }, () => run.call(name)))),
  );
  cluster.deploy('parent', [fanOut]);
  for (const name of away) cluster.stalled.add(`${name}-1`);
  const stalled = await cluster.start('parent', away, 'stalled');
  await cluster.pass(1_000);
  // No answer has come that would have caused the further steps.
  const sent = cluster.journalOf('parent-1').runs.get('stalled')?.links.values();
  expect(sent?.filter(({ inFlight }) => inFlight !== undefined).toArray()).toHaveLength(away.length * 48);
  expect(await cluster.end(await cluster.start('parent', ['healthy']))).toHaveLength(50);
  cluster.stalled.clear();
  expect(await cluster.end(stalled)).toHaveLength(away.length * 50);
});

test.for([false, true])(
  'a waiting run is cancelled with the agent of its caller; deployed anew: %s',
  async (isAnew) => {
    const cluster = new SmallCluster();
    const parent = flow('parent', (run) => run.call('child'));
    cluster.deploy('child', [flow('child', (run) => run.event('never'))]);
    cluster.deploy('parent', [parent]);
    const run = await cluster.start('parent');
    await cluster.pass(20_000);
    const child = (await cluster.detail(run)).steps[0]?.child ?? run;
    cluster.delete('parent-1');
    if (isAnew) cluster.deploy('parent', [parent]);
    cluster.crash('child-1');
    await cluster.pass(20_000);
    expect(await cluster.detail(child)).toMatchObject({
      status: 'cancelled',
      error: { message: 'The run that called it no longer exists.' },
    });
  },
);

test('a run that succeeds voids the text of each stream that has not finished, also in called runs', async () => {
  const cluster = new SmallCluster();
  const say = (run: Run, name: string) =>
    run.stream(name, async function* () {
      yield 'text';
      await cluster.pause(name.endsWith('slow') ? 60_000 : 100);
      if (name.endsWith('broken')) throw Object.assign(new Error('cut'), { retry: false });
    });
  const leaf = flow('leaf', say);
  const middle = flow('middle', (run, name: string) => run.call(leaf, name).catch(() => null));
  const top = flow('top', async (run) => {
    for (const how of ['whole', 'broken', 'slow']) {
      const ways = [say(run, `own ${how}`), run.call(leaf, `called ${how}`), run.call(middle, `deep ${how}`)];
      await Promise.all(ways.map((way) => Promise.race([way.catch(() => null), run.sleep('5 s')])));
    }
  });
  cluster.deploy('top', [top, middle, leaf], 2);
  const run = await cluster.start('top');
  expect(await cluster.end(run)).toBeNull();
  const shown = new Set<string>();
  for (const event of await cluster.events(run)) {
    if (event.type === 'piece') shown.add(event.name);
    if (event.type === 'restarted') shown.delete(event.name);
  }
  expect([...shown].sort()).toEqual(['called whole', 'deep whole', 'own whole']);
});

test('the duration of a run leaves out the time in which it lay failed', async () => {
  const cluster = new SmallCluster();
  const work = (step: StepContext) => (step.try === 1 ? Promise.reject(new Error('down')) : cluster.pause(2_000));
  cluster.deploy('work', [flow('work', (run) => run.step('work', work, { retries: 0 }))]);
  const run = await cluster.start('work');
  await cluster.pass(3_600_000);
  await retry(cluster, 'work', 'r');
  await cluster.end(run);
  expect(runSpanMs(runJson(await cluster.detail(run)), cluster.nowMs)).toBe(2_000);
});
