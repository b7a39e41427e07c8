import { expect, test } from 'vitest';
import { emptyMailbox } from '../../../node/agents/model/mailbox.ts';
import { kindOf, lateAnswerIdOf, replyIdOf } from '../../../node/agents/model/task.ts';
import { howToTake } from '../../../node/agents/tasks/task-answers.ts';
import type { DeadLetter, TaskResult } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Host } from '../../kernel/mail-host.ts';

const message = '~m:asker:1-2-0-0';
const task = lateAnswerIdOf(message);
const mailbox = { letters: [], timers: [], awaited: [{ id: message, reply: 'the answer to 7' }] };

/** The payload with which a late answer is run, when the result table has this of it. */
function payloadAfter(known?: Partial<TaskResult>): unknown {
  const incoming = { task, kind: kindOf(task), payload: toBytes('{"ok":true,"result":7}'), retry: '' };
  const how = howToTake(incoming as never, mailbox, { get: () => known as TaskResult | undefined }, []);
  return typeof how === 'string' ? how : JSON.parse(fromBytes(how.run.payload));
}

test('a late answer has the value that its receiver remembers, also after an attempt that was cut short', () => {
  const whole = { ok: true, result: 7, reply: 'the answer to 7' };
  expect(payloadAfter()).toEqual(whole);
  expect(payloadAfter({ ok: false, tries: 1 })).toEqual(whole);
});

test('a late answer with a result is taken as it is, since it is not run again', () => {
  expect(payloadAfter({ ok: true })).toEqual({ ok: true, result: 7 });
  expect(payloadAfter({ ok: false, aside: {} as DeadLetter })).toEqual({ ok: true, result: 7 });
});

test('a late answer after a reply counts as heard, unless its message was evicted from the awaited ones', () => {
  const results = { get: (id: string) => (id === replyIdOf(message) ? ({ ok: true } as TaskResult) : undefined) };
  const howAfter = (evicted: string[]) =>
    howToTake({ task, kind: kindOf(task), retry: '' } as never, emptyMailbox, results, evicted);
  expect(howAfter([])).toBe('heard');
  expect(howAfter([message])).toBe('unknown');
});

test.each([
  ['an agent that does', 'clerk', true, [{ ok: true, result: 'done' }]],
  ['an inbox that refuses', 'conclave.inbox:anna-1', false, [{ ok: false }]],
  ['an inbox that accepts', 'conclave.inbox:anna-1', true, []],
])('%s a retried message gives a late answer only if no container will', (_, agent, ok, answers) => {
  const step = { task: message, ok, value: toBytes(ok ? '"done"' : '{"reason":"the inbox is full"}') };
  const { mail } = new Host(emptyMailbox, 0, agent);
  const after = mail.withLateAnswer(emptyMailbox, 1, step, { answerTo: 'asker' } as DeadLetter);
  expect(after.letters.map((late) => late.task)).toMatchObject(answers);
});
