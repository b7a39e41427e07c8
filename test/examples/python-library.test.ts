import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { packPython } from '../../node/cli/packaging/python-pack.ts';
import { createProcessRunner } from '../../node/runtime/processes/process-runner.ts';
import { findPython } from '../python.ts';
import { RunnerStage } from '../runtime/runner-stage.ts';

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
    stage = new RunnerStage((events, log) => createProcessRunner({ directory, interpreters, events, log }));
    failure = stage.failure('a');
  });

  afterEach(async () => {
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
});
