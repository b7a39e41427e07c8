import { expect, test } from 'vitest';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { type Precedence, SendQueue, SendWindows } from '../../../node/kernel/wire/flow-control.ts';
import { nodeContext } from '../node-context.ts';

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

const { stepWindowBytes, holderRetryMs } = defaultSettings;

/** Windows with senders by name. `sent` lists the steps in the order in which they got capacity. */
function stage() {
  const context = nodeContext({ self: 'n1', settings: defaultSettings });
  const windows = new SendWindows(context);
  const senders = { a: {}, b: {}, c: {} };
  const sent: string[] = [];
  const send = (name: keyof typeof senders, bytes = stepWindowBytes, node = 'n2'): void => {
    if (windows.take(node, senders[name], bytes, () => send(name, bytes, node))) sent.push(name);
  };
  return { context, windows, senders, sent, send };
}

test('a full window holds up neither a small step nor a step to another replica', () => {
  const { sent, send } = stage();
  send('a');
  send('b', 100);
  send('c', stepWindowBytes, 'n3');
  expect(sent).toEqual(['a', 'b', 'c']);
});

test('an answer opens the window for the sender that has waited longest, unless that one has left', () => {
  const { windows, senders, sent, send } = stage();
  for (const name of ['a', 'b', 'c'] as const) send(name);
  expect(sent).toEqual(['a']);
  windows.leave('n2', senders.b);
  windows.answered('n2', senders.a);
  expect(sent).toEqual(['a', 'c']);
});

test('a step without an answer leaves the window, and its retransmission waits behind the others', () => {
  const { context, windows, sent, send } = stage();
  for (const name of ['a', 'b', 'c'] as const) send(name);
  for (let round = 0; round < 3; round++) {
    context.nowMs += holderRetryMs;
    // A node ticks its agents before its windows.
    if (round === 0) send('a');
    windows.tick();
  }
  expect(sent).toEqual(['a', 'b', 'c', 'a']);
});

test('a window grows with what the replica confirms, and shrinks when it is idle', () => {
  const { context, windows, senders, sent, send } = stage();
  for (const name of ['a', 'b', 'c'] as const) send(name);
  windows.answered('n2', senders.a);
  expect(sent.splice(0)).toEqual(['a', 'b', 'c']);

  for (const name of ['b', 'c'] as const) windows.answered('n2', senders[name]);
  context.nowMs += holderRetryMs;
  for (const name of ['a', 'b', 'c'] as const) send(name);
  expect(sent).toEqual(['a']);
});

test('a large step stays in the window for longer, unless its connection has changed', () => {
  const { context, windows, sent, send } = stage();
  send('a', 1024 * 1024);
  send('b');
  context.nowMs += 2 * holderRetryMs;
  windows.tick();
  expect(sent).toEqual(['a']);
  windows.onConnectionChanged('n2');
  windows.tick();
  expect(sent).toEqual(['a', 'b']);
});
