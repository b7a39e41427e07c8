import { expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { lateAnswerIdOf, replyIdOf } from '../../../node/agents/model/task.ts';
import { ownTask } from '../../../node/agents/tasks/own-tasks.ts';
import type { DeadLetter } from '../../../node/kernel/wire/message.ts';
import { noBytes, toBytes } from '../../../node/lib/text.ts';
import { failed, Host, noMail, text } from '../../kernel/mail-host.ts';

const message = '~m:a:7-1-0-0';
const task = lateAnswerIdOf(message);
const deadLettered = failed(agentErrors.taskSetAside({ agent: 'b', task: 't', tries: 5, reason: 'it crashes' }));

/** A sender whose messages their receiver has dead-lettered. */
function senderOf(count: number): Host {
  const host = new Host();
  for (let at = 0; at < count; at++) {
    host.step(`t${at}`, { send: [{ to: 'b', task: 1, reply: `the answer to ${at}` }] });
    host.pass(0);
    host.answer(at, deadLettered);
    host.step(replyIdOf(host.asked[at]?.operation.task ?? ''));
  }
  return host;
}

/** The payload with which the late answer to the first message is run, or why it is not. */
function take(host: Host, answer = '{"ok":true,"result":7}'): unknown {
  const how = host.mail.howToTake({ ...ownTask(host.context, task), payload: toBytes(answer) }, message);
  return typeof how === 'string' || 'mail' in how ? how : JSON.parse(text(how.run.payload));
}

test('a late answer has the value that its receiver has kept, however many others it awaits', () => {
  const host = senderOf(300);
  const whole = { ok: true, result: 7, reply: 'the answer to 0' };
  expect(take(host.successor())).toEqual(whole);
  host.record({ task, ok: false, value: noBytes, tries: 1 });
  expect(take(host)).toEqual(whole);
  host.step(task);
  expect(host.mailTable.counts.awaited).toBe(299);
  // It has a result now, so it does not run again.
  expect(take(host)).toEqual({ ok: true, result: 7 });
});

test('a late answer waits until the sender knows that its message was dead-lettered', () => {
  const host = new Host();
  expect(take(host)).toBe('unknown');
  host.step('t', { send: [{ to: 'b', task: 1, reply: 1 }] });
  expect(take(host)).toBe('wait');
  host.step(replyIdOf(message));
  expect(take(host)).toBe('heard');
});

test('the cancellation of a dead letter ends the wait of its sender without running its code', () => {
  const host = senderOf(1);
  expect(take(host, 'null')).toBe('heard');
  host.step(task);
  expect(host.mailbox).toEqual(noMail);
});

test.each([
  ['an agent that does', 'clerk', { ok: true }, { ok: true, result: 'done' }],
  ['an operator who cancels', 'clerk', { ok: false, cancelled: true }, null],
  ['an inbox that refuses', 'conclave.inbox:anna-1', { ok: false }, { ok: false }],
  ['an inbox that accepts', 'conclave.inbox:anna-1', { ok: true }, null],
])('%s a dead-lettered message tells its sender', (_, agent, outcome, answer) => {
  const value = toBytes(outcome.ok ? '"done"' : '{"reason":"no"}');
  const host = new Host(agent);
  host.mail.onStep({ task: message, value, ...outcome }, undefined, { answerTo: 'a' } as DeadLetter);
  expect(host.mailbox.letters).toMatchObject([{ id: task, to: 'a', task: answer }]);
});
