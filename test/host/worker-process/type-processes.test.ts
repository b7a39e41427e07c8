import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ProcessTable } from '../../../node/host/runner/process-table.ts';
import { createAgents, createConfinement } from '../agents-kit.ts';
import { RunnerStage } from '../runner-stage.ts';
import { scripted } from '../scripted-agents.ts';

let directory: string;
let stage: RunnerStage;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'types-'));
  const table = new ProcessTable(join(directory, 'running'));
  const confinement = createConfinement({
    grants: [{ type: 'granted', path: import.meta.dirname, isWritable: false }],
  });
  stage = new RunnerStage((onReport, log) =>
    createAgents({ directory, table, confinement, lingerMs: 0, onReport, log }),
  );
});

afterEach(async () => {
  await stage.runner.stopAll();
  rmSync(directory, { recursive: true, force: true });
});

const processes = (): number[] => readdirSync(join(directory, 'running')).map(Number);
const weights = (...types: string[]) => new Map(types.map((type) => [type, 1]));

/** Starts an agent, and returns the pid of its process. */
async function start(agent: string, agentType: string, code: object = { source: scripted }): Promise<number> {
  stage.runner.start({ agent, agentType, epoch: 1, source: '', ...code, state: undefined });
  return Number((await stage.run(agent, 'pid', 'return process.pid')).value);
}

/** Only there does the table list processes. */
const isLinux = process.platform === 'linux';

test.runIf(isLinux)('each type has one process, and none when its last agent has gone', async () => {
  const [a1, a2, b] = await Promise.all([start('a1', 'a'), start('a2', 'a'), start('b', 'b')]);
  expect([a2 === a1, b === a1]).toEqual([true, false]);
  stage.runner.stop('a1', 1);
  stage.runner.stop('b', 1);
  await expect.poll(processes).toEqual([a1]);
  stage.runner.run('a2', 1, 'end', Buffer.from('"process.exit(1)"'));
  await expect.poll(processes).toEqual([]);
  await expect.poll(() => readdirSync(join(directory, 'files'))).toEqual([]);
});

test.runIf(isLinux)(
  'the first agent of a type starts no process, and no spare one is kept when every type has its own',
  async () => {
    stage.runner.keep(2, weights('a', 'b'));
    const [first] = processes();
    expect([await start('a', 'a')]).toEqual([first]);
    await expect.poll(() => processes().length).toBe(2);
    stage.runner.keep(2, weights('a'));
    await expect.poll(processes).toEqual([first]);
  },
);

test.runIf(isLinux)('a type with grants does not take the spare process, which lacks them', async () => {
  stage.runner.keep(1, weights('a', 'granted'));
  const [spare] = processes();
  expect(await start('granted', 'granted')).not.toBe(spare);
  expect(await start('a', 'a')).toBe(spare);
});

test.runIf(isLinux)('a prepared agent keeps the process of its type until the migration is released', async () => {
  stage.runner.prepare({ agent: 'a', agentType: 'a', source: scripted, migration: 7 });
  await stage.first('prepared');
  expect(processes()).toHaveLength(1);
  stage.runner.release('a', 7);
  await expect.poll(processes).toEqual([]);
});

test("large code is loaded although its file lies among the node's data", async () => {
  const file = join(directory, 'large.mjs');
  writeFileSync(file, scripted);
  expect(await start('a1', 'a', { file })).toBe(await start('a2', 'a', { file }));
});

test('a process cannot print under the name of an agent that it does not run', async () => {
  await Promise.all([start('a', 'a'), start('b', 'b')]);
  const script = `
    const said = Buffer.from(JSON.stringify(['b', 'a'].map((agent) => [{ type: 'printed', agent, line: 'as ' + agent }])));
    const lengths = Buffer.alloc(8);
    lengths.writeUInt32BE(said.length + 4, 0);
    lengths.writeUInt32BE(said.length, 4);
    process.getBuiltinModule('node:fs').writeSync(3, Buffer.concat([lengths, said]));`;
  await stage.run('a', 'print', script);
  expect(stage.happened.filter(({ kind }) => kind === 'printed')).toEqual([
    { kind: 'printed', agent: undefined, line: 'as b' },
    { kind: 'printed', agent: 'a', line: 'as a' },
  ]);
});
