import { describe, expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { taskLimits } from '../../../node/agents/model/task.ts';
import { taskTimeMs } from '../../../node/agents/tasks/agent-outputs.ts';
import { receiverWaitMs } from '../../../node/agents/tasks/courier.ts';
import { dropsReportedMax } from '../../../node/agents/tasks/delivery.ts';
import { sitesErrors } from '../../../node/features/sites/codes.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { done, failed, Host, noMail, text } from '../../kernel/mail-host.ts';

describe('a message to another agent', () => {
  test('a message leaves once its step is durable, and is forgotten when it is done', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: { n: 1 } }] });
    host.mail.tick(0);
    expect(host.asked).toHaveLength(0);
    host.mail.tick(1);
    host.mail.tick(1);
    expect(host.asked.map(({ operation }) => operation)).toMatchObject([
      { agent: 'b', task: '~m:a:7-1-0-0', key: 'a', priority: 5 },
    ]);
    host.answer(0, done(1));
    expect(host.settled).toBe(1);
    expect(host.mailbox).toEqual(noMail);
  });

  test('a message does not leave a host that others may have replaced', () => {
    const host = new Host();
    host.mayAcknowledge = false;
    host.step('t1', { send: [{ to: 'b', task: 1 }] });
    host.mail.tick(1);
    expect(host.asked).toHaveLength(0);
    host.mayAcknowledge = true;
    host.mail.tick(1);
    expect(host.asked).toHaveLength(1);
  });

  test('a message says from which step on earlier ones to the same agent are not settled', () => {
    const host = new Host();
    const send = (to: string, key: string): unknown => host.step('t', { send: [{ to, key, task: 1 }] });
    send('b', 'k1');
    host.mail.tick(1);
    send('b', 'k2');
    send('c', 'k1');
    host.mail.tick(3);
    const marks = () => host.asked.map(({ operation }) => [operation.agent, operation.task, operation.settledBelow]);
    expect(marks()).toEqual([
      ['b', '~m:a:7-1-0-0', 1],
      ['b', '~m:a:7-2-0-0', 1],
      ['c', '~m:a:7-3-0-0', 3],
    ]);
    host.answer(0, done(1));
    send('b', 'k3');
    host.mail.tick(host.sequence);
    expect(host.mailbox.letters.map(({ id }) => id)).toEqual(['~m:a:7-2-0-0', '~m:a:7-3-0-0', '~m:a:7-5-0-0']);
    expect(marks()[3]).toEqual(['b', '~m:a:7-5-0-0', 2]);
  });

  test('a message is repeated under the same id until its outcome is known', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1 }] });
    host.mail.tick(1);
    host.answer(0, failed(errors.deadlineExceeded({ what: 'It', ttlMs: 1 })));
    expect(host.asked).toHaveLength(1);
    host.context.nowMs = defaultSettings.retryIntervalMs;
    host.mail.tick(1);
    expect(host.asked[1]?.operation.task).toBe(host.asked[0]?.operation.task);
    host.answer(1, failed(agentErrors.taskFailed({ agent: 'b', task: 't', reason: 'no' })));
    expect(host.mailbox).toEqual(noMail);
  });

  test('the next host sends the same message again', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: { topic: 'prices' }, task: 1 }] });
    host.mail.tick(1);
    const next = host.successor();
    next.mail.tick(1);
    expect(next.asked.map(({ operation }) => operation)).toEqual(host.asked.map(({ operation }) => operation));
    expect(next.asked.map(({ operation }) => operation.agent)).toEqual(['x', 'y']);
  });

  test("the answer arrives as a task, and the message is settled in that task's step", () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: { order: 7 } }] });
    host.mail.tick(1);
    host.answer(0, done({ total: 3 }));
    expect(host.given).toEqual([['~m:a:7-1-0-0-r', { reply: { order: 7 }, ok: true, result: { total: 3 } }]]);
    expect(host.mailbox.letters).toHaveLength(1);
    // A host that takes over before that step sends the message again, and gets the same answer.
    host.step('~m:a:7-1-0-0-r');
    expect(host.mailbox).toEqual(noMail);
  });

  test('the answer arrives once at an agent with a long task', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: 1 }] });
    host.mail.tick(1);
    host.answer(0, done(3));
    for (let i = 0; i < 3; i++) host.mail.tick(1);
    expect(host.given).toHaveLength(1);
    // The task was dropped from the queue.
    host.queued.clear();
    host.mail.tick(1);
    expect(host.given).toHaveLength(2);
  });

  test('a message does not wait for those to a silent agent, of which only some are in flight', () => {
    const host = new Host();
    const send = Array.from({ length: 40 }, (_, i) => ({ to: 'deaf', task: i, key: `k${i}` }));
    host.step('t1', { send });
    host.step('t2', { send: [{ to: 'b', task: 1 }] });
    host.mail.tick(2);
    const to = (agent: string) => host.asked.filter(({ operation }) => operation.agent === agent).length;
    expect([to('deaf'), to('b')]).toEqual([16, 1]);
    host.answer(0, done(1));
    expect(to('deaf')).toBe(17);
    host.mail.clear();
    host.mail.tick(2);
    expect(to('deaf')).toBe(17 + 16);
  });

  test('a message without receivers gets an error reply if it wants an answer', () => {
    const host = new Host();
    host.step('t1', {
      send: [
        { to: { type: 'none' }, task: 1, reply: 5 },
        { to: { type: 'none' }, task: 2 },
      ],
    });
    host.mail.tick(1);
    host.mail.tick(1);
    expect(host.given).toMatchObject([['~m:a:7-1-0-0-r', { reply: 5, ok: false, error: { code: 'agentUnknown' } }]]);
    expect(host.mailTable.counts).toMatchObject({ messages: 1, deadLetters: 1 });
  });

  test('a message waits for earlier ones to the same agent, and not for those to others', () => {
    const host = new Host();
    host.step('t1', {
      send: [
        { to: 'b', task: 1 },
        { to: 'b', task: 2 },
        { to: 'c', task: 3 },
      ],
    });
    host.mail.tick(1);
    expect(host.asked.map(({ operation }) => text(operation.payload))).toEqual(['1', '3']);
    host.answer(0, failed(errors.backlogFull({ what: 'tasks', max: 1 })));
    expect(host.asked).toHaveLength(2);
    host.context.nowMs = defaultSettings.retryIntervalMs;
    host.mail.tick(1);
    host.answer(2, done(1));
    expect(host.asked.map(({ operation }) => text(operation.payload))).toEqual(['1', '3', '1', '2']);
  });

  test.each([
    ['without a reply', {}],
    ['with a reply', { reply: 'first' }],
  ])('a message waits until no host can repeat an earlier one %s that a site has refused', (_, options) => {
    const host = new Host();
    const send = [
      { to: 'b', task: 1, ...options },
      { to: 'b', task: 2 },
    ];
    host.step('t1', { send });
    host.mail.tick(1);
    host.asked[0]?.done(failed(sitesErrors.siteRefuses({ site: 'eu-1', reason: 'no tasks' })));
    host.mail.tick(1);
    for (const [task, reply] of host.given) {
      expect(reply).toMatchObject({ error: { code: 'siteRefuses' } });
      host.step(task);
    }
    expect(host.mailbox.letters).toMatchObject([{ task: 2 }]);
    host.mail.tick(1);
    expect(host.asked).toHaveLength(1);
    host.mail.tick(2);
    expect(host.asked.map(({ operation }) => text(operation.payload))).toEqual(['1', '2']);
  });

  test('the number and size of the messages of one task are limited', () => {
    const host = new Host();
    const send = Array.from({ length: taskLimits.messagesMax + 1 }, () => ({ to: 'b', task: 1 }));
    expect(host.step('t1', { send })).toMatch(/257 messages to other agents, at most 256/);
    expect(host.step('t1', { send: [{ to: 'b', task: 'x'.repeat(limits.payloadBytesMax) }] })).toMatch(/larger than/);
    expect(host.mailbox).toEqual(noMail);
  });
});

