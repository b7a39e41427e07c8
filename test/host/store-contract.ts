import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { StartedInstance } from '../../node/host/runner/ports.ts';
import { bytes, type RunnerStage } from './runner-stage.ts';

type Code = Pick<StartedInstance, 'source'> & Partial<StartedInstance>;

export interface StoreKit {
  create(directory: string): RunnerStage;
  /** The code of a keeper: see `store-agents.ts`. */
  code(directory: string): Code | Promise<Code>;
  /** False where the cluster does not upgrade agents. */
  hasVersions?: boolean;
}

const mib = 1024 * 1024;

/** What `store` does in every runtime. */
export function storeContract({ create, code: codeIn, hasVersions = true }: StoreKit): void {
  let directory: string;
  let stage: RunnerStage;
  let code: Code;
  let tasks = 0;
  const start = (agent: string, more: Partial<StartedInstance> = {}) => {
    stage.runner.start({ agent, agentType: 'keeper', epoch: 1, state: undefined, ...code, ...more });
    return stage.first('started', (one) => one.agent === agent);
  };
  const run = (...calls: unknown[][]) => stage.run('keeper', `t${++tasks}`, calls, code.epoch);
  /** The reason why a task is refused, or why its outcome cannot be kept. */
  const refusalOf = async (...calls: unknown[][]) => Object(await resultsOf(...calls)).reason;
  const resultsOf = async (...calls: unknown[][]) => (await run(...calls)).value;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'store-'));
    stage = create(directory);
    code = await codeIn(directory);
    await start('keeper');
  });

  afterEach(async () => {
    await stage.runner.stopAll();
    await rm(directory, { recursive: true, force: true });
  });

  test('a task reads the writes of init, of earlier tasks and its own, and those of a refused task are gone', async () => {
    await run(['put', ['p', 2], { b: 'ü' }], ['put', ['p', 10], 10], ['put', ['p', -1.5], null], ['put', 'q', 1]);
    expect(await run(['put', 'lost', 1], ['get', 'lost'], ['delete', 'q'], ['throw', 'no'])).toMatchObject({
      ok: false,
    });
    expect(
      await resultsOf(
        ['get', 'born'],
        ['get', 'lost'],
        ['get', ['q']],
        ['put', ['p', 'x'], true],
        ['list', { prefix: ['p'] }],
        ['deleteRange', { prefix: ['p'], start: ['p', 0], end: ['p', 'x'] }],
        ['delete', 'q'],
        ['list', { reverse: true, after: ['p', 'x'], limit: 2 }],
      ),
    ).toEqual([
      'keeper',
      'none',
      1,
      [
        [['p', -1.5], null],
        [['p', 2], { b: 'ü' }],
        [['p', 10], 10],
        [['p', 'x'], true],
      ],
      [
        [['p', -1.5], null],
        ['born', 'keeper'],
      ],
    ]);
  });

  test('a task that only writes makes no round trip, and the task behind it in the queue reads its writes', async () => {
    const before = stage.storeCalls;
    stage.runner.run('keeper', code.epoch ?? 1, 'first', bytes([['put', 'k', 7]]));
    expect(await resultsOf(['get', 'k'])).toEqual([7]);
    expect(stage.storeCalls - before).toBe(1);
  });

  test('a list goes on beyond a page', async () => {
    await run(['fill', 2_500]);
    expect(await resultsOf(['count', { prefix: ['n'] }], ['count', { reverse: true, limit: 2_100 }])).toEqual([
      2_500, 2_100,
    ]);
  });

  test('a value of 16 MiB is written and read, and a larger one refuses the task', async () => {
    expect(await run(['putBytes', 'large', 16 * mib])).toMatchObject({ ok: true });
    expect(await resultsOf(['get', 'large'])).toEqual([`${16 * mib} bytes`]);
    expect(await refusalOf(['putBytes', 'larger', 16 * mib + 1])).toMatch(/value has .*16777216/);
  });

  test('a key that cannot be kept refuses the task with the reason', async () => {
    expect(await refusalOf(['get', ['p', null]])).toMatch(/key\[1] is null/);
    expect(await refusalOf(['put', 'x'.repeat(2_000), 1])).toMatch(/longer than 1024 bytes/);
  });

  test.runIf(hasVersions)('migrate and rollback read and write the store', async () => {
    const state = bytes({});
    await start('up', { state, change: { from: 1, to: 2 } });
    await start('down', { state, change: { from: 2, to: 1, newer: code } });
    const rowsOf = async (agent: string) => (await stage.run(agent, 't', [['list', {}]])).value;
    expect(await rowsOf('up')).toEqual([[['migrated', [0, 2]]]]);
    expect(await rowsOf('down')).toEqual([[['rolledBack', [0, 1]]]]);
  });
}
