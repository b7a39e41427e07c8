import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { readModule } from '../../node/cli/packaging/bundle.ts';
import { createProcesses } from '../host/agents-kit.ts';
import { RunnerStage } from '../host/runner-stage.ts';
import { findPython } from '../python.ts';

const protocol = fileURLToPath(new URL('../../examples/trading-python/conclave_agent.py', import.meta.url));
const python = findPython();

const counter = `
from conclave_agent import Agent, run

class Counter(Agent):
    def init(self):
        return {"total": 0}
    def handle(self, add):
        self.state["total"] += add
        return self.state["total"]

run(Counter())`;

const cents = `
from conclave_agent import Agent, run

class Cents(Agent):
    def init(self):
        return {"cents": 0}
    def handle(self, add):
        self.state["cents"] += round(add * 100)
        return self.state["cents"] / 100
    def migrate(self, kept, versions):
        return {"cents": kept["total"] * 100, "came": versions}
    def rollback(self, state, versions):
        return {"total": state["cents"] // 100, "went": versions}

run(Cents())`;

/** The same with states as bytes: one byte, and two for the newer version. */
const bytesCounter = `
from conclave_agent import Agent, run

class Counter(Agent):
    state_form = "base64"
    def checkpoint(self):
        return bytes([self.state])
    def restore(self, kept):
        return kept[0]
    def handle(self, add):
        self.state += add

run(Counter())`;

const centsInBytes = `
from conclave_agent import Agent, run

class Cents(Agent):
    state_form = "base64"
    def checkpoint(self):
        return self.state.to_bytes(2, "big")
    def restore(self, kept):
        return int.from_bytes(kept, "big")
    def handle(self, add):
        self.state += add
    def migrate(self, kept, versions):
        return kept[0] * 100
    def rollback(self, state, versions):
        return bytes([state // 100])

run(Cents())`;

describe.skipIf(python === undefined)('versions of an agent in Python, where there is python3', () => {
  let directory: string;
  let stage: RunnerStage;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'python-versions-'));
    const interpreters = new Map([['python3', python?.program ?? '']]);
    stage = new RunnerStage((onReport, log) => createProcesses({ directory, interpreters, onReport, log }));
  });

  afterEach(async () => {
    await stage.runner.stopAll();
    await rm(directory, { recursive: true, force: true });
  });

  /** The code as `conclave deploy` packs an author's folder. */
  const packed = async (name: string, source: string) => {
    const folder = join(directory, 'authors', name);
    await mkdir(folder, { recursive: true });
    await copyFile(protocol, join(folder, 'conclave_agent.py'));
    await writeFile(join(folder, 'agent.py'), source);
    const { source: text = '', interpreter } = await readModule(folder);
    return { source: text, interpreter };
  };

  /** Starts `source` from a state that another version wrote, and gives it a task. */
  const turn = async (source: string, state: Uint8Array, from: number, to: number, before?: string) => {
    const newer = before === undefined ? undefined : { ...(await packed('newer', before)), isolation: undefined };
    const order = { agent: 'a', agentType: 'counter', epoch: 1, ...(await packed('own', source)), state };
    stage.runner.start({ ...order, change: { from, to, newer } });
    await stage.first('started');
    return stage.run('a', 't', 1);
  };

  test('the newer version converts the state of the older one', async () => {
    const { state, value } = await turn(cents, Buffer.from('{"total":4}'), 1, 2);
    expect([JSON.parse(state), value]).toEqual([{ cents: 500, came: { from: 1, to: 2 } }, 5]);
  });

  test('the newer version converts its state back', async () => {
    const { state, value } = await turn(counter, Buffer.from('{"cents":400}'), 2, 1, cents);
    expect([JSON.parse(state), value]).toEqual([{ total: 5, went: { from: 2, to: 1 } }, 5]);
  });

  test.each([
    ['there', centsInBytes, [1], undefined, [0, 101]],
    ['back', bytesCounter, [0, 100], centsInBytes, [2]],
  ])('the state may be bytes on the way %s', async (_way, source, state, newer, after) => {
    const [from, to] = newer === undefined ? [1, 2] : [2, 1];
    expect(Buffer.from((await turn(source, Buffer.from(state), from, to, newer)).state)).toEqual(Buffer.from(after));
  });
});