describe('a timer', () => {
  test('a timer fires at its time by the wall clock, and is gone after the step that it caused', () => {
    const host = new Host();
    host.step('t1', { timers: [{ name: 'wake', afterMs: 500, task: { wake: true } }] });
    host.mail.tick(1);
    expect(host.given).toEqual([]);
    const next = host.successor();
    next.context.wallMs = 1_000_300;
    next.mail.tick(1);
    next.context.nowMs = 199;
    next.mail.tick(1);
    expect(next.given).toEqual([]);
    next.context.nowMs = 200;
    next.mail.tick(1);
    expect(next.given).toEqual([['~t:a:7-1-0', { wake: true }]]);
    next.step('~t:a:7-1-0');
    expect(next.mailbox).toEqual(noMail);
  });

  test('a timer with a delay fires after it, whatever the wall clock does', () => {
    const host = new Host();
    host.step('t1', { timers: [{ name: 'wake', afterMs: 500, task: 1 }] });
    host.mail.tick(1);
    host.context.wallMs += 3_600_000;
    host.mail.tick(1);
    expect(host.given).toEqual([]);
    host.context.wallMs -= 7_200_000;
    host.context.nowMs = 500;
    host.mail.tick(1);
    expect(host.given).toHaveLength(1);
    // A host whose clock is an hour behind waits no longer than the timer's own time.
    const next = host.successor();
    next.context.wallMs -= 3_600_000;
    next.mail.tick(1);
    next.context.nowMs = 500;
    next.mail.tick(1);
    expect(next.given).toHaveLength(1);
  });

  test('a timer is replaced by one of its name, and can be cancelled', () => {
    const host = new Host();
    host.step('t1', { timers: [{ name: 'wake', afterMs: 500, task: 1 }] });
    host.step('t2', { timers: [{ name: 'wake', atMs: 5, task: 2 }] });
    expect(host.mailbox.timers).toEqual([{ name: 'wake', id: '~t:a:7-2-0', atMs: 5, task: 2 }]);
    host.step('t3', { timers: [{ name: 'wake', cancel: true }] });
    expect(host.mailbox).toEqual(noMail);
  });

  test('a repeating timer has an id for each time, and does not catch up on missed times', () => {
    const host = new Host();
    host.step('t1', { timers: [{ name: 'tick', afterMs: 100, everyMs: 100, task: 1 }] });
    host.context.wallMs += 1_050;
    host.context.nowMs += 1_050;
    host.mail.tick(1);
    host.step('~t:a:7-1-0');
    expect(host.mailbox.timers).toMatchObject([{ id: '~t:a:7-1-0.1', atMs: 1_001_100 }]);
    host.context.wallMs += 100;
    host.context.nowMs += 100;
    host.mail.tick(2);
    host.step('~t:a:7-1-0.1');
    expect(host.mailbox.timers).toMatchObject([{ id: '~t:a:7-1-0.2', atMs: 1_001_200 }]);
  });
});

