import { expect, test } from 'vitest';
import type { Event } from '../../../../../node/kernel/interface/event.ts';
import type { Operation } from '../../../../../node/kernel/interface/operation.ts';
import { toBytes, toJson } from '../../../../../node/lib/text.ts';
import { TaskInTime } from '../../../../../sim/checkers/anytime/tasks/task-in-time.ts';
import { bytes, message, received } from '../../planted.ts';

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
