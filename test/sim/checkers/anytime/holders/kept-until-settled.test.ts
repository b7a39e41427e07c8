import { expect, test } from 'vitest';
import type { Write } from '../../../../../node/kernel/interface/effect.ts';
import { keys, writeHolder, writeResult } from '../../../../../node/kernel/log/records.ts';
import { limits } from '../../../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../../../node/kernel/wire/message.ts';
import { KeptUntilSettled } from '../../../../../sim/checkers/anytime/holders/kept-until-settled.ts';
import { bytes, created, ledgerOf, putHolder, putResult } from '../../planted.ts';

const sent = '~m:b:10-5-0-0';
const put = (task: string, sequence: number, more: Partial<TaskResult>): Write =>
  writeResult('a', { task, sequence, ok: true, value: bytes(''), valueDropped: false, ...more });
const deletion: Write = { key: keys.result('a', 1), value: undefined };
const step = putHolder('a', 1, 1, 9);

/** n1 has the result of a message from step 5 of `b`, as step 1 of `a`. */
function scene(ledger = ledgerOf()): KeptUntilSettled {
  const checker = new KeptUntilSettled(ledger);
  checker.durable('n1', [put(sent, 1, { settledBelow: 5 }), putHolder('a', 1, 1, 1)]);
  return checker;
}

test.each([
  ['a task of a client', putResult('a', 't', 9)],
  ['a message whose mark does not cover it', put('~m:b:10-7-0-0', 9, { settledBelow: 5 })],
  ['a message from a namesake of its sender', put('~m:b:20-7-0-0', 9, { settledBelow: 7 })],
])('the result of a message that is deleted for %s is a violation', (_what, next) => {
  expect(() => scene().durable('n1', [next, deletion, step])).toThrow(
    `with step 9 of a, n1 deleted the result of ${sent} (step 1), which its sender has not called settled`,
  );
});

test.each([
  ['its sender has settled it', put('~m:b:10-7-0-0', 9, { settledBelow: 6 })],
  ['its sender is gone', put('', 9, { endedSender: 'b:10' })],
  ['the message has a later result', put(sent, 9, { settledBelow: 5 })],
])('the result of a message may be deleted when %s', (_why, next) => {
  expect(() => scene().durable('n1', [deletion, next, step])).not.toThrow();
});

test.each(['b:10', 'b:10.14', 'b:branch:10'])('forgetting %s is a violation while the log has that agent', (sender) => {
  const forget = (createdAt: number) => () =>
    scene(ledgerOf(created(createdAt, 'b'))).durable('n1', [put('', 9, { endedSender: sender }), step]);
  expect(forget(10)).toThrow(`n1 has a step in which a forgets ${sender}, which was not deleted`);
  expect(forget(20)).not.toThrow();
});

test('a copy from another epoch may lack the result', () => {
  expect(() => scene().durable('n1', [deletion, putHolder('a', 2, 2, 9)])).not.toThrow();
});

test('a table of results that another one has replaced may be deleted', () => {
  const record = { sealedEpoch: 1, epoch: 1, sequence: 9, state: bytes(''), checksum: 0, table: 1 };
  expect(() => scene().durable('n1', [deletion, writeHolder('a', record)])).not.toThrow();
});

test('a holder may drop the agent and get a new copy', () => {
  const checker = scene();
  checker.durable('n1', [deletion, { key: keys.holder('a'), value: undefined }]);
  expect(() => checker.durable('n1', [step])).not.toThrow();
});

test('the oldest result may be deleted when more messages have come than an agent remembers', () => {
  const others = Array.from({ length: limits.messageResultsMax }, (_, i) =>
    put(`~m:c${i}:10-5-0-0`, i + 2, { settledBelow: 5 }),
  );
  const record = putHolder('a', 1, 1, others.length + 1);
  expect(() => scene().durable('n1', [...others, deletion, record])).not.toThrow();
});