describe('the deadline of a message', () => {
  const askedMs = ({ asked }: Host): number[] => asked.map(({ operation }) => operation.ttlMs);
  const late = failed(errors.deadlineExceeded({ what: 'The task', ttlMs: 1 }));

  test('a message has the remaining time of the task that sends it, and at least 30 s', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1 }] }, 500_000);
    host.step('t2', { send: [{ to: 'c', task: 1 }] }, 12_000);
    // A timer has no remaining time to pass on.
    host.step('~t:a:7-1-0', { send: [{ to: 'd', task: 1 }] }, 500_000);
    host.mail.tick(3);
    expect(askedMs(host)).toEqual([500_000, 30_000, 30_000]);
    // After that the sender repeats the message as usual.
    host.context.nowMs = 500_000;
    host.answer(0, late);
    host.context.nowMs += defaultSettings.retryIntervalMs;
    host.mail.tick(3);
    expect(host.asked.at(-1)?.operation).toMatchObject({ agent: 'b', ttlMs: 30_000 });
  });

  test('the task that an answer causes has the remaining time, too', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: 1 }] }, 500_000);
    host.mail.tick(1);
    host.context.nowMs = 100_000;
    host.answer(0, done(1));
    const [reply = ''] = host.given.at(-1) ?? [];
    host.step(reply, { send: [{ to: 'c', task: 1 }] }, 600_000);
    host.mail.tick(2);
    expect(askedMs(host)).toEqual([500_000, 400_000]);
  });

  test.each([
    ['the longest time of a client', limits.taskTtlMsMax, 595_000, 495_000],
    ['no time of its own', undefined, 30_000, 30_000],
  ])('a message with %s gives its time to the receiver, and the rest to the reply', (_, ttlMs, askMs, replyMs) => {
    const times = { taskTimeoutMs: 30_000, taskGraceMs: 5_000 };
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: 1, ...(ttlMs && { ttlMs }) }] });
    host.mail.tick(1);
    expect(taskTimeMs({ task: '~m:a:7-1-0-0', leftMs: askedMs(host)[0] }, times)).toBe(askMs);
    host.context.nowMs = 100_000;
    host.answer(0, done(1));
    const leftMs = (host.deadlinesMs[0] ?? 0) - host.context.nowMs;
    expect(taskTimeMs({ task: '~m:a:7-1-0-0-r', leftMs }, times)).toBe(replyMs);
  });

  test('a message may have a deadline of its own, after which the answer says so', () => {
    const host = new Host();
    const send = (ttlMs: number): unknown => host.step('t', { send: [{ to: 'b', task: 1, ttlMs, reply: ttlMs }] }, 9e5);
    send(90_000);
    // This message waits behind the first one and does not even leave.
    send(5_000);
    host.mail.tick(2);
    expect(askedMs(host)).toEqual([90_000]);
    host.context.nowMs = 5_000;
    host.mail.tick(2);
    host.mail.tick(2);
    const code = 'deadlineExceeded';
    const message = expect.stringContaining('was not answered within 5000 ms');
    expect(host.given).toEqual([['~m:a:7-2-0-0-r', { reply: 5_000, ok: false, error: { code, message } }]]);
    host.context.nowMs = 90_000;
    host.answer(0, late);
    const first = host.given.find(([task]) => task === '~m:a:7-1-0-0-r');
    expect(first?.[1]).toMatchObject({ reply: 90_000, error: { code } });
  });

  test('the next host of the sender knows the deadline', () => {
    const before = new Host();
    before.step('t', { send: [{ to: 'b', task: 1, ttlMs: 90_000 }] });
    const host = before.successor();
    host.context.wallMs = before.context.wallMs + 60_000;
    host.mail.tick(1);
    expect(askedMs(host)).toEqual([30_000]);
  });
});

