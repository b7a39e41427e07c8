import { describe, expect, test } from 'vitest';
import { dropsReportedMax } from '../../../node/agents/tasks/delivery.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { toBytes, toJson } from '../../../node/lib/text.ts';
import { DoneOnce, MessagesInOrder, OwnProgress, RecalledFirst, TaskInTime } from '../../../sim/invariants/tasks.ts';
import type { Ledger } from '../../../sim/world/oracle/ledger.ts';
import { bytes, changeOf, created, ledgerOf, message, received, report, resultOf } from './planted.ts';

describe('anytime-task-in-time', () => {
  const task: Operation = { type: 'task', agent: 'a', task: 't', payload: bytes('{}'), ttlMs: 1_000 };
  const asked = { request: 'r', operation: toBytes(toJson(task)), session: '', serial: 0, lowest: 0 };
  const forwarded = { type: 'forward', body: asked } as const;

  /** The ways in which a node receives a task with a deadline of 1 s. */
  const ways: [string, Event][] = [
    ['by its user', { type: 'request', request: 'q', operation: task }],
    ['by another node', received('n2', message('taskAsk'))],
    ['by one that passes on what it was asked', received('n2', forwarded)],
  ];

  function scene() {
    let nowMs = 500;
    const checker = new TaskInTime((node) => (node === 'n1' ? nowMs : 0));
    const run = (name = 't'): void => checker.began('n1', 'a', name);
    const later = (ms: number): void => {
      nowMs += ms;
    };
    return { checker, later, run };
  }

  test.each(ways)('a task that was sent %s may begin within its time, by the clock of its host', (_way, event) => {
    const { checker, later, run } = scene();
    checker.happened('n1', event);
    later(1_000);
    run();
  });

  test.each(ways)('a task that was sent %s and begins later is a violation', (_way, event) => {
    const { checker, later, run } = scene();
    checker.happened('n1', event);
    later(1_010);
    expect(() => run()).toThrow('n1 began t of a 8 ms after its deadline');
  });

  test('a task that its host gives to the runner after its deadline is a violation, even if it never begins', () => {
    const { checker, later } = scene();
    const order = { type: 'runTask', agent: 'a', epoch: 1, task: '~m:b:10-3-0-0', payload: bytes('{}') } as const;
    const give = (): void => checker.decided('n1', { ...order, deadlineMs: 1_500 });
    later(1_000);
    give();
    later(10);
    expect(give).toThrow('n1 gave ~m:b:10-3-0-0 of a to its runner 10 ms after its deadline');
  });

  test('a task that is sent again has its full time again', () => {
    const { checker, later, run } = scene();
    for (let i = 0; i < 3; i++) {
      for (const [, event] of ways.slice(0, 2)) checker.happened('n1', event);
      later(900);
    }
    run();
  });

  test('a task that nobody sent to this node is a violation', () => {
    const { checker, run } = scene();
    checker.happened('n2', received('n1', message('taskAsk')));
    checker.happened('n1', received('n2', message('taskAsk', { agent: 'b' })));
    expect(() => run()).toThrow('n1 ran t of a, which nobody asked of it');
  });

  test.each([
    ['its sender', '~m:b:10-3-0-0'],
    ['the agent with which the sending branch was merged', '~m:b:branch:10-3-0-0'],
  ])('a late message from elsewhere is accepted if %s lives on the same node by then', (_who, sent) => {
    const { checker, later, run } = scene();
    checker.happened('n1', received('n2', message('taskAsk', { task: sent, ttlMs: 1_000 })));
    later(1_010);
    expect(() => run(sent)).toThrow(`n1 began ${sent} of a 8 ms after its deadline`);
    const start = { type: 'startAgent', agent: 'b', agentType: 't', epoch: 1, source: '', state: undefined } as const;
    checker.did('n1', start);
    run(sent);
    checker.started('n1');
    expect(() => run(sent)).toThrow('after its deadline');
  });

  test.each([ways[0], ways[2]] as typeof ways)(
    'a task that was sent %s is passed on with the rest of its time',
    (_way, event) => {
      const { checker, later } = scene();
      const ask = (ttlMs: number) => () => checker.sent('n1', 'c', message('taskAsk', { ttlMs }), 'n3');
      checker.happened('n1', event);
      later(400);
      // What another node asks of this one as the host is no request.
      checker.happened('n1', received('n2', message('taskAsk')));
      expect(ask(600)).not.toThrow();
      expect(ask(1_000)).toThrow('n1 gave t of a 398 ms more than its requests have left');
      checker.happened('n1', event);
      expect(ask(1_000)).not.toThrow();
    },
  );

  test('a task that waited for its connection may leave with the time that it had before', () => {
    const { checker, later } = scene();
    const ask = (): void => checker.sent('n1', 'c', message('taskAsk'), 'n3');
    checker.happened('n1', { type: 'request', request: 'q', operation: task });
    later(400);
    checker.happened('n1', { type: 'connected', node: 'n3' });
    ask();
    later(1);
    expect(ask).toThrow('more than its requests have left');
  });
});

