import { describe, expect, test } from 'vitest';
import { commandTaskId, taskLimits } from '../../../node/agents/model/task.ts';
import { inboxOf } from '../../../node/features/hub/protocol.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { Host } from '../../kernel/mail-host.ts';

const messages = (count: number) => Array.from({ length: count }, () => ({ to: 'b', task: 1 }));
/** By the share that tasks of clients may fill. */
const large = (share: number) => 'x'.repeat(limits.clientsMailboxBytesMax * share);
/** From another agent, a timer, and an answer. */
const given = ['~m:c:7-1-0-0', '~t:a:7-1-0', '~m:a:7-1-0-0-r'];

describe('capacity for the messages of a task', () => {
  test("a client's task is refused for now while too much is pending; tasks of agents and timers never do", () => {
    const host = new Host();
    expect(host.step('t1', { send: messages(taskLimits.messagesMax) })).toBeUndefined();
    expect(host.step('t2', { send: messages(1) })).toMatch(/^later: messages to other agents/);
    // Tasks that send nothing continue.
    expect(host.step('t3')).toBeUndefined();
    for (const task of given) expect(host.step(task, { send: messages(2) })).toBeUndefined();
    expect(host.step('t4', { send: messages(taskLimits.messagesMax + 1) })).toMatch(
      /257 messages to other agents, at most 256/,
    );
  });

  test("a client's task leaves half of the bytes to messages between agents", () => {
    const host = new Host();
    expect(host.step('t1', { send: [{ to: 'b', task: large(0.9) }] })).toBeUndefined();
    expect(host.step('t2', { send: [{ to: 'b', task: large(0.2) }] })).toMatch(/^later: bytes/);
    for (const task of given) expect(host.step(task, { send: [{ to: 'b', task: large(0.3) }] })).toBeUndefined();
    expect(host.told).toEqual([]);
    for (const task of given) expect(host.step(task, { send: [{ to: 'b', task: large(0.3) }] })).toMatch(/at most/);
    // Nobody waits for the answers to the last two.
    const dropped = { kind: 'letterDropped', details: { agent: 'a', to: 'b', code: 'taskFailed' } };
    expect(host.told).toMatchObject([dropped, dropped]);
    expect(host.step('t4', { send: [{ to: 'b', task: large(1) }] })).toMatch(/larger than 262144 bytes/);
    // A message that another node would refuse is not accepted here.
    expect(new Host().step(given[0] as string, { send: [{ to: 'b', task: large(1.2) }] })).toMatch(/larger than/);
  });

  test("a client's task can cancel or replace a timer however little capacity there is", () => {
    const host = new Host();
    const timer = { name: 'n', afterMs: 1, task: 1 };
    expect(host.step('t1', { send: [{ to: 'b', task: large(0.9) }], timers: [timer] })).toBeUndefined();
    expect(host.step(given[0] as string, { send: [{ to: 'b', task: large(0.3) }] })).toBeUndefined();
    expect(host.step('t2', { timers: [{ ...timer, name: 'another' }] })).toMatch(/^later: bytes/);
    expect(host.step('t3', { timers: [timer] })).toBeUndefined();
    expect(host.step('t4', { timers: [{ name: 'n', cancel: true }] })).toBeUndefined();
  });

  test("a client's task cannot exceed the number of timers by replacing a large timer with small ones", () => {
    const host = new Host();
    const timer = { name: 'n', afterMs: 1, task: large(0.3) };
    expect(host.step('t1', { send: [{ to: 'b', task: large(0.6) }], timers: [timer] })).toBeUndefined();
    expect(host.step(given[0] as string, { send: [{ to: 'b', task: large(0.6) }] })).toBeUndefined();
    const small = Array.from({ length: limits.timersMax + 1 }, (_, i) => ({ name: `s${i}`, afterMs: 1, task: 1 }));
    expect(host.step('t2', { timers: [{ name: 'n', cancel: true }, ...small] })).toMatch(/65 timers, at most 64/);
  });

  test("a client's task is refused for good beside repeating timers, and for now beside others", () => {
    const timers = (bounds: object) =>
      Array.from({ length: 3 }, (_, i) => ({ name: `n${i}`, afterMs: 1_000, task: large(0.3), ...bounds }));
    const send = [{ to: 'b', task: large(0.2) }];
    const [once, ever] = [new Host(), new Host()];
    expect(once.step('t1', { timers: timers({}) })).toBeUndefined();
    expect(once.step('t2', { send })).toMatch(/^later: bytes/);
    expect(ever.step('t1', { timers: timers({ everyMs: 1_000 }) })).toBeUndefined();
    expect(ever.step('t2', { send })).toMatch(/bytes, at most/);
  });
});

describe('capacity for the answers of a container', () => {
  const copy = (task: unknown) => ({ to: 'b', task, reply: 1 });
  const answer = (task: unknown) => ({ send: [{ to: 'c', task }] });
  const command = commandTaskId('1');
  const inbox = () => new Host(undefined, 0, inboxOf('bert'));

  test('a container that may send no more copies can still answer', () => {
    const host = inbox();
    const copies = Array.from({ length: taskLimits.messagesMax }, () => copy(1));
    expect(host.step(command, { send: copies })).toBeUndefined();
    expect(host.step(command, { send: [copy(1)] })).toMatch(/^later: messages to other agents/);
    expect(host.step(command, answer(1))).toBeUndefined();
  });

  test("answers get more bytes than copies, and leave some to the inbox's own tasks", () => {
    const host = inbox();
    expect(host.step(command, { send: [copy(large(0.9))] })).toBeUndefined();
    expect(host.step(command, { send: [copy(large(0.25))] })).toMatch(/^later: bytes/);
    expect(host.step(command, answer(large(0.25)))).toBeUndefined();
    expect(host.step(command, answer(large(0.25)))).toBeUndefined();
    expect(host.step(command, answer(large(0.25)))).toMatch(/^later: bytes/);
    expect(host.step(given[1] as string, answer(large(0.25)))).toBeUndefined();
  });

  test('the commands of other agents get no more capacity', () => {
    const host = new Host();
    expect(host.step(command, { send: messages(taskLimits.messagesMax) })).toBeUndefined();
    expect(host.step(command, answer(1))).toMatch(/^later/);
  });
});
