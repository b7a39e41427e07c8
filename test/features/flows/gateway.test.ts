import { expect, test } from 'vitest';
import type { ModelCall } from '../../../node/features/flows/model/model-call.ts';
import { flow, type StepContext } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const never = (): Promise<never> => new Promise(() => {});

test("a model's answer is wanted after a crash of the executor, but not after a timeout or a cancellation", async () => {
  const cluster = new SmallCluster();
  let header = '';
  const work = (): Promise<never> => {
    header = cluster.header();
    return never();
  };
  cluster.deploy('work', [flow('work', (run) => run.step('model', work, { timeout: 10_000 }))]);
  const run = await cluster.start('work');
  const begin = async (): Promise<ModelCall> => {
    await cluster.pass(2_000);
    return cluster.agents.get(run.agent)?.code.beginModelCall(header, 'question') as ModelCall;
  };
  const first = await begin();
  for (const executor of [...cluster.executors]) executor.broken('it was killed');
  const second = await begin();
  expect([first.isWanted(), second.key]).toEqual([true, first.key]);
  await cluster.pass(9_000);
  const third = await begin();
  expect([second.isWanted(), third.isWanted()]).toEqual([false, true]);
  await cluster.settle(cluster.service.cancel(run, 'test'));
  expect(third.isWanted()).toBe(false);
});

test('a run that begins after a secret has changed gets a new executor, and a step at work keeps its own', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run) => run.step('model', never))]);
  const executorsAfter = async (id: string): Promise<number> => {
    await cluster.start('work', null, id);
    await cluster.pass(10_000);
    return cluster.executors.size;
  };
  expect([await executorsAfter('r1'), await executorsAfter('r2')]).toEqual([1, 1]);
  cluster.variablesVersion = 'changed';
  expect(await executorsAfter('r3')).toBe(2);
});

test('the answer of a model is wanted while a new version of the agent starts, and not for ever', async () => {
  const cluster = new SmallCluster();
  let header = '';
  const work = (): Promise<never> => {
    header = cluster.header();
    return never();
  };
  const flows = [flow('work', (run) => run.step('model', work))];
  cluster.deploy('work', flows);
  const run = await cluster.start('work');
  const begin = async (): Promise<ModelCall> => {
    await cluster.pass(2_000);
    return cluster.agents.get(run.agent)?.code.beginModelCall(header, 'question') as ModelCall;
  };
  const first = await begin();
  cluster.deploy('work', flows);
  expect([(await begin()).key, first.isWanted()]).toEqual([first.key, true]);
  await cluster.pass(10_000);
  expect(first.isWanted()).toBe(false);
});

test('the cost of streams that end after their steps counts for the caller', async () => {
  const cluster = new SmallCluster();
  const leaveStream = async (): Promise<void> => {
    await cluster.pause(10);
    const call = cluster.agents.get('work-1')?.code.beginModelCall(cluster.header(), 'question') as ModelCall;
    cluster.later(500, () => call.charge({ tokens: 60, usd: 0 }));
  };
  const skim = flow('skim', async (run) => {
    for (let round = 0; round < 2; round++) {
      await run.step('skim', leaveStream);
      await run.sleep(1_000);
    }
  });
  cluster.deploy('work', [flow('work', (run) => run.call(skim, null)), skim]);
  const run = await cluster.start('work');
  await cluster.end(run);
  cluster.crash('work-1');
  expect((await cluster.detail(run)).usage.tokens).toBe(120);
});

test('a request whose step is never reported waits until its run ends, and is then refused', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run) => run.step('model', never))]);
  const run = await cluster.start('work');
  await cluster.pass(100);
  const code = cluster.agents.get(run.agent)?.code;
  const calls: unknown[] = [];
  for (const header of ['1/1/1', '1/2/1', '2/1/1'])
    code?.whenStepKnown(header, () => calls.push(code.beginModelCall(header, 'question')));
  expect(calls).toMatchObject([{ run: run.run }, 'over']);
  await cluster.settle(cluster.service.cancel(run, 'test'));
  expect(calls.slice(2)).toEqual(['over']);
});

test('a request that a failed attempt sends during the next one is refused', async () => {
  const cluster = new SmallCluster();
  const answers: string[] = [];
  const work = (context: StepContext): Promise<never> => {
    const ask = () => cluster.model('question', () => 'paid').catch(({ message }) => message);
    void cluster.pause(1_000).then(async () => answers.push(`${context.try}: ${await ask()}`));
    return context.try === 1 ? Promise.reject(new Error('The tool has failed.')) : never();
  };
  cluster.deploy('work', [flow('work', (run) => run.step('model', work))]);
  await cluster.start('work');
  await cluster.until(() => answers.length === 2);
  expect(answers).toEqual(['1: the gateway says: over', '2: paid']);
});

test('an answer that is too large to keep counts for the run in each attempt that pays for it', async () => {
  const cluster = new SmallCluster();
  const work = async (context: StepContext): Promise<void> => {
    await cluster.pause(100);
    const call = cluster.agents.get('work-1')?.code.beginModelCall(cluster.header(), 'question') as ModelCall;
    await new Promise((done) => call.keep('', { tokens: 60, usd: 0 }, done));
    if (context.try === 1) throw new Error('The tool has failed.');
  };
  cluster.deploy('work', [flow('work', (run) => run.step('model', work))]);
  const run = await cluster.start('work');
  await cluster.end(run);
  expect((await cluster.detail(run)).usage.tokens).toBe(120);
});

test('the readers of a run and of its caller learn why a step waits, once for each reason', async () => {
  const cluster = new SmallCluster();
  const reasons = ['Limit reached, wait 20 s', 'Limit reached, wait 7.5 s', 'Overloaded'];
  const ask = (): string => {
    const message = reasons.shift();
    if (message === undefined) return 'answer';
    throw Object.assign(new Error(message), { status: 429, headers: { 'retry-after': '20' } });
  };
  const child = flow('child', (run) => run.step('model', ask));
  cluster.deploy('work', [flow('work', (run) => run.call(child, null)), child]);
  const run = await cluster.start('work');
  expect(await cluster.end(run)).toBe('answer');
  const [call] = (await cluster.detail(run)).steps;
  for (const address of [run, call?.child ?? run]) {
    const delays = (await cluster.events(address)).filter((event) => event.type === 'delayed');
    expect(delays.map(({ name, error, atMs, dueMs }) => [name, error.message, dueMs - atMs])).toEqual([
      ['model', 'Limit reached, wait 20 s', 20_000],
      ['model', 'Overloaded', 20_000],
    ]);
  }
});
