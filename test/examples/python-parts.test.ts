import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { AgentState, lengthOfChunks, StateChunks } from '../../node/agents/hosting/agent-state.ts';
import { whatIsTooLarge } from '../../node/agents/model/state-change.ts';
import type { ProcessLimits } from '../../node/host/processes/process-runner.ts';
import type { StartedInstance } from '../../node/host/runner/ports.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import { fromBytes, toBytes } from '../../node/lib/text.ts';
import { createProcesses } from '../host/agents-kit.ts';
import { byType, type OrderedRunner, ordering } from '../host/runner-stage.ts';
import { findPython } from '../python.ts';

const python = findPython();
const copyIn = (example: string) =>
  readFile(new URL(`../../examples/${example}/conclave_agent.py`, import.meta.url), 'utf8');
const protocol = await copyIn('trading-python');
const mib = 1024 * 1024;

/** A task is Python. The state is a list of texts, or bytes. */
const programOf = (body: string): string => `${protocol}
import time
class Scripted(Agent):
    def handle(self, task):
        names = {"self": self, "time": time}
        exec(task, names)
        return names.get("result")
${body}
run(Scripted())`;
const inJson = programOf(`
    def init(self):
        return ["é" * 200000]
    def migrate(self, kept, versions):
        return [*kept, "migrated"]
    def rollback(self, state, versions):
        return [*state, "back"]`);
const inBytes = programOf(`
    state_form = "base64"
    def init(self):
        return bytearray(3)
    def restore(self, kept):
        return bytearray(kept)`);

let directory: string;
let runner: OrderedRunner;
/** The state as the core keeps it. */
let state: AgentState;
let outcomes: { value?: string; refusal?: string; sentBytes?: number }[];

const own = (): Buffer => Buffer.concat(state.own()());
const nextOutcome = () => vi.waitUntil(() => outcomes.shift(), { interval: 2, timeout: 60_000 });

function create(limits: Partial<ProcessLimits> = {}): void {
  const chunks = new StateChunks(defaultSettings.statePartBytes);
  const onReport = byType({
    stateChunk: ({ bytes }) => chunks.add(bytes),
    agentStarted({ state: bytes }) {
      const ahead = chunks.take();
      if (bytes.byteLength > 0) state.begin(bytes, undefined, ahead);
      outcomes.push({});
    },
    taskRan({ ok, value, state: update }) {
      const change = state.changeIn(update, ok, chunks.take());
      if (change === 'wrong') return void outcomes.push({ refusal: 'a change of another state' });
      const refusal = ok ? whatIsTooLarge(value.subarray(0, 200), state.lengthAfter(change)) : fromBytes(value);
      if (refusal !== undefined) return void outcomes.push({ refusal });
      const sentBytes = lengthOfChunks(change?.chunks) + (change?.inserted.byteLength ?? 0);
      state.apply({ own: change });
      outcomes.push({ value: fromBytes(value), sentBytes });
    },
    agentFailed: ({ reason }) => outcomes.push({ refusal: reason }),
  });
  const interpreters = new Map([['python3', python?.program ?? '']]);
  runner = ordering(createProcesses({ directory, interpreters, limits, onReport }));
}

/** Starts the program from the core's state, if that has one. */
async function start(source: string, change?: StartedInstance['change']): Promise<void> {
  const [first, ...more] = state.own()();
  const order = { agent: 'a', agentType: 't', epoch: 1, source, interpreter: 'python3', change };
  runner.start({ ...order, state: state.ownLength === 0 ? undefined : first, more });
  expect(await nextOutcome()).toEqual({});
}

function run(code: string) {
  runner.run('a', 1, 't', toBytes(JSON.stringify(code)));
  return nextOutcome();
}

test('all examples have the same copy of the protocol', async () => {
  expect(await Promise.all(['conversation', 'remote-python'].map(copyIn))).toEqual([protocol, protocol]);
});

describe.skipIf(python === undefined)('a Python agent', () => {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'python-parts-'));
    state = new AgentState(defaultSettings);
    outcomes = [];
    create();
  });

  afterEach(async () => {
    await runner.stopAll();
    await rm(directory, { recursive: true, force: true });
  });

  test('sends the changes of a large state only, also after a refusal and a restart', async () => {
    await start(inJson);
    await run('self.state += ["x" * 5000000, "end"]');
    expect(await run('self.state.insert(1, "new")')).toMatchObject({ sentBytes: 6 });
    expect((await run('self.state.clear(); raise ValueError("no")')).refusal).toContain('no');
    expect((await run('self.state.clear(); result = object()')).refusal).toContain('not JSON serializable');
    expect(await run('result = len(self.state)')).toEqual({ value: '4', sentBytes: 0 });
    await start(inJson);
    expect(await run('self.state[-1] = "END"')).toMatchObject({ sentBytes: 3 });
    expect(
      own().toString() ===
        JSON.stringify(['é'.repeat(200_000), 'new', 'x'.repeat(5e6), 'END']).replaceAll('é', '\\u00e9'),
    ).toBe(true);
  });

  test('has a state of bytes that grows beyond a line and shrinks again', async () => {
    await start(inBytes);
    await run(`self.state += b"a" * ${5 * mib}`);
    expect(await run('self.state[70000] = 1')).toMatchObject({ sentBytes: 1 });
    await run('del self.state[80000:-80000]');
    const expected = Buffer.concat([Buffer.alloc(3), Buffer.alloc(159_997, 'a')]).fill(1, 70_000, 70_001);
    expect(own().equals(expected)).toBe(true);
    await run('del self.state[4:]');
    expect([...own()]).toEqual([0, 0, 0, 97]);
    await run(`self.state *= ${mib}`);
    expect(own().equals(Buffer.alloc(4 * mib, Buffer.of(0, 0, 0, 97)))).toBe(true);
  });

  test('migrates a large state, and rolls it back', async () => {
    await start(inJson);
    await start(inJson, { from: 1, to: 2 });
    await start(inJson, { from: 2, to: 1, newer: { source: inJson, interpreter: 'python3' } });
    expect(await run('self.state.append(1)')).toMatchObject({ sentBytes: 2 });
    expect(JSON.parse(own().toString()).slice(1)).toEqual(['migrated', 'back', 1]);
  });

  test('returns a result beyond a line, and none beyond 16 MiB', async () => {
    await start(inBytes);
    expect((await run(`result = "x" * ${5 * mib}`)).value === `"${'x'.repeat(5 * mib)}"`).toBe(true);
    expect((await run(`result = "x" * ${16 * mib}`)).refusal).toBe(
      'its result is 16777218 bytes, at most 16777216 are kept',
    );
  });

  test('keeps the limit of 1 MiB if its program does not announce parts', async () => {
    await start(inBytes.replace('params.get("parts")', 'False'));
    expect((await run(`self.state += bytes(${mib})`)).refusal).toBe(
      'its state would be 1048579 bytes, at most 1048576 are kept',
    );
  });

  const untilCancelled = 'while not self.cancelled: %s\nraise ValueError(self.cancel_reason)';
  test.each([
    [{ cpuMsMax: 300 }, untilCancelled.replace('%s', 'pass'), 'its limit of 300 ms of processor time'],
    [
      { memoryMbMax: 100, partsMemoryMb: 20 },
      `held = b"x" * ${120 * mib}\n${untilCancelled.replace('%s', 'time.sleep(0.01)')}`,
      'its limit of 120 MB of memory',
    ],
  ])('learns that it has exceeded %j before it is ended', async (limits, code, reason) => {
    await runner.stopAll();
    create(limits);
    await start(inBytes);
    expect((await run(code)).refusal).toContain(reason);
  });
});
