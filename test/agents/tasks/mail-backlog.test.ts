import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import type { Sending } from '../../../node/agents/tasks/agent-outputs.ts';
import { MailReader, rowOfCopy } from '../../../node/agents/tasks/mail-table.ts';
import { cursorPattern, deadLettersOf, mailPageOf, readMailPage } from '../../../node/agents/tasks/mail-view.ts';
import { inboxOf } from '../../../node/features/hub/protocol.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys } from '../../../node/lib/rows/rows.ts';
import { jsonBytes } from '../../../node/lib/text.ts';
import { done, failed, Host, noMail, text } from '../../kernel/mail-host.ts';

const hourMs = 3_600_000;
const silence = failed(errors.deadlineExceeded({ what: 'The task', ttlMs: 1 }));
const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

function sendAll(host: Host, send: Sending[]): void {
  for (let at = 0; at < send.length; at += 100) host.step(`t${host.sequence}`, { send: send.slice(at, at + 100) });
  host.pass(0);
}

/** Answers all attempts from `first` on, and those that follow. Returns their payloads. */
function answerAll(host: Host, first = 0): number[] {
  for (let at = first; at < host.asked.length; at++) host.answer(at, done(1));
  return host.asked.slice(first).map(({ operation }) => Number(text(operation.payload)));
}

function runQueued(host: Host): void {
  for (const task of host.queued) {
    host.step(task);
    host.mail.pump(host.sequence);
  }
}

const accessesOf = (host: Host, work: () => void): number => {
  const before = host.accesses;
  work();
  return host.accesses - before;
};

describe('a backlog', () => {
  test('all messages arrive in order after their receiver was away for days, also from the next host', () => {
    const before = new Host();
    sendAll(
      before,
      times(1_000, (task) => ({ to: 'b', task })),
    );
    for (let at = 0; at < 72; at++) {
      before.answer(at, silence);
      before.pass(hourMs);
    }
    expect([before.told, before.mailTable.counts.messages]).toEqual([[], 1_000]);
    const host = before.successor();
    host.pass(0);
    expect(answerAll(host)).toEqual(times(1_000, (at) => at));
    expect(host.stored.scan(allKeys).toArray()).toHaveLength(1);
  });

  test('any number of receivers that are away hold up no other', () => {
    const host = new Host();
    sendAll(
      host,
      times(3_000, (task) => ({ to: `away-${task % 300}`, key: `k${task}`, task })),
    );
    const first = host.asked.length;
    sendAll(
      host,
      times(3, (task) => ({ to: 'b', task })),
    );
    expect(answerAll(host, first)).toEqual([0, 1, 2]);
  });

  test('a step costs the same whatever waits, and a tick costs nothing', () => {
    const costs = [400, 4_000].map((count) => {
      const host = new Host();
      sendAll(
        host,
        times(count, (task) => ({ to: 'away', task, ttlMs: hourMs })),
      );
      host.step('set', { timers: times(count, (at) => ({ name: `t${at}`, afterMs: hourMs, task: at })) });
      host.pass(100);
      const step = (): void => {
        host.step('more', { send: [{ to: 'away', task: 1 }], timers: [{ name: 't7', afterMs: hourMs, task: 1 }] });
        host.mail.pump(host.sequence);
      };
      const takeover = host.successor();
      return [
        accessesOf(host, step),
        accessesOf(host, () => host.pass(100)),
        accessesOf(takeover, () => takeover.pass(0)),
      ];
    });
    expect(costs[1]).toEqual(costs[0]);
    expect(costs[0]?.[1]).toBe(0);
  });

  test('an agent without mail touches no rows', () => {
    const host = new Host();
    host.pass(100);
    const work = (): void => {
      host.record({ task: 't', ok: true, value: jsonBytes(1) });
      host.pass(100);
    };
    expect(accessesOf(host, work)).toBe(0);
  });
});

