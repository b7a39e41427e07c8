import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { packPython } from '../../node/cli/packaging/python-pack.ts';
import { createConfinement, createProcesses } from '../host/agents-kit.ts';
import { RunnerStage } from '../host/runner-stage.ts';
import { findPython } from '../python.ts';

const python = findPython();
const library = new URL('../../examples/trading-python/conclave_agent.py', import.meta.url);

/** A task is Python. */
const programOf = (before: string): string => `${before}
from conclave_agent import Agent, run
class Scripted(Agent):
    def handle(self, task):
        names = {**globals(), "self": self}
        exec(task, names)
        return names.get("result")
run(Scripted())`;

let directory: string;
let stage: RunnerStage;
let failure: Promise<unknown>;
let tasks = 0;

async function start(before = ''): Promise<void> {
  const folder = join(directory, 'author');
  await mkdir(folder);
  await copyFile(library, join(folder, 'conclave_agent.py'));
  await writeFile(join(folder, 'agent.py'), programOf(before));
  const source = await packPython(folder);
  stage.runner.start({ agent: 'a', agentType: 't', epoch: 1, source, interpreter: 'python3', state: undefined });
}

/** The outcome of a task, or the failure of the instance. */
const run = (code: string) => Promise.race([stage.run('a', `t${++tasks}`, code), failure]);
const refuse = () => run('raise ValueError("no")');

describe.skipIf(python === undefined)('an agent with conclave_agent.py', () => {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'python-library-'));
    const interpreters = new Map([['python3', python?.program ?? '']]);
    // The locks of `multiprocessing` are files there.
    const grants = [{ type: '*', path: '/dev/shm', isWritable: true }];
    const confinement = createConfinement({ interpreters: [...interpreters.values()], grants });
    stage = new RunnerStage((onReport, log) =>
      createProcesses({ directory, interpreters, confinement, onReport, log }),
    );
    failure = stage.failure('a');
  });

  afterEach(async () => {
    vi.restoreAllMocks();
    await stage.runner.stopAll();
    await rm(directory, { recursive: true, force: true });
  });

  test('gets its state back with the same order of keys and the same numbers', async () => {
    const state = "{'30': 100.0, '7': -0.0, 'text': 'é\\n\\r\\u2028'}";
    await start();
    for (const given of [state, `[${state}, 9007199254740993]`]) {
      await run(`self.state = ${given}`);
      await refuse();
      expect(await run('result = repr(self.state)')).toMatchObject({ value: given });
    }
  });

  test.each([
    ['parts', ''],
    [
      'no parts',
      'import conclave_agent as c; a = c._Parts.answer; c._Parts.answer = lambda s, q, m, p, r: a(s, q, m, {**p, "parts": 0}, r)',
    ],
  ])('refuses at once what a restore would change (%s)', async (_, before) => {
    await start(`import collections\n${before}`);
    await run('self.state = {"7": [1]}');
    for (const [code, reason] of [
      ['self.state = {"1": [{7: 100}]}', 'the key 7'],
      ['self.state = {None: 1}', 'the key None'],
      ['result = [({-1e-07: 1},)]', 'the key -1e-07'],
      ['self.send("b", {True: 1})', 'the key True'],
      ['self.progress({7: 1})', 'the key 7'],
      ['self.state["7"].append((1, 2))', 'a tuple'],
      ['self.state = collections.Counter("a")', 'a Counter'],
    ] as const) {
      const refusal = { ok: false, value: { reason: expect.stringContaining(reason) }, state: '{"7":[1]}' };
      expect(await run(code)).toMatchObject(refusal);
    }
    const converts = 'type(self).restore = lambda self, kept: tuple(kept); self.state = (1, 2)';
    expect(await run(converts)).toMatchObject({ ok: true });
  });

  test('keeps the requests of the node from its child processes', async () => {
    await start('import multiprocessing, os');
    expect(await run('result = os.path.samestat(os.fstat(0), os.stat(os.devnull))')).toMatchObject({ value: true });
    const pooled = 'with multiprocessing.get_context("fork").Pool(2) as pool: result = pool.map(abs, [-1, -2])';
    expect(await run(pooled)).toMatchObject({ value: [1, 2] });
  });

  test('drops surplus progress before the node counts it as a flood', async () => {
    await start();
    // All values arrive within one second of the node, however slow the machine is.
    vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    expect(await run('for at in range(10000): self.progress(at)')).toMatchObject({ ok: true });
    const values = stage.happened.flatMap((one) => (one.kind === 'progress' ? [one.value] : []));
    expect(values).toEqual(Array.from({ length: 100 }, (_, at) => at));
  });

  test('reports progress again in the next second', async () => {
    await start('import time; now = [0]; time.monotonic = lambda: now[0]');
    await run(
      'sent = []; self._write, write = sent.append, self._write\n' +
        'for at in range(300): now[0] = at // 150; self.progress(at)\n' +
        'self._write = write; self.state = len(sent)',
    );
    expect(await run('result = self.state')).toMatchObject({ value: 200 });
  });

  test('can pickle the classes of its agent.py', async () => {
    await start('import pickle\nclass Book: pass\n_modules = _run = None');
    expect(await run('result = type(pickle.loads(pickle.dumps(Book()))) is Book')).toMatchObject({ value: true });
  });

  test('may wrap sys.stdout anew while it is loaded', async () => {
    await start('import io, sys; sys.stdout = io.TextIOWrapper(sys.stdout.buffer, encoding="utf-8")');
    expect(await run('print("working"); result = 1')).toMatchObject({ value: 1 });
  });

  test('is told what to do if it prints while it is loaded', async () => {
    await start('print("loading", flush=True)');
    expect(await failure).toMatchObject({ reason: expect.stringMatching(/message: loading .*to standard error/) });
  });
});
