import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import type { ModelCall, Verdict } from '../../../node/features/flows/model/model-call.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { type FlowOptions, flow, type Run } from '../../../sdk/flow/flow.ts';
import permitJournals from './permit-journals.json' with { type: 'json' };
import { SmallCluster } from './small-cluster.ts';

type Budget = NonNullable<FlowOptions['budget']>;

const many = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));

/** A cluster whose provider counts the requests that it gets. */
class Spending extends SmallCluster {
  sent = 0;
  openMost = 0;
  #open = 0;

  /** An answer of `tokens`, each for a cent. Without `isLimited`, the request sets no limit to its output. */
  spend(request: string, tokens: number, { isLimited = true, ms = 100 } = {}): Promise<string> {
    const ask = async (): Promise<string> => {
      this.sent += 1;
      this.openMost = Math.max(this.openMost, ++this.#open);
      await this.pause(ms);
      this.#open -= 1;
      return 'whole';
    };
    return this.model(request, ask, { tokens, usd: tokens / 100 }, isLimited ? { outputMax: tokens } : {});
  }

  async retry(flowName: string): Promise<void> {
    await this.settle(this.service.retry(await this.settle(this.service.locate(flowName, 'r'))));
  }

  /** Lets two hours pass, longer than an attempt may take, and answers the one open question. */
  async answer(approved: boolean): Promise<string | undefined> {
    await this.pass(7_200_000);
    const { items } = await this.settle(this.service.approvals(10));
    assert.deepEqual({ questions: items.length, executors: this.executors.size }, { questions: 1, executors: 0 });
    await this.settle(this.service.answer(items[0]?.id ?? '', { approved, by: 'owner' }));
    return items[0]?.question;
  }
}

/** Three called runs on three agents, each with five steps of 100 tokens. */
function team(budget: Budget, partBudget?: Budget): Spending {
  const cluster = new Spending();
  const steps = async (run: Run): Promise<void> => {
    for (let step = 0; step < 5; step++) await run.step('model', () => cluster.spend('question', 100), { retries: 0 });
  };
  const part = flow('part', steps, partBudget && { budget: partBudget });
  const all = (run: Run) => Promise.all(many(3, () => run.call(part, null))).then(() => 'done');
  cluster.deploy('team', [flow('team', all, { budget }), part], 3);
  return cluster;
}

test.for(['one after the other', 'at once'])(
  '20 calls of 1.05 USD in a step, %s, cost at most 2 USD',
  async (order) => {
    const cluster = new Spending();
    // As a framework that swallows errors does.
    const ask = (index: number) => cluster.spend(`question ${index}`, 105).catch(() => 'nothing');
    const work = () => (order === 'at once' ? Promise.all(many(20, ask)) : Array.fromAsync(many(20, Number), ask));
    cluster.deploy('work', [flow('work', (run) => run.step('framework', work), { budget: { usd: 2 } })]);
    const run = await cluster.start('work');
    expect(await cluster.end(run)).toContain('has used 2 USD of its budget of 2, and a model call needs at least');
    const { error, usage } = await cluster.detail(run);
    expect([error?.name, usage.tokens, cluster.sent]).toEqual(['BudgetExceeded', 200, 2]);
  },
);

test('called runs share the budget and work at once, and a retry allows as much again', async () => {
  const cluster = team({ tokens: 800 });
  const run = await cluster.start('team');
  expect(await cluster.end(run)).toContain('has used 800 tokens of its budget of 800');
  await cluster.pass(60_000);
  expect(cluster).toMatchObject({ sent: 8, openMost: 3 });
  await cluster.retry('team');
  expect([await cluster.end(run), cluster.sent]).toEqual(['done', 15]);
});

test.for([undefined, { tokens: 1_000 }])(
  'a run asks a person while its steps wait outside of the executors, and fails at a refusal (called runs: %o)',
  async (partBudget) => {
    const cluster = team({ usd: 5, onLimit: 'ask' }, partBudget);
    const run = await cluster.start('team');
    const question = await cluster.answer(true);
    expect(question).toMatch(/^The run has used 5 USD of its budget of 5, .* Allow as much again\?$/);
    await cluster.pass(60_000);
    for (const agent of cluster.agents.keys()) cluster.crash(agent);
    await cluster.answer(false);
    expect(await cluster.end(run)).toMatch(/^The run has used 10 USD of its budget of 10, .* owner has refused more/);
    expect(cluster.sent).toBe(10);
  },
);

test('the budget of a called run holds beside that of its caller', async () => {
  const cluster = team({ tokens: 10_000 }, { tokens: 200 });
  const run = await cluster.start('team');
  expect(await cluster.end(run)).toContain('has used 200 tokens of its budget of 200');
  expect(cluster.sent).toBeLessThanOrEqual(6);
});

test.for(['fail', 'ask'] as const)('an answer that the cap has cut never becomes a result (%s)', async (onLimit) => {
  const cluster = new Spending();
  const ask = (request: string) => cluster.spend(request, 60, { isLimited: false }).catch(() => 'half');
  const work = async () => [await ask('first'), await ask('second')];
  const options = { budget: { tokens: 100, onLimit } };
  cluster.deploy('work', [flow('work', (run) => run.step('framework', work, { retries: 0 }), options)]);
  const run = await cluster.start('work');
  const told = onLimit === 'ask' ? await cluster.answer(true) : await cluster.end(run);
  expect(told).toContain('has used 100 tokens of its budget of 100, and a model call needs at least 41.');
  if (onLimit === 'fail') await cluster.retry('work');
  expect(await cluster.end(run)).toEqual(['whole', 'whole']);
  expect([(await cluster.detail(run)).usage.tokens, cluster.sent]).toEqual([160, 3]);
});

test('a step that waits for a person does not interrupt the step beside it', async () => {
  const cluster = new Spending();
  const dear = () => cluster.spend('question', 60, { isLimited: false }).catch(() => 'half');
  const both = (run: Run) =>
    Promise.all([run.step('dear', dear), run.step('slow', () => cluster.pause(600_000).then(() => null))]);
  cluster.deploy('work', [flow('work', both, { budget: { tokens: 50, onLimit: 'ask' } })]);
  const run = await cluster.start('work');
  for (let raises = 0; raises < 2; raises++) {
    await cluster.pass(10_000);
    const { items } = await cluster.settle(cluster.service.approvals(10));
    await cluster.settle(cluster.service.answer(items[0]?.id ?? '', { approved: true, by: 'owner' }));
  }
  await cluster.pass(10_000);
  const steps = (await cluster.detail(run)).steps.filter(({ kind }) => kind === 'step');
  expect(steps.map(({ tries, closedMs }) => [tries, closedMs !== undefined])).toEqual([
    [2, true],
    [1, false],
  ]);
  expect([await cluster.end(run), cluster.sent]).toEqual([['whole', null], 2]);
});

test.for([
  [1_000, 1],
  [1_000_000, 5],
] as const)('calls without a limit wait for each other instead of failing: %i tokens', async ([tokens, openMost]) => {
  const cluster = new Spending();
  const work = () => Promise.all(many(5, (index) => cluster.spend(`question ${index}`, 200, { isLimited: false })));
  cluster.deploy('work', [flow('work', (run) => run.step('all', work), { budget: { tokens } })]);
  expect(await cluster.end(await cluster.start('work'))).toEqual(many(5, () => 'whole'));
  expect(cluster).toMatchObject({ sent: 5, openMost });
});

test('an answer that is longer than the usual reservation comes whole if the budget has capacity', async () => {
  const cluster = new Spending();
  const work = () => cluster.spend('book', 200_000, { isLimited: false });
  cluster.deploy('work', [flow('work', (run) => run.step('write', work, { retries: 0 }), { budget: { tokens: 1e6 } })]);
  expect(await cluster.end(await cluster.start('work'))).toBe('whole');
});

test('checkpointed answers and steps without a model need no capacity', async () => {
  const cluster = new Spending();
  const work = async (run: Run): Promise<string> => {
    await run.step('model', async (context) => {
      await cluster.spend('question', 100);
      if (context.try === 1) throw new Error('The tool has failed.');
    });
    return run.step('save', () => 'saved');
  };
  cluster.deploy('work', [flow('work', work, { budget: { tokens: 100 } })]);
  expect([await cluster.end(await cluster.start('work')), cluster.sent]).toEqual(['saved', 1]);
});

test('a call that is lost with its host counts with a tenth of its reservation', async () => {
  const cluster = new Spending();
  const work = () => cluster.spend('question', 100, { isLimited: false, ms: 10_000 });
  cluster.deploy('work', [flow('work', (run) => run.step('model', work), { budget: { tokens: 1_000 } })]);
  const run = await cluster.start('work');
  await cluster.until(() => cluster.sent === 1);
  cluster.crash('work-1');
  expect([await cluster.end(run), (await cluster.detail(run)).usage.tokens]).toEqual(['whole', 200]);
});

test('a run whose host dies during each call does not spend without bound', async () => {
  const cluster = new Spending();
  const work = () => cluster.spend('question', 100, { ms: 10_000 });
  cluster.deploy('work', [flow('work', (run) => run.step('model', work), { budget: { tokens: 100 } })]);
  const run = await cluster.start('work');
  for (let deaths = 0; deaths < 100; deaths++) {
    await cluster.pass(1_000);
    cluster.crash('work-1');
  }
  expect((await cluster.detail(run)).error?.name).toBe('BudgetExceeded');
  expect(cluster.sent).toBeLessThan(40);
});

test('no call is sent before its reservation is durable', async () => {
  const cluster = new Spending();
  const work = () => {
    cluster.isDiskStalled = true;
    return cluster.pause(10).then(() => cluster.spend('question', 100));
  };
  cluster.deploy('work', [flow('work', (run) => run.step('model', work), { budget: { tokens: 100 } })]);
  const run = await cluster.start('work');
  await cluster.pass(5_000);
  expect(cluster.sent).toBe(0);
  cluster.isDiskStalled = false;
  expect(await cluster.end(run)).toBe('whole');
});

test('what a called run has reserved is released when its agent is deleted', async () => {
  const cluster = new Spending();
  const slow = () => cluster.spend('question', 100, { isLimited: false, ms: 1e9 });
  cluster.deploy('part', [flow('part', (run) => run.step('model', slow))]);
  const work = async (run: Run): Promise<string> => {
    await run.call('part').catch(() => {});
    return run.step('model', () => cluster.spend('question', 100));
  };
  cluster.deploy('work', [flow('work', work, { budget: { tokens: 1_000 } })]);
  const run = await cluster.start('work');
  await cluster.until(() => cluster.sent === 1);
  cluster.delete('part-1');
  expect([await cluster.end(run), (await cluster.detail(run)).usage.tokens]).toEqual(['whole', 200]);
});

test.for([
  [{ usd: 1 }, 'the gateway says: unpriced'],
  [{ tokens: 1_000 }, 'answer'],
] as const)('a model without a price in a called run, under the budget %o: %s', async ([budget, result]) => {
  const cluster = new Spending();
  const ask = () => cluster.model('question', () => 'answer', { tokens: 100, usd: 0, unpriced: 1 });
  const part = flow('part', (run) => run.step('model', ask, { retries: 0 }));
  cluster.deploy('work', [flow('work', (run) => run.call(part, null), { budget }), part], 2);
  expect(await cluster.end(await cluster.start('work'))).toBe(result);
});

test.for([
  ['the cancelled run', false],
  ['a run that it has called', true],
] as const)('the clean-up of %s stays within the budget', async ([, isCalled]) => {
  const cluster = new Spending();
  const tidy = async (run: Run): Promise<void> => {
    try {
      await run.event('never');
    } finally {
      for (let step = 0; step < 5; step++) await run.step('apologise', () => cluster.spend('sorry', 100));
    }
  };
  const part = flow('part', tidy);
  const work = (run: Run) => (isCalled ? run.call(part, null) : tidy(run));
  cluster.deploy('work', [flow('work', work, { budget: { tokens: 200 } }), part], 2);
  const run = await cluster.start('work');
  await cluster.pass(5_000);
  await cluster.settle(cluster.service.cancel(run, 'test'));
  expect(await cluster.end(run)).toContain('has used 200 tokens of its budget of 200');
  await cluster.pass(60_000);
  expect(cluster.sent).toBe(2);
});

test('a run that asks for more budget can be cancelled, cleans up, and no longer asks', async () => {
  const cluster = team({ tokens: 500, onLimit: 'ask' });
  const run = await cluster.start('team');
  await cluster.pass(60_000);
  await cluster.settle(cluster.service.cancel(run, 'test'));
  await cluster.pass(5_000);
  const { items } = await cluster.settle(cluster.service.runs({}, 10));
  expect(items.map(({ status }) => status)).toEqual(many(4, () => 'cancelled'));
  expect([(await cluster.settle(cluster.service.approvals(10))).items, cluster.sent]).toEqual([[], 5]);
});

test('a request that has overtaken the report of its step may end the run while that report is handled', async () => {
  const cluster = new Spending();
  const input = { tokens: 500, usd: 0 };
  const askEarly = (): void => {
    const { code } = cluster.agents.get('work-1') ?? {};
    code?.whenStepKnown('1/1/1', () => {
      const call = code.beginModelCall('1/1/1', 'question') as ModelCall;
      call.admit({ input, perToken: input, outputMin: 1, outputMax: 1 }, () => {});
    });
  };
  cluster.deploy('work', [flow('work', (run) => run.step('model', askEarly), { budget: { tokens: 100 } })]);
  expect(await cluster.end(await cluster.start('work'))).toContain('a model call needs at least 1000');
});

test.for([
  [100, { outputMin: 20, outputMax: 40 }],
  [10, 'needs at least 80. The provider may add 50 tokens to its input'],
] as const)(
  'a budget of %i tokens tells a call its range, or names the input that the provider adds',
  async ([tokens, told]) => {
    const cluster = new Spending();
    const [input, perToken] = [
      { tokens: 60, usd: 0 },
      { tokens: 1, usd: 0 },
    ];
    const ask = async (): Promise<Verdict> => {
      const { code } = cluster.agents.get('work-1') ?? {};
      const header = cluster.header();
      await new Promise<void>((known) => code?.whenStepKnown(header, known));
      const call = code?.beginModelCall(header, 'question') as ModelCall;
      return new Promise((done) =>
        call.admit({ input, unseenTokens: 50, perToken, outputMin: 20, outputMax: 90 }, done),
      );
    };
    cluster.deploy('work', [flow('work', (run) => run.step('model', ask), { budget: { tokens } })]);
    expect(await cluster.end(await cluster.start('work'))).toEqual(
      typeof told === 'string' ? expect.stringContaining(told) : told,
    );
  },
);

test('runs finish whose stored journals and notes have the permits of an earlier release', async () => {
  const cluster = new Spending();
  const spend = () => cluster.spend('question', 100);
  const part = flow('part', async (run) => {
    for (let step = 0; step < 2; step++) await run.step('model', spend);
  });
  const all = (run: Run) => Promise.all([run.call(part, null), run.call(part, null), run.step('model', spend)]);
  cluster.nowMs = permitJournals.nowMs;
  cluster.deploy('team', [flow('team', (run) => all(run).then(() => 'done')), part], 2);
  for (const [id, lines] of Object.entries(permitJournals.journals)) {
    cluster.restore(id, toBytes(`${lines.join('\n')}\n`));
  }
  for (let rounds = 0; rounds < 3; rounds++) {
    await cluster.pass(60_000);
    const { items } = await cluster.settle(cluster.service.approvals(10));
    for (const { id } of items) await cluster.settle(cluster.service.answer(id, { approved: true, by: 'owner' }));
  }
  const { items } = await cluster.settle(cluster.service.runs({}, 10));
  expect(items.map(({ status }) => status)).toEqual(many(6, () => 'succeeded'));
});
