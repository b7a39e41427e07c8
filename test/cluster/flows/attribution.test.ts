import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type MockProvider, startMockProvider } from '../../../examples/mock-provider/provider.ts';
import { connect } from '../../../node/cli/library/connect.ts';
import type { Client } from '../../../sdk/client/client.ts';
import { findPython } from '../../python.ts';
import { Testbed } from '../harness/testbed.ts';

/** `.ci/run` sets the variable to an interpreter that has the libraries. */
const python = process.env['CONCLAVE_TEST_PYTHON'] ?? findPython()?.program;
const hasLibrary = (name: string): boolean =>
  spawnSync(python ?? '', ['-c', `import importlib.util as u; exit(not u.find_spec("${name}"))`]).status === 0;

let testbed: Testbed;
let provider: MockProvider;
let client: Client;

async function succeed(...words: string[]): Promise<void> {
  const { code, err } = await testbed.conclave(...words);
  expect(code, err).toBe(0);
}

beforeAll(async () => {
  const refused = new Set<string>();
  const isFirstToRetry = (prompt: string): boolean =>
    prompt.includes('retry') && refused.size < refused.add(prompt).size;
  provider = await startMockProvider({ fault: ({ prompt }) => (isFirstToRetry(prompt) ? { status: 500 } : undefined) });
  testbed = await Testbed.open('processes', { programs: python ? { interpreters: [`python3=${python}`] } : {} });
  await testbed.up(1);
  await succeed('provider', 'set', 'mock', '--url', provider.url);
  for (const type of python ? ['callers', 'python-callers'] : ['callers'])
    await succeed('deploy', join(import.meta.dirname, 'cases', type), '--count', '1');
  client = await connect({ nodes: testbed.nodes.map(({ admin }) => admin), token: testbed.token });
});

afterAll(async () => {
  await testbed?.close();
  await provider?.close();
});

/** Lets the steps of several runs ask at the same time, with prompts of different costs. */
function ask(type: string, caller: string, together: number) {
  const prompts = Array.from({ length: together }, (_, at) => `${type} ${caller} ${together} ${'x'.repeat(100 * at)}`);
  return Promise.all(
    prompts.map(async (prompt) => {
      const run = await client.start(type, { caller, prompt, together });
      const answer = await run.result();
      const paid = provider.calls.filter((call) => call.prompt === prompt && call.paid).map(({ tokens }) => tokens);
      return { answer, paid, counted: (await run.get()).usage.tokens };
    }),
  );
}

async function expectAttributed(type: string, caller: string): Promise<void> {
  for (const { answer, paid, counted } of await ask(type, caller, 3)) expect(paid, String(answer)).toEqual([counted]);
}

async function expectRefused(type: string, caller: string): Promise<void> {
  const refusal = { answer: expect.stringMatching(/api_key.*step_unknown/), paid: [], counted: 0 };
  expect(await ask(type, caller, 1)).toEqual([refusal]);
  expect(await ask(type, caller, 2)).toEqual([refusal, refusal]);
}

describe('in JavaScript', () => {
  test.each([
    'openai',
    "LangChain's queue",
    "undici's fetch",
    'a full pool of undici',
    'a retry of undici',
    'a full pool of node:http',
    "a child process with the step's key",
    "a shared queue with the step's key",
  ])('a call through %s counts for its own run', (caller) => expectAttributed('callers', caller));

  test('a call from no step is refused, also if only one step works', () => expectRefused('callers', 'a shared queue'));

  test('the gateway answers a step that begins beside a call with a large input', async () => {
    expect(await (await client.start('callers:early')).result()).toEqual([200, 1_000_000, 200]);
  });
});

describe.skipIf(python === undefined)('in Python (needs python3)', () => {
  test.each([
    'urllib',
    'the streams of asyncio',
    'a shared thread pool',
    'a key from a shared asyncio.Queue',
    "a plain thread with the step's key",
    "a child process with the step's key",
  ])('a call through %s counts for its own run', (caller) => expectAttributed('python-callers', caller));

  test('a call from a plain thread is refused', () => expectRefused('python-callers', 'a plain thread'));

  test("a worker task of one step is refused when it takes another run's job", async () => {
    const [refused, own] = (await ask('python-callers', 'a worker task', 2)).sort((a, b) => a.counted - b.counted);
    expect(refused).toEqual({ answer: expect.stringContaining('step_unknown'), paid: [], counted: 0 });
    expect(own?.paid).toEqual([own?.counted]);
  });

  describe.each([
    ['requests', ['requests']],
    ['aiohttp', ['aiohttp']],
    ['httpx', ['httpx', 'httpx (async)']],
    ['httpx2', ['httpx2', 'httpx2 (async)']],
    ['openai', ['openai', 'openai (async)']],
  ])('(needs %s)', (library, callers) => {
    test.skipIf(!hasLibrary(library)).each(callers)('a call through %s counts for its own run', (caller) =>
      expectAttributed('python-callers', caller),
    );
  });
});
