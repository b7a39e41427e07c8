import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { toBytes } from '../../node/core/primitives/text.ts';
import type { ProcessEvents } from '../../node/runtime/flows/executor-processes.ts';
import { ProcessExecutor } from '../../node/runtime/flows/process-executor.ts';

/** An executor whose process reads its input only when the test says so. */
async function stage() {
  const [fetched, sent, readers]: [string[], string[], (() => void)[]] = [[], [], []];
  let process: ProcessEvents | undefined;
  const broken = vi.fn<(reason: string) => void>();
  const executor = new ProcessExecutor({
    prepare: async () => ({ file: 'code', variables: {} }),
    start(_file, events) {
      process = events;
      return {
        send: (lines) => void sent.push(...lines.split('\n').map((line) => JSON.parse(line).type)),
        drained: () => new Promise((resolve) => readers.push(resolve)),
        end() {},
      };
    },
    blobs: { put: undefined as never, get: async (blob) => toBytes(String(fetched.push(blob))) },
    events: { report() {}, broken },
    print() {},
  });
  const read = async (): Promise<void> => {
    await nextTurn();
    for (const reader of readers.splice(0)) reader();
    await nextTurn();
  };
  const send = (execution: number, blob: string) =>
    executor.send({ type: 'outcome', execution, key: '1', value: { blob } });
  await nextTurn();
  return {
    executor,
    broken,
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
  for (const blob of 'abcde') send(1, blob);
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
