import { expect, test } from 'vitest';
import { type Precedence, SendQueue } from '../../../node/kernel/wire/flow-control.ts';

function backlogOf(...names: string[]) {
  const queue = new SendQueue<{ name: string; byteLength: number }>(1_000);
  const add = (name: string, byteLength: number, passes = false): boolean =>
    queue.add({ name, byteLength }, passes ? 'passing' : 'normal');
  for (const name of names) add(name, 4_000);
  const takeAll = (): string[] => queue.take(Number.POSITIVE_INFINITY, () => 0).map(({ name }) => name);
  return { add, takeAll };
}

test('heartbeats overtake a backlog, and keep their order', () => {
  const { add, takeAll } = backlogOf('step 1', 'step 2');
  for (const name of ['heartbeat 1', 'heartbeat 2']) add(name, 10, true);

  expect(takeAll()).toEqual(['heartbeat 1', 'heartbeat 2', 'step 1', 'step 2']);
});

test('a stream of log entries shares the connection with the backlog', () => {
  const { add, takeAll } = backlogOf('step 1', 'step 2', 'step 3');
  for (let number = 1; number <= 5; number++) add(`log ${number}`, 2_000, true);

  expect(takeAll()).toEqual(['log 1', 'log 2', 'step 1', 'log 3', 'log 4', 'step 2', 'log 5', 'step 3']);
});

test('a heartbeat follows a large log entry at once', () => {
  const { add, takeAll } = backlogOf('step');
  add('log', 5_000, true);
  add('heartbeat', 10, true);

  expect(takeAll()).toEqual(['log', 'heartbeat', 'step']);
});

test('log entries that have passed an earlier backlog do not count against the next ones', () => {
  const { add, takeAll } = backlogOf('step 1');
  add('log 1', 5_000, true);
  takeAll();
  add('step 2', 4_000);
  add('log 2', 2_000, true);

  expect(takeAll()).toEqual(['log 2', 'step 2']);
});

test('expendable frames have a limit of their own, which other frames do not use up', () => {
  const queue = new SendQueue<{ byteLength: number }>();
  const add = (precedence: Precedence): boolean => queue.add({ byteLength: 600_000 }, precedence);
  const precedences = ['expendable', 'normal', 'normal', 'expendable', 'expendable', 'normal'] as const;
  expect(precedences.map(add)).toEqual([true, true, true, true, false, true]);

  queue.take(0, () => 1);
  expect([add('expendable'), add('expendable')]).toEqual([true, false]);
});

test('small expendable frames leave places for other frames', () => {
  const queue = new SendQueue<{ byteLength: number }>();
  while (queue.add({ byteLength: 100 }, 'expendable')) continue;
  expect(queue.add({ byteLength: 100 }, 'normal')).toBe(true);
});