test('a repeating timer works for an agent with a dot in its name', () => {
  const host = new Host('my.agent');
  host.step('t1', { timers: [{ name: 'tick', afterMs: 100, everyMs: 100, task: 1 }] });
  for (let i = 0; i < 3; i++) host.step(host.mailbox.timers[0]?.id ?? '');
  expect(host.mailbox.timers[0]?.id).toBe('~t:my.agent:7-1-0.3');
  host.pass(400);
  expect(host.isWanted('~t:my.agent:7-1-0.2', toBytes('1'))).toBe(false);
  expect(host.isWanted('~t:my.agent:7-1-0.3', toBytes('1'))).toBe(true);
});

describe('an undelivered message', () => {
  const refused = failed(agentErrors.taskFailed({ agent: 'b', task: 't', reason: 'it is full' }));

  test('an undelivered message is an event if nobody waits for its answer', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1 }] });
    host.mail.tick(1);
    host.answer(0, refused);
    host.step('t2', { send: [{ to: { type: 'gone', key: 'k' }, task: 1 }] });
    host.step('t3', { send: [{ to: { topic: 'nothing' }, task: 1 }] });
    expect(host.told.map(({ kind, details }) => [kind, details])).toEqual([
      ['letterDropped', { agent: 'a', to: 'b', code: 'taskFailed', task: '~m:a:7-1-0-0' }],
      ['letterDropped', { agent: 'a', to: 'type gone, key k', code: 'agentUnknown' }],
      ['letterDropped', { agent: 'a', to: 'topic nothing', code: 'agentUnknown' }],
    ]);
    expect(host.told[0]?.text).toContain('a message from a to b has failed: ');
  });

  test('there is no event for a message that was done, whose sender got the error, or of an undone step', () => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: 1 }] });
    host.step('t2', { send: [{ to: { topic: 'nothing' }, task: 1, reply: 1 }] });
    host.step('t3', { send: [{ to: 'c', task: 1 }] });
    host.step('t4', { send: [{ to: 'd', task: 1 }] });
    host.mail.tick(host.sequence);
    host.answer(0, refused);
    host.answer(1, done(1));
    host.answer(2, failed(agentErrors.resultDropped({ agent: 'd', task: 't' })));
    const tooMany = Array.from({ length: taskLimits.messagesMax + 1 }, () => ({ to: 'b', task: 1 }));
    expect(host.step('t5', { send: [{ to: { topic: 'nothing' }, task: 1 }, ...tooMany] })).toBeTypeOf('string');
    expect(host.told).toEqual([]);
  });

  test('events for undelivered messages are limited per minute, and count the rest', () => {
    const host = new Host();
    const drop = (times: number): void => {
      for (let i = 0; i < times; i++) host.step(`t${i}`, { send: [{ to: { topic: 'nothing' }, task: 1 }] });
    };
    drop(dropsReportedMax + 5);
    expect(host.told).toHaveLength(dropsReportedMax);
    host.context.nowMs = 60_000;
    drop(2);
    expect(host.told.slice(dropsReportedMax).map(({ details }) => details['untold'])).toEqual([5, undefined]);
  });
});

