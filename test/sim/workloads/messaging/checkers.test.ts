import { expect, test } from 'vitest';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import { encodeOperation } from '../../../../node/kernel/rpc/codec.ts';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import { MessageInTime } from '../../../../sim/workloads/messaging/workload.ts';
import { bytes, message, received } from '../../invariants/planted.ts';

const sent = { agent: 'a', task: '~m:b:10-5-0-0', payload: bytes('"hello"') };
const ask = (ttlMs: number, retry = ''): Message => message('taskAsk', { ...sent, ttlMs, retry });
const forward = (ttlMs: number): Message => ({
  type: 'forward',
  body: {
    request: 'r',
    operation: encodeOperation({ type: 'task', ...sent, ttlMs }),
    session: '',
    serial: 0,
    lowest: 0,
  },
});

/** A task on n1 has sent a message with 2 s to live, and 1.5 s have passed. `wallOffMs`: how far n2's clock is ahead. */
function scene(wallOffMs = 0) {
  const time = { nowMs: 0, wallOffMs };
  const checker = new MessageInTime({
    clockMs: (node) => time.nowMs + (node === 'n2' ? 70_000 : 0),
    wallMs: (node) => 1_000_000 + time.nowMs + (node === 'n2' ? time.wallOffMs : 0),
  });
  const run = (): void => {
    const outputs = bytes(JSON.stringify({ send: [{ to: 'a', task: 'hello', ttlMs: 2_000 }], timers: [] }));
    checker.happened('n1', { type: 'taskRan', outputs } as Event);
  };
  const sendFromN2 = (what: Message): void => {
    checker.happened('n2', received('n3', message('voteReply')));
    checker.sent('n2', 'c', what);
  };
  run();
  time.nowMs = 1_500;
  return { checker, time, run, sendFromN2 };
}

test.each([
  ['its receiver', ask],
  ['a relay', forward],
])('a new host may send a message to %s only with the rest of its time', (_to, way) => {
  const { sendFromN2 } = scene();
  sendFromN2(way(500));
  expect(() => sendFromN2(way(2_000))).toThrow(
    'n2 sent ~m:b:10-5-0-0 with 2000 ms to live, which end 1500 ms after its deadline',
  );
});

test('a new host goes by its own wall clock', () => {
  expect(() => scene(-1_000).sendFromN2(ask(1_500))).not.toThrow();
  expect(() => scene(400).sendFromN2(ask(500))).toThrow('400 ms after its deadline');
});

test('a host need not notice that its wall clock is set forward', () => {
  const { time, sendFromN2 } = scene();
  sendFromN2(ask(500));
  time.wallOffMs = 60_000;
  expect(() => sendFromN2(ask(500))).not.toThrow();
});

test('a relay counts the time from the arrival of the message', () => {
  const { checker, sendFromN2 } = scene();
  checker.happened('n2', received('n1', forward(2_000)));
  expect(() => sendFromN2(ask(2_000))).not.toThrow();
});

test('a task that runs again gives its message a new deadline', () => {
  const { run, sendFromN2 } = scene();
  run();
  expect(() => sendFromN2(ask(2_000))).not.toThrow();
});

test('the retry of an operator has a time of its own', () => {
  expect(() => scene().sendFromN2(ask(2_000, 'wish-0'))).not.toThrow();
});

test('the cut of a backup may delay a message', () => {
  const { checker, sendFromN2 } = scene();
  const operation = { type: 'backupBegin', partial: false, ttlMs: 20_000 } as const;
  checker.happened('n3', { type: 'request', request: 'q', operation });
  expect(() => sendFromN2(ask(2_000))).not.toThrow();
});
