import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest';
import type { AgentModule } from '../../node/host/agent-api/agent.ts';
import { testAgent } from '../../node/host/tested-agent.ts';
import type { Flow } from '../../sdk/flow/flow.ts';
import { SmallCluster } from '../features/flows/small-cluster.ts';
import { pages, root } from './manual.ts';
import { Reader } from './reader.ts';

const reader = await Reader.open();
const files = await reader.saveSources(pages);
const load = <T>(file: string): T => createRequire(join(reader.folder, 'package.json'))(`./${file}`).default;

afterAll(() => reader[Symbol.asyncDispose]());

test('the TypeScript of the manual has no type errors against the built package', async () => {
  const include = files.filter((file) => file.endsWith('.ts'));
  const config = { extends: join(root, 'tsconfig.json'), compilerOptions: { paths: {} }, include, exclude: [] };
  await reader.write('tsconfig.json', JSON.stringify(config));
  expect(await reader.type(`"${join(root, 'node_modules/.bin/tsc')}"`)).toBe('');
});

test.each(files.filter((file) => /\.m?js$/.test(file)))('%s is valid JavaScript', async (file) => {
  expect(await reader.type(`node --check ${file}`)).toBe('');
});

test.each(files.filter((file) => file.endsWith('.test.ts')))('%s passes', async (file) => {
  expect(await reader.type(`node --test ${file}`)).toMatch(/pass [1-9]/);
});

/** For each agent of the manual: tasks, and their results. */
const agents: Record<string, [task: unknown, result: unknown][]> = {
  'counter/agent.js': [[{ add: 5 }, 5]],
  'account/agent.ts': [[{ add: 5 }, 5]],
  'version-2/account/agent.ts': [[{ add: 0.5 }, 0.5]],
  'analyst/agent.ts': [
    [{ at: 1, price: 10 }, 10],
    [{ at: 2, price: 20 }, 15],
  ],
  'order/agent.ts': [
    [{ pay: 5 }, 5],
    [{ close: true }, 'closed'],
  ],
  'tally/agent.ts': [[{ voter: 'ada', choice: 'tea' }, 1]],
  'till/agent.ts': [
    [{ sale: 's-1', amount: 5 }, 'pending'],
    [{ reply: 's-1', ok: true }, 'booked'],
  ],
};

interface FlowCase {
  input: unknown;
  events?: [name: string, value?: unknown][];
  /** The result, or the message of the error. Nobody answers approvals, so they time out. */
  end: unknown;
  /** What the steps print. */
  printed?: string[];
}

const flows: Record<string, FlowCase> = {
  'refund/flow.ts': { input: { amount: 40 }, end: expect.objectContaining({ paid: 0 }) },
  'shipping/agent.ts': { input: ['lamp', 'desk'], events: [['paid']], end: 2 },
  'charge/agent.ts': { input: 250, end: 'charged {"cents":250}' },
  'booking/agent.ts': {
    input: '7A',
    end: expect.stringContaining('confirmed'),
    printed: ['reserved 7A', 'released 7A'],
  },
  'report/agent.ts': { input: 'sales', end: 'Report for sales' },
  'writer/agent.ts': { input: 'tides', end: 'Twice a day.' },
  'greeter/agent.ts': { input: 'Ada', end: 'Hello, Ada' },
  'purchase/agent.ts': { input: 90, end: false, printed: ['asking the team lead', 'asking the director'] },
  'trip/agent.ts': { input: ['train', 'hotel'], end: ['train', 'hotel'], printed: ['booked train', 'booked hotel'] },
  'batch/agent.ts': { input: ['a', 'bcd'], end: [1, 3] },
  'digest/agent.ts': {
    input: null,
    events: [
      ['line', 'one'],
      ['line', 'two'],
    ],
    end: ['one', 'two'],
  },
};

test('each agent and flow of the manual has a case in this file', () => {
  const modules = files.filter((file) => /\/(agent|flow)\.(ts|m?js)$/.test(file));
  expect(modules.toSorted()).toEqual(Object.keys({ ...agents, ...flows }).toSorted());
});

describe('agents', () => {
  type Module = AgentModule<unknown>;

  test.each(Object.entries(agents))('%s answers its tasks', async (file, tasks) => {
    const agent = await testAgent(load<Module>(file));
    for (const [task, result] of tasks) expect((await agent.task(task)).result).toEqual(result);
  });

  test('the next version of the account converts its state', async () => {
    const account = await testAgent(load<Module>('account/agent.ts'));
    await account.task({ add: 5 });
    const upgraded = await account.upgrade(load<Module>('version-2/account/agent.ts'));
    expect(await upgraded.state()).toEqual({ cents: 500 });
  });

  test('the tally merges the votes of both sides of a partition', async () => {
    const tally = await testAgent(load<Module>('tally/agent.ts'));
    const branch = await tally.branch();
    await tally.task({ voter: 'ada', choice: 'tea' });
    await branch.task({ voter: 'bob', choice: 'coffee' });
    expect(await tally.merge(branch)).toEqual({ ada: 'tea', bob: 'coffee' });
  });
});

describe('flows', () => {
  const chunk = JSON.stringify({ choices: [{ delta: { content: 'Twice a day.' } }] });
  /** The provider of models and the payment service. They answer from memory, since the clock jumps when nothing happens. */
  const outside = async (url: string | URL, { body }: RequestInit): Promise<Response> =>
    new Response(String(url).endsWith('/charges') ? `charged ${body}` : `data: ${chunk}\n\ndata: [DONE]\n\n`);

  afterEach(() => {
    vi.unstubAllGlobals();
    vi.unstubAllEnvs();
    vi.restoreAllMocks();
  });

  test.each(Object.entries(flows))('%s runs to its end', async (file, { input, events = [], end, printed }) => {
    const defined: Flow[] = [];
    vi.stubGlobal(Symbol.for('conclave.flows'), defined);
    vi.stubGlobal('fetch', outside);
    vi.stubEnv('OPENAI_API_KEY', 'unused');
    const log = vi.spyOn(console, 'log').mockImplementation(() => {});
    const main = load<Flow>(file);
    const cluster = new SmallCluster();
    cluster.deploy(main.name, [...new Set([main, ...defined])]);

    const run = await cluster.start(main.name, input);
    for (const [name, value = null] of events)
      await cluster.settle(cluster.service.signal(run, name, JSON.stringify(value)));
    expect(await cluster.end(run)).toEqual(end);
    if (printed) expect(log.mock.calls.flat()).toEqual(printed);
  });
});