describe('an expired message', () => {
  const first = '~m:a:7-1-0-0';

  function expired(options: Partial<Sending> = {}): Host {
    const host = new Host();
    sendAll(host, [{ to: 'b', task: 1, ttlMs: 48 * hourMs, ...options }]);
    host.pass(48 * hourMs);
    host.answer(0, silence);
    runQueued(host);
    return host;
  }

  test('it is a dead letter with its payload, however far back in its queue it is', () => {
    const host = new Host();
    sendAll(host, [...times(600, (task) => ({ to: 'b', task })), { to: 'b', task: 'last', ttlMs: 5_000 }]);
    host.pass(4_999);
    expect(host.mailTable.counts.deadLetters).toBe(0);
    host.pass(1);
    expect(mailPageOf(host.mailTable, 0, () => 'waiting').deadLetters).toMatchObject([{ to: 'b', task: 'last' }]);
    expect(host.told.map(({ kind }) => kind)).toEqual(['letterDropped', 'taskSetAside']);
    expect(answerAll(host)).toEqual(times(600, (at) => at));
  });

  test('its retry has the same id, takes effect once, and brings a second answer', () => {
    const host = expired({ reply: 'r' });
    const step = host.mail.retry(first, 'wish');
    expect(host.mail.retry(first, 'wish')).toMatchObject({ sequence: step?.sequence });
    expect(host.mail.retry(first, 'another')).toBeUndefined();
    host.pass(0);
    expect(host.asked.map(({ operation }) => operation.task)).toEqual([first, first]);
    host.answer(1, done(5));
    expect(host.given.map(([, answer]) => answer)).toMatchObject([
      { reply: 'r', error: { code: 'deadlineExceeded' } },
      { reply: 'r', result: 5 },
    ]);
    runQueued(host);
    expect(host.mailbox).toEqual(noMail);
  });

  test('it is a dead letter again if its retry finds no receiver', () => {
    const host = expired();
    for (const attempt of [1, 2]) {
      host.mail.retry(first, `wish-${attempt}`);
      host.pass(0);
      host.answer(attempt, failed(agentErrors.agentUnknown({ agent: 'b' })));
      host.pass(0);
      const { deadLetters, messages } = mailPageOf(host.mailTable, 0, () => 'waiting');
      expect([deadLetters, messages]).toMatchObject([[{ id: first, task: 1 }], []]);
    }
    expect(deadLettersOf(host.results, host.mailTable).setAside[0]?.reason).toContain('the delivery to b failed');
    host.mail.cancel(first);
    expect(host.stored.scan(allKeys).toArray()).toHaveLength(1);
  });

  test('its receiver keeps the result of a copy until the cancellation is durable', () => {
    const host = expired();
    const markOfNext = (key: string, durable: number): number | undefined => {
      host.mail.tick(durable);
      return host.asked.find(({ operation }) => operation.key === key)?.operation.settledBelow;
    };
    host.step('t', { send: [{ to: 'eu:b', task: 2, key: 'k2' }] });
    expect(markOfNext('k2', host.sequence)).toBe(1);
    host.answer(1, done(1));
    host.step('t', { send: [{ to: 'b', task: 3, key: 'k3' }] });
    host.mail.cancel(first);
    expect(markOfNext('k3', host.sequence - 1)).toBe(0);
    host.answer(2, done(1));
    host.step('t', { send: [{ to: 'b', task: 4, key: 'k4' }] });
    expect(markOfNext('k4', host.sequence)).toBe(host.sequence);
    expect(host.mailTable.payloadOf(first)).toBeUndefined();
  });

  test('thousands are listed in pages, and arrive in their order after their retries', () => {
    const host = new Host();
    sendAll(host, [{ to: 'b', task: -1 }, ...times(1_050, (task) => ({ to: 'b', task, ttlMs: 1_000 }))]);
    while (host.mailTable.counts.messages > 1) host.pass(1_000);
    const ids: string[] = [];
    for (let page = deadLettersOf(host.results, host.mailTable); page.setAside.length > 0;) {
      expect(page.setAsideCount).toBe(1_050);
      ids.push(...page.setAside.map(({ task }) => task));
      page = deadLettersOf(host.results, host.mailTable, ids.at(-1));
    }
    for (const id of ids.toReversed()) host.mail.retry(id, 'wish');
    host.pass(0);
    expect(answerAll(host)).toEqual([-1, ...times(1_050, (at) => at)]);
  });
});

describe('a message without `reply` that finds no receiver', () => {
  const deadLettersIn = (host: Host) => mailPageOf(host.mailTable, 0, () => 'waiting').deadLetters;

  test.each([agentErrors.agentUnknown({ agent: 'b' }), errors.outcomeUnknown({ what: 'task' })])(
    'is a dead letter after $code, and its retry has the same id',
    (error) => {
      const host = new Host();
      sendAll(host, [{ to: 'b', task: 'pay' }]);
      host.answer(0, failed(error));
      expect(deadLettersIn(host.successor())).toMatchObject([{ id: '~m:a:7-1-0-0', to: 'b', task: 'pay' }]);
      host.mail.retry('~m:a:7-1-0-0', 'wish');
      host.pass(0);
      host.answer(1, done(1));
      expect(host.asked.map(({ operation }) => operation.task)).toEqual(['~m:a:7-1-0-0', '~m:a:7-1-0-0']);
      expect(host.stored.scan(allKeys).toArray()).toHaveLength(1);
    },
  );

  test('is a dead letter if no agent has its address, and its retry resolves the address again', () => {
    const host = new Host();
    host.mayReach = false;
    sendAll(host, [
      { to: 'b', task: 1 },
      { to: { type: 'gone' }, task: 2 },
      { to: { container: 'gone' }, task: 3 },
      { to: { topic: 'nothing' }, task: 4 },
      { to: { broadcast: true }, task: 5 },
    ]);
    expect(deadLettersIn(host).map(({ task }) => task)).toEqual([1, 2, 3]);
    expect(deadLettersOf(host.results, host.mailTable).setAside[1]?.reason).toContain('to type gone failed');
    host.mayReach = true;
    for (const { id } of deadLettersIn(host)) host.mail.retry(id, 'wish');
    host.pass(0);
    expect(answerAll(host)).toEqual([1]);
    expect(deadLettersIn(host).map(({ task }) => task)).toEqual([2, 3]);
  });

  test('leaves nothing behind if it is the answer of an inbox', () => {
    const host = new Host(inboxOf('anna'));
    sendAll(host, [{ to: 'b', task: 1 }]);
    host.answer(0, failed(agentErrors.agentUnknown({ agent: 'b' })));
    expect(host.mailTable.counts).toMatchObject({ messages: 0, deadLetters: 0 });
  });
});

