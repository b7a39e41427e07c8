import { expect, test } from 'vitest';
import { dropsReportedMax } from '../../../../../node/agents/tasks/message-drops.ts';
import { MessagesInOrder } from '../../../../../sim/checkers/anytime/tasks/messages-in-order.ts';
import type { Ledger } from '../../../../../sim/oracle/ledger.ts';
import { bytes, created, ledgerOf, report } from '../../planted.ts';

function watching({ ledger = ledgerOf() as Pick<Ledger, 'agents'>, ttlMs = undefined as number | undefined } = {}) {
  const checker = new MessagesInOrder(ledger);
  return {
    drop: (task: string, host = 'n1') =>
      checker.reported(host, report(0, 'letterDropped', { agent: 'a', task, code: 'outcomeUnknown' })),
    /** The sender's task ends and sends one message for each key. */
    send: (content: string, ...keys: (string | undefined)[]) => {
      const send = keys.map((key) => ({ to: 'b', task: content, key, ttlMs }));
      const of = { agent: 'a', epoch: 1, task: 't', ok: true, value: bytes('1'), state: undefined };
      checker.happened('n1', { type: 'taskRan', ...of, outputs: bytes(JSON.stringify({ send, timers: [] })) });
    },
    give: (content: string, task: string, agent = 'b', epoch = 1) =>
      checker.decided('n2', {
        type: 'runTask',
        agent,
        epoch,
        task,
        payload: bytes(JSON.stringify(content)),
        deadlineMs: 1,
      }),
  };
}

test('messages that overtake earlier ones with the same key are a violation', () => {
  const { send, give } = watching();
  for (const content of ['first', 'second', 'third']) send(content, undefined);
  give('first', '~m:a:5-9-0-0');
  give('third', '~m:a:5-10-1-0');
  expect(() => give('second', '~m:a:5-10-0-0')).toThrow('n2 gave b ~m:a:5-10-0-0 only after ~m:a:5-10-1-0');
});

test('a message may be given again after later ones', () => {
  const { send, give } = watching();
  for (const content of ['first', 'second']) send(content, 'k');
  give('first', '~m:a:5-1-0-0');
  give('second', '~m:a:5-2-0-0');
  give('first', '~m:a:5-1-0-0');
});

test('only a message that a deleted agent was given may reach its namesake after later ones', () => {
  const agents = new Map();
  const { send, give } = watching({ ledger: { agents } });
  send('any', 'k');
  give('any', '~m:a:5-1-0-0');
  give('any', '~m:a:5-3-0-0');
  agents.set('b', { createdAt: 7 });
  give('any', '~m:a:5-3-0-0', 'b', 8);
  give('any', '~m:a:5-1-0-0', 'b', 8);
  expect(() => give('any', '~m:a:5-2-0-0', 'b', 8)).toThrow('only after');
});

test('messages with different keys, senders or receivers have no order', () => {
  const { send, give } = watching();
  send('later', 'k');
  send('earlier', 'k');
  send('other key', 'l');
  give('later', '~m:a:5-3-0-0');
  give('other key', '~m:a:5-2-0-0');
  give('earlier', '~m:a:5-2-1-0', 'c');
  give('earlier', '~m:a:6-1-0-0');
  expect(() => give('earlier', '~m:a:5-2-1-0')).toThrow('only after');
});

test('content that was sent with several keys is not judged', () => {
  const { send, give } = watching();
  send('same', 'k', 'l');
  give('same', '~m:a:5-3-0-0');
  give('same', '~m:a:5-2-0-0');
});

test.each([
  ['with a deadline', { ttlMs: 100 }, ''],
  ['that was given up', {}, '~m:a:5-2-0-0'],
  ['at the host of a deleted agent', { ledger: ledgerOf(created(2, 'b')) }, ''],
])('a message %s may come after later ones', (_, scene, dropped) => {
  const { send, give, drop } = watching(scene);
  for (const content of ['first', 'second']) send(content, 'k');
  drop(dropped);
  give('second', '~m:a:5-3-0-0');
  expect(() => give('first', '~m:a:5-2-0-0')).not.toThrow();
});

test('a sender is judged until its drops may go unreported', () => {
  const { send, give, drop } = watching();
  send('any', 'k');
  give('any', '~m:a:5-9-0-0');
  for (let count = 1; count < dropsReportedMax; count++) drop('another');
  drop('another', 'n3');
  expect(() => give('any', '~m:a:5-8-0-0')).toThrow('only after');
  drop('another');
  expect(() => give('any', '~m:a:5-7-0-0')).not.toThrow();
});