test('a queued task with the id of a due timer is not wanted if it has another payload', () => {
  const host = new Host();
  host.step('t1', { timers: [{ name: 'tick', afterMs: 0, task: 'kept' }] });
  const id = host.mailbox.timers[0]?.id ?? '';
  expect(['"lost"', '"kept"'].map((task) => host.isWanted(id, toBytes(task)))).toEqual([false, true]);
});

test('a queued reply is not wanted once its message has left the mailbox', () => {
  const host = new Host();
  host.step('t1', { send: [{ to: 'b', task: 1, reply: 1 }] });
  const id = `${host.mailbox.letters[0]?.id}-r`;
  const payload = toBytes('{"reply":1,"ok":true,"result":1}');
  expect(host.isWanted(id, payload)).toBe(true);
  host.step(id);
  expect(host.isWanted(id, payload)).toBe(false);
});

test.each([sitesErrors.siteRefuses({ site: 'eu-1', reason: 'no tasks' }), agentErrors.agentUnknown({ agent: 'b' })])(
  'a queued reply with $code is not wanted once its message is sent again',
  (error) => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: 1 }] });
    const next = host.successor();
    host.mail.tick(1);
    host.answer(0, failed(error));
    const [id = '', reply] = host.given[0] ?? [];
    const payload = toBytes(JSON.stringify(reply));
    expect(host.isWanted(id, payload)).toBe(true);
    next.mail.tick(1);
    expect(next.isWanted(id, payload)).toBe(false);
    next.answer(0, done(1));
    expect(next.isWanted(id, payload)).toBe(false);
  },
);