describe('anytime-recalled-first', () => {
  function watching() {
    const checker = new RecalledFirst();
    const of = { agent: 'a', epoch: 1 };
    const did = (effect: object): void => checker.did('n1', { ...of, ...effect } as Effect);
    return {
      give: (task: string) => did({ type: 'runTask', task, payload: new Uint8Array(0), deadlineMs: 1 }),
      recall: () => did({ type: 'recallTasks' }),
      stop: () => did({ type: 'stopAgent' }),
      ran: (task: string) =>
        checker.happened('n1', {
          type: 'taskRan' as const,
          ...of,
          task,
          ok: true,
          value: new Uint8Array(0),
          state: undefined,
          outputs: undefined,
        }),
      returned: (...tasks: string[]) =>
        checker.happened('n1', { type: 'tasksReturned', ...of, tasks, cause: 'recall' }),
      expired: (...tasks: string[]) =>
        checker.happened('n1', { type: 'tasksReturned', ...of, tasks, cause: 'deadline' }),
      failed: () => checker.happened('n1', { type: 'agentFailed', ...of, reason: 'it crashed' }),
      checker,
    };
  }

  test('new tasks are accepted after the recalled ones have returned, even if none has', () => {
    const { give, recall, ran, returned } = watching();
    give('t1');
    give('t2');
    recall();
    returned('t2');
    give('t3');
    recall();
    ran('t1');
    returned();
    give('t4');
  });

  test('code that has done all tasks may be given one', () => {
    const { give, recall, ran } = watching();
    give('t1');
    recall();
    ran('t1');
    give('t2');
    expect(() => give('t3')).toThrow('n1 gives a t3 while it waits for what it asked back of t2');
  });

  test('a task that is given while others are recalled is a violation', () => {
    const { give, recall, ran } = watching();
    for (const task of ['t1', 't2', 't3']) give(task);
    recall();
    ran('t1');
    expect(() => give('t4')).toThrow('n1 gives a t4 while it waits for what it asked back of t2, t3');
  });

  test('the return of an expired task is no answer to a recall', () => {
    const { give, recall, ran, expired } = watching();
    for (const task of ['t1', 't2', 't3']) give(task);
    recall();
    ran('t2');
    expired('t1');
    expect(() => give('t4')).toThrow('what it asked back of t3');
  });

  test('nothing returns from code that has ended', () => {
    const { give, recall, stop, failed, checker } = watching();
    for (const end of [stop, failed, () => checker.ended('n1')]) {
      give('t1');
      give('t2');
      recall();
      end();
      give('t1');
      give('t2');
    }
  });
});

describe('anytime-done-once', () => {
  /** n1 has a result of a task in epoch 1, and runs the task. */
  const running =
    (epoch: number, result = resultOf('t', 1)) =>
    () => {
      const checker = new DoneOnce();
      checker.replicaChanged('n1', changeOf('a', 1, 1, 1, { results: [result] }));
      checker.decided('n1', { type: 'runTask', agent: 'a', task: 't', payload: bytes('{}'), epoch, deadlineMs: 9_000 });
    };

  test('a host that runs a task whose result its epoch has is a violation', () => {
    expect(running(1)).toThrow('n1 runs t of a again in epoch 1');
  });

  test('a task may run again in another epoch, or if it was only begun', () => {
    expect(running(2)).not.toThrow();
    expect(running(1, resultOf('t', 1, { tries: 1 }))).not.toThrow();
  });
});

describe('anytime-messages-in-order', () => {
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
});

describe('anytime-own-progress', () => {
  /** Request q1 follows the task with the serial 7. */
  function following() {
    const checker = new OwnProgress();
    const payload = bytes('{"serial":7}');
    checker.asked('n1', 'q1', { type: 'task', agent: 'a', task: 't', payload, ttlMs: 1_000, progress: true });
    const give = (serial: number, reported: number, number = reported): void => {
      const value = bytes(JSON.stringify({ serial, number: reported }));
      checker.did('n1', { type: 'progress', request: 'q1', number, value });
    };
    return { checker, give };
  }

  test('values of the followed task may be lost or repeated', () => {
    const { give } = following();
    expect(() => [2, 2, 1].forEach((number) => give(7, number))).not.toThrow();
  });

  test('a value of another task, or under another number, is a violation', () => {
    expect(() => following().give(8, 1)).toThrow('of task 8 as value 1 to q1, which follows 7');
    expect(() => following().give(7, 1, 2)).toThrow('value 1 of task 7 as value 2');
  });

  test('a value after the answer is a violation', () => {
    const { checker, give } = following();
    checker.did('n1', { type: 'reply', request: 'q1', outcome: { ok: true, result: {} as never } });
    expect(() => give(7, 1)).toThrow('follows no task');
  });
});
