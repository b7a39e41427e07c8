import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ProcessEvents } from '../../../../node/features/flows/host/executor-processes.ts';
import { ProcessExecutor } from '../../../../node/features/flows/host/process-executor.ts';
import { toBytes } from '../../../../node/lib/text.ts';

/** An executor whose process reads its input only when the test says so. */
async function stage() {
  const [fetched, sent, readers]: [string[], string[], (() => void)[]] = [[], [], []];
  let process: ProcessEvents | undefined;
  const broken = vi.fn<(reason: string) => void>();
  const report = vi.fn<(report: object) => void>();
  const executor = new ProcessExecutor({
    prepare: async () => ({ file: 'code', variables: {} }),
    start(events) {
      process = events;
      return {
        file: 'code',
        send: (lines) => void sent.push(...lines.split('\n').map((line) => JSON.parse(line).type)),
        drained: () => new Promise((resolve) => readers.push(resolve)),
        end() {},
      };
    },
    blobs: undefined as never,
    events: { report, broken, worn() {}, read: (_, { hash }) => toBytes(String(fetched.push(hash))) },
    print() {},
  });
  const read = async (): Promise<void> => {
    await nextTurn();
    for (const reader of readers.splice(0)) reader();
    await nextTurn();
  };
  const send = (execution: number, hash: string) =>
    executor.send({ type: 'outcome', execution, key: '1', value: { hash, bytes: 1 } });
  await nextTurn();
  return {
    executor,
    broken,
    report,
    finish: (key: string, value: string) => process?.line(JSON.stringify({ type: 'done', execution: 1, key, value })),
    exceed: (why: string) => process?.broken(why),
    fetched,
    sent,
    read,
    send,
    load: () => process?.line('{"type":"loaded"}'),
  };
}

test('a replay fetches its large values as fast as the process reads them, and none after its end', async () => {
  const { executor, fetched, sent, read, send, load } = await stage();
  for (const hash of 'abcde') send(1, hash);
  await read();
  expect(fetched).toEqual([]);
  load();
  await read();
  await read();
  expect(fetched).toEqual(['a', 'b']);
  executor.send({ type: 'drop', execution: 1, reason: 'cancelled' });
  await read();
  expect([fetched.length, sent]).toEqual([2, ['load', 'outcome', 'outcome', 'drop']]);
});

test('many replays fetch a few values at a time', async () => {
  const { fetched, read, send, load } = await stage();
  load();
  for (let execution = 1; execution <= 6; execution++) send(execution, 'a');
  await read();
  expect(fetched).toHaveLength(4);
  await read();
  expect(fetched).toHaveLength(6);
});

test('an executor whose code never finishes loading is given up', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const [hanging, loaded] = [await stage(), await stage()];
  loaded.load();
  vi.runAllTimers();
  expect([hanging.broken.mock.calls, loaded.broken.mock.calls]).toEqual([
    [['its code was not loaded within 120 s']],
    [],
  ]);
});

test('the steps of a process that is ended at a limit are dropped before its end, so their signals fire', async () => {
  const { executor, broken, exceed, sent, load } = await stage();
  broken.mockImplementation((reason) => executor.send({ type: 'drop', execution: 1, reason }));
  load();
  exceed('it needs too much memory');
  expect(sent).toEqual(['load', 'drop']);
});

test('a small result stays behind a large one, which is reported by its hash', async () => {
  const { finish, report } = await stage();
  finish('1', 'a'.repeat(100_000));
  finish('2', '7');
  await vi.waitUntil(() => report.mock.calls.length === 2, { interval: 1, timeout: 60_000 });
  const large = { hash: expect.stringMatching(/^[0-9a-f]{64}$/), bytes: 100_000 };
  expect(report.mock.calls.flat()).toMatchObject([{ value: large }, { value: '7' }]);
});