describe('a site that shuts a message out', () => {
  const cut = (mayHaveHappened: boolean) => sitesErrors.siteUnreachable({ site: 'eu-1', sinceMs: 0, mayHaveHappened });
  const refused = (mayHaveHappened = false) => sitesErrors.siteRefuses({ site: 'eu-1', reason: 'no', mayHaveHappened });
  const sender = (): Host => {
    const host = new Host();
    host.step('t1', { send: [{ to: 'b', task: 1, reply: 1 }] });
    return host;
  };
  const replyAfter = (host: Host, ...tries: Error[]): unknown => {
    for (const [at, error] of tries.entries()) {
      host.mail.tick(1);
      host.answer(at, failed(error));
      Object.assign(host.context, { nowMs: host.context.nowMs + defaultSettings.retryIntervalMs });
    }
    host.mail.tick(1);
    host.mail.tick(1);
    return host.given[0]?.[1];
  };

  test.each([
    ['siteRefuses', 'its only try', [refused()]],
    ['siteRefuses', 'a try that never left', [cut(false), refused()]],
    ['siteRefuses', 'a try that found no leader', [errors.leaderUnknown({}), refused()]],
    ['outcomeUnknown', 'a try without an answer', [cut(true), cut(false), refused()]],
    ['outcomeUnknown', 'a try that was repeated on the way', [refused(true)]],
  ])('gives the reply %s after %s', (code, _, tries) => {
    expect(replyAfter(sender(), ...tries)).toMatchObject({ error: { code } });
  });

  test('leaves the outcome unknown if an earlier host may have sent the message', () => {
    const message = expect.stringMatching(
      /^The site "eu-1" refuses: no. It is no longer known whether the message to "b"/,
    );
    expect(replyAfter(sender().successor(), refused())).toMatchObject({
      error: { code: 'outcomeUnknown', message },
    });
  });

  test('sends it again however long the connection stays cut', () => {
    const host = sender();
    replyAfter(host, cut(true));
    host.pass(86_400_000);
    host.answer(1, failed(cut(false)));
    host.pass(defaultSettings.retryIntervalMs);
    expect([host.given.length, host.asked.length]).toEqual([0, 3]);
  });

  test.each([
    ['outcomeUnknown', 'at a site, from which it may have moved home', true],
    ['agentUnknown', 'in any other cluster', false],
  ])('gives a new host the reply %s if the receiver is missing %s', (code, _, isAtSite) => {
    const host = Object.assign(sender().successor(), { isAtSite });
    expect(replyAfter(host, agentErrors.agentUnknown({ agent: 'b' }))).toMatchObject({ error: { code } });
  });

  test.each([
    ['agentUnknown', 'was never sent', sender],
    ['outcomeUnknown', 'has moved there with its sender', () => sender().successor()],
  ])('gives the reply %s if the receiver is out of reach and the message %s', (code, _, create) => {
    expect(replyAfter(Object.assign(create(), { isAtSite: true, mayReach: false }))).toMatchObject({ error: { code } });
  });
});

test('the messages of a backup wait once for an unknown receiver, and a new one does not', () => {
  const old = new Host('a-before-the-restore');
  old.step('t1', { send: ['old', 'behind it'].map((reply) => ({ to: 'b', task: 1, reply })) });
  const host = Object.assign(old.successor(), { isRestored: true });
  host.step('t2', { send: [{ to: 'c', task: 2, reply: 'new' }] });
  host.mail.tick(2);
  const unknown = failed(agentErrors.agentUnknown({ agent: 'b' }));
  for (const place of [0, 1]) host.answer(place, unknown);
  expect(host.given.map(([, task]) => task)).toMatchObject([{ reply: 'new' }]);
  Object.assign(host.context, { nowMs: receiverWaitMs });
  host.mail.tick(host.sequence);
  host.answer(2, unknown);
  expect(host.given[1]?.[1]).toMatchObject({ reply: 'old', error: { code: 'agentUnknown' } });
  for (let times = 0; times < 2; times++) host.mail.tick(host.sequence);
  host.answer(3, unknown);
  expect(host.given[2]?.[1]).toMatchObject({ reply: 'behind it' });
});

describe('messages to two names of one agent', () => {
  /** Sends each message in a step of its own. */
  function hostThatSent(...messages: { to: string; key?: string; reply?: number }[]): Host {
    const host = new Host();
    for (const [task, message] of messages.entries()) host.step(`t${task}`, { send: [{ ...message, task }] });
    host.mail.tick(host.sequence);
    return host;
  }

  test('a message waits for an earlier one to the other name', () => {
    const host = hostThatSent({ to: 'eu:x' }, { to: 'x' });
    expect(host.asked).toHaveLength(1);
    host.answer(0, done(1));
    expect(host.asked.map(({ operation }) => operation.agent)).toEqual(['eu:x', 'x']);
  });

  test('a message with another key does not call a message to the other name settled', () => {
    const host = hostThatSent({ to: 'eu:x' }, { to: 'x', key: 'other' }, { to: 'y' });
    expect(host.asked.map(({ operation }) => operation.settledBelow)).toEqual([1, 1, 3]);
  });

  test('the outcome is unknown if the receiver has left the named site after an attempt that may have arrived', () => {
    const host = hostThatSent({ to: 'eu:x', reply: 1 }).successor();
    host.mail.tick(1);
    host.answer(0, failed(agentErrors.agentUnknown({ agent: 'eu:x' })));
    expect(host.given[0]?.[1]).toMatchObject({ error: { code: 'outcomeUnknown' } });
  });
});