test('a page of dead letters reads only a few large tasks, and the pages leave none out', () => {
  const host = new Host();
  sendAll(host, [{ to: 'b', task: 1, ttlMs: 1 }]);
  host.pass(1);
  host.answer(0, silence);
  host.pass(0);
  const aside = { tries: 5, reason: 'crashed', payload: new Uint8Array(8 * 1024 * 1024) };
  const large = ['t1', 't2', 't3'].map((task) => ({ task, sequence: 1, ok: false, value: new Uint8Array(), aside }));
  const results = {
    deadLetterCount: large.length,
    deadLetters: (after = '') => large.values().filter(({ task }) => task > after) as IteratorObject<TaskResult, void>,
  };
  const page = (after?: string) => deadLettersOf(results, host.mailTable, after).setAside.map(({ task }) => task);
  expect([page(), page('t2')]).toEqual([
    ['t1', 't2'],
    ['t3', '~m:a:7-1-0-0'],
  ]);
});

describe('thousands of timers', () => {
  const timers = times(3_000, (at) => ({
    name: `t${at}`,
    task: at,
    ...(at % 2 === 0 ? { afterMs: 1 + at } : { atMs: 1_000_001 + at }),
  }));

  test('each fires once, and only few are queued at a time', () => {
    const host = new Host();
    host.step('set', { timers });
    host.pass(1_500);
    expect(host.queued.size).toBe(64);
    runQueued(host);
    expect(host.given).toHaveLength(1_500);
    host.pass(1_500);
    runQueued(host);
    expect(host.given.map(([, task]) => task as number).sort((a, b) => a - b)).toEqual(times(3_000, (at) => at));
    expect(host.stored.scan(allKeys).toArray()).toHaveLength(1);
  });

  test('pages list each once, the next to fire first', () => {
    const host = new Host();
    host.step('set', { timers });
    const listed: unknown[] = [];
    let after: string | undefined;
    do {
      const page = readMailPage(jsonBytes(mailPageOf(host.mailTable, host.context.wallMs, () => 'waiting', after)));
      listed.push(...page.timers.map(({ task }) => task));
      after = page.next.timers;
      expect(after ?? 'timers/').toMatch(cursorPattern);
    } while (after !== undefined);
    expect(listed).toEqual(times(3_000, (at) => at));
  });
});

test('a host whose wall clock is ahead does not make timers early at the hosts after it', () => {
  const first = new Host();
  first.step('set', { timers: [{ name: 'wake', afterMs: 2 * hourMs, task: 1 }] });
  const ahead = first.successor();
  ahead.context.wallMs += hourMs;
  ahead.step('other', { timers: [{ name: 'other', afterMs: 9 * hourMs, task: 2 }] });
  const host = ahead.successor();
  host.pass(0);
  host.pass(2 * hourMs - 1);
  expect(host.given).toEqual([]);
  host.pass(1);
  expect(host.given).toHaveLength(1);
});

test('a copy under another name has the timers and no messages', () => {
  const host = new Host();
  host.step('t', { send: [{ to: 'b', task: 1, reply: 1, ttlMs: 9 }], timers: [{ name: 'wake', afterMs: 5, task: 1 }] });
  const copy = new Overlay();
  for (const row of host.stored.scan(allKeys)) {
    const value = rowOfCopy(row);
    if (value !== undefined) copy.put(row.key, value);
  }
  const reader = new MailReader(copy);
  expect(reader.counts).toMatchObject({ messages: 0, bytes: 0, timers: 1 });
  expect([reader.messages().toArray(), reader.timers().toArray()]).toMatchObject([[], [{ name: 'wake' }]]);
});

test('any cursor that the API admits gives a page', async () => {
  const host = new Host();
  host.step('t', { send: [{ to: 'b', task: 1 }], timers: [{ name: 'wake', afterMs: 5, task: 1 }] });
  const part = fc.oneof(
    fc.constantFrom('', 'b', 'NaN', '-0', 'Infinity', '1e+21'),
    fc.stringMatching(/^[\w.:~+-]{0,9}$/),
  );
  const list = fc.constantFrom('messages', 'timers', 'awaited', 'deadLetters');
  const gives = fc.property(list, fc.array(part, { minLength: 1, maxLength: 4 }), (name, parts) => {
    const after = [name, ...parts].join('/');
    expect(after).toMatch(cursorPattern);
    expect(mailPageOf(host.mailTable, 0, () => 'waiting', after).next).toEqual({});
  });
  await fc.assert(gives, { seed: 103, numRuns: 100 });
});
