import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { packPython } from '../../node/cli/packaging/python-pack.ts';
import { asLinePart } from '../../node/host/json-rpc/process-protocol.ts';
import { cutText } from '../../node/lib/text.ts';
import { LineSplitter } from '../../sdk/flow/line-splitter.ts';
import { findPython } from '../python.ts';
import { anyText, cut, cutSizes, lineOf } from '../unicode.ts';
import { createAgents, createProcesses } from './agents-kit.ts';
import { RunnerStage } from './runner-stage.ts';

const seeded = { seed: 99, numRuns: 20 };
const python = findPython();

/** Both agents return the text. They keep and report the line, and print it a byte at a time. */
const inJavaScript = `export default {
  init: () => '',
  handle(_state, { text, line }, context) {
    for (const byte of Buffer.from(line + '\\n')) process.stdout.write(Buffer.of(byte));
    context.progress(line);
    return { state: line, result: text };
  },
};`;
const inPython = `import os
from conclave_agent import Agent, run
class Echo(Agent):
    def handle(self, task):
        for byte in (task["line"] + "\\n").encode():
            os.write(2, bytes([byte]))
        self.progress(task["line"])
        self.state = task["line"]
        return task["text"]
run(Echo())`;

let directory: string;
let stage: RunnerStage | undefined;

beforeEach(async () => void (directory = await mkdtemp(join(tmpdir(), 'unicode-'))));
afterEach(async () => {
  await stage?.runner.stopAll();
  stage = undefined;
  await rm(directory, { recursive: true, force: true });
});

async function expectEchoes(agents: RunnerStage): Promise<void> {
  for (const [at, given] of (await fc.sample(anyText, seeded)).entries()) {
    // The first text is longer than a pipe's buffer, which cuts it between any bytes.
    const [text, line] = [given.repeat(at === 0 ? 1_000 : 1), lineOf(given)];
    const ran = await agents.run('a', `t${at}`, { text, line });
    expect([ran.value, JSON.parse(ran.state)]).toEqual([text, line]);
    await agents.first('printed', (one) => one.line === line);
    await agents.first('progress', (one) => one.value === line);
  }
}

test.for(['agent', 'type'] as const)('any text passes a worker with the isolation %s', async (isolation) => {
  stage = new RunnerStage((onReport, log) => createAgents({ directory, limits: { sparesMax: 0 }, log, onReport }));
  stage.runner.start({ agent: 'a', agentType: 't', epoch: 1, source: inJavaScript, isolation, state: undefined });
  await expectEchoes(stage);
});

test.skipIf(python === undefined)('any text passes an agent in Python (needs python3)', async () => {
  const library = new URL('../../examples/trading-python/conclave_agent.py', import.meta.url);
  await copyFile(library, join(directory, 'conclave_agent.py'));
  await writeFile(join(directory, 'agent.py'), inPython);
  const source = await packPython(directory);
  const interpreters = new Map([['python3', python?.program ?? '']]);
  stage = new RunnerStage((onReport, log) => createProcesses({ directory, interpreters, onReport, log }));
  stage.runner.start({ agent: 'a', agentType: 't', epoch: 1, source, interpreter: 'python3', state: undefined });
  await expectEchoes(stage);
});

test('lines of JSON are read as they were written, wherever the bytes are cut', async () => {
  const property = fc.property(fc.array(anyText), cutSizes, (texts, sizes) => {
    const read: unknown[] = [];
    const lines = new LineSplitter(1_000_000, { line: (line) => read.push(JSON.parse(line)), tooLong() {} });
    const bytes = Buffer.from(texts.map((text) => `${JSON.stringify(text)}\n`).join(''));
    for (const chunk of cut(bytes, sizes)) lines.take(chunk);
    expect(read).toEqual(texts);
  });
  await fc.assert(property, seeded);
});

test("a line for an agent has no character at which readline or Python's splitlines ends a line", async () => {
  const property = fc.property(anyText, (text) => {
    const line = asLinePart(Buffer.from(JSON.stringify([text], null, 1)));
    expect([...line].filter((one) => '\n\r\v\f\x1c\u0085\u2028\u2029'.includes(one))).toEqual([]);
    expect(JSON.parse(line)).toEqual([text]);
  });
  await fc.assert(property, seeded);
});

test('a text that is cut to a limit keeps its characters whole', () => {
  expect([1, 2, 3, 4].map((lengthMax) => cutText('a😀b', lengthMax))).toEqual(['a', 'a', 'a😀', 'a😀b']);
});
