import { describe, expect, test } from 'vitest';
import type { Address } from '../../../../node/agents/model/mailbox.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import type { DeskState, Heard } from '../../../../sim/workloads/messaging/desk.ts';
import { DeskMessages, lastId } from '../../../../sim/workloads/messaging/desk-messages.ts';
import type { World } from '../../../../sim/world/world.ts';

const agents = ['desk-1', 'desk-2', 'booth-1', 'booth-2'];
const nothing: DeskState = { counts: {}, occasions: {}, timers: {}, heard: {} };
const stateOf = (more: Partial<DeskState> = {}): DeskState => ({ ...nothing, ...more });

/** What four agents did; the test sets the clock of each host. */
class Told {
  readonly watching: Observer[] = [];
  readonly lost = new Set<string>();
  readonly messages: DeskMessages;
  nowMs = 0;

  constructor() {
    const wallMs = (): number => this.nowMs;
    const world = {
      watch: (observer: Observer) => void this.watching.push(observer),
      host: () => ({ clock: { wallMs } }),
      get nowMs() {
        return wallMs();
      },
    } as unknown as World;
    this.messages = new DeskMessages(world, {
      types: new Map([
        ['desk', agents.slice(0, 2)],
        ['booth', agents.slice(2)],
      ]),
      topics: new Map(['notes', 'extra'].map((topic) => [topic, agents.slice(2)] as const)),
      lastOwners: () => ['booth-2'],
      hostOf: () => 'n1',
      wasLost: (agent) => this.lost.has(agent),
    });
  }

  sent(id: string, to: Address): this {
    this.messages.send(id, `by-${id}`, 'desk-1', to);
    return this;
  }

  /** The first desk did the tasks that send messages; `counts`: what each agent has besides. */
  learn(counts: Record<string, Record<string, number>>, more: Record<string, Partial<DeskState>> = {}): this {
    const by = Object.fromEntries(['a', 'b', 't'].map((id) => [`by-${id}`, 1]));
    for (const agent of agents) {
      const all = { ...(agent === 'desk-1' && by), ...counts[agent] };
      this.messages.learn(agent, stateOf({ counts: all, ...more[agent] }));
    }
    return this;
  }
}

describe('messages to one agent of a type', () => {
  const sent = (): Told => new Told().sent('a', { type: 'booth' });

  test('the message reaches one agent of the type', () => {
    expect(sent().learn({}).messages.missing()).toBe('a of desk-1 has come to nobody');
    const { messages } = sent().learn({ 'booth-2': { a: 1 } });
    expect(messages.missing()).toBeUndefined();
    messages.check();
  });

  test('a message that reaches another type, two agents, or one twice is a violation', () => {
    expect(() =>
      sent()
        .learn({ 'desk-2': { a: 1 } })
        .messages.check(),
    ).toThrow('which is not for it');
    expect(() =>
      sent()
        .learn({ 'booth-1': { a: 1 }, 'booth-2': { a: 1 } })
        .messages.check(),
    ).toThrow('one of them');
    expect(() =>
      sent()
        .learn({ 'booth-1': { a: 2 } })
        .messages.check(),
    ).toThrow('2 times');
  });

  test('a message that no step of its sender sent is a violation', () => {
    const told = new Told();
    told.messages.send('a', 'never', 'desk-1', { type: 'booth' });
    expect(told.learn({}).messages.missing()).toBeUndefined();
    expect(() => told.learn({ 'booth-1': { a: 1 } }).messages.check()).toThrow('never did never');
  });

  test('a message of an agent with an accepted loss may be missing', () => {
    const told = sent().learn({});
    told.lost.add('desk-1');
    expect(told.messages.missing()).toBeUndefined();
  });
});

describe('messages with a deadline', () => {
  const once = { deadLettered: 0, outcomes: 1, isReversed: false };
  function sent(ttlMs?: number, asks = true): Told {
    const told = new Told();
    told.messages.send('a', 'by-a', 'desk-1', { type: 'booth' }, asks, ttlMs === undefined ? {} : { ttlMs });
    return told;
  }
  function expire(told: Told, atMs: number): void {
    told.nowMs = atMs;
    const payload = toBytes(JSON.stringify({ reply: 'a', ok: false, error: { code: 'deadlineExceeded' } }));
    for (const each of told.watching) each.decided?.('n1', { task: '~m:desk-1:1-1-0-0-r', payload } as never);
  }

  test('a message that has expired is still owed, since operators retry it', () => {
    const missing = (a: Heard) =>
      sent(200)
        .learn({}, { 'desk-1': { heard: { a } } })
        .messages.missing();
    expect(missing({ ...once, outcomes: 0, expiries: 1 })).toBe('a of desk-1 has come to nobody');
    expect(missing(once)).toBe('a of desk-1 has come to nobody');
    expect(sent(200, false).learn({}).messages.missing()).toBe('a of desk-1 has come to nobody');
  });

  test('an expiry before the deadline, or without one, is a violation', () => {
    expire(sent(200), 200);
    expect(() => expire(sent(200), 100)).toThrow('expired after 100 of 200 ms');
    expect(() => expire(sent(), 100)).toThrow('has no deadline');
  });
});

describe('messages that want an answer', () => {
  const once = { deadLettered: 0, outcomes: 1, isReversed: false };
  /** The booth did the task; the desk got this many answers. */
  function heard(a?: Heard): DeskMessages {
    const told = new Told();
    told.messages.send('a', 'by-a', 'desk-1', { type: 'booth' }, true);
    const more = a === undefined ? {} : { 'desk-1': { counts: { 'by-a': 1 }, heard: { a } } };
    return told.learn({ 'booth-1': { a: 1 } }, more).messages;
  }

  test('the outcome is reported once, after at most one report that the message was dead-lettered', () => {
    expect(heard().missing()).toBe('desk-1 got no outcome of a');
    expect(heard({ ...once, deadLettered: 1, outcomes: 0 }).missing()).toBe('desk-1 got no outcome of a');
    for (const deadLettered of [0, 1]) {
      const messages = heard({ ...once, deadLettered });
      expect(messages.missing()).toBeUndefined();
      messages.check();
    }
    expect(() => heard({ ...once, outcomes: 2 }).check()).toThrow('2 outcomes of a');
    expect(() => heard({ ...once, deadLettered: 2 }).check()).toThrow('2 reports that it was dead-lettered');
    expect(() => heard({ ...once, deadLettered: 1, isReversed: true }).check()).toThrow(
      'the last one after an outcome',
    );
  });

  test('the receiver is asked again once an operator retried its task', () => {
    const told = new Told().sent('a', { type: 'booth' }).learn({});
    const report = { kind: 'taskSetAside', details: { agent: 'booth-1', task: '~m:x' } };
    for (const each of told.watching) each.reported?.('n1', report as never);
    expect(told.messages.missing()).toBeUndefined();
    told.messages.retried('booth-1', '~m:x');
    expect(told.messages.missing()).toBe('a of desk-1 has come to nobody');
  });
});

test('messages with one key reach always the same agent', () => {
  const sent = (): Told => new Told().sent('a', { type: 'booth', key: 'k' }).sent('b', { type: 'booth', key: 'k' });
  sent()
    .learn({ 'booth-1': { a: 1, b: 1 } })
    .messages.check();
  expect(() =>
    sent()
      .learn({ 'booth-1': { a: 1 }, 'booth-2': { b: 1 } })
      .messages.check(),
  ).toThrow('by the key booth k');
});

test('a published task reaches each agent with the topic', () => {
  const sent = (): Told => new Told().sent('a', { topic: 'notes' });
  expect(
    sent()
      .learn({ 'booth-1': { a: 1 } })
      .messages.missing(),
  ).toBe('a of desk-1 has come to booth-1');
  const { messages } = sent().learn({ 'booth-1': { a: 1 }, 'booth-2': { a: 1 } });
  expect(messages.missing()).toBeUndefined();
  messages.check();
  expect(() =>
    sent()
      .learn({ 'desk-2': { a: 1 } })
      .messages.check(),
  ).toThrow('not for it');
});

test('a task published to a changing topic never reaches an agent without it, and in the end all with it', () => {
  const sent = (): Told => new Told().sent('a', { topic: 'extra' });
  expect(sent().learn({}).messages.missing()).toBeUndefined();
  sent()
    .learn({ 'booth-1': { a: 1 } })
    .messages.check();
  expect(() =>
    sent()
      .learn({ 'desk-2': { a: 1 } })
      .messages.check(),
  ).toThrow('not for it');
  const last = (counts: Record<string, Record<string, number>>): DeskMessages => {
    const told = new Told();
    told.messages.send(lastId, 'by-t', 'desk-1', { topic: 'extra' });
    return told.learn(counts).messages;
  };
  expect(last({}).missing()).toBe('published-last of desk-1 has come to nobody');
  expect(last({ 'booth-2': { [lastId]: 1 } }).missing()).toBeUndefined();
  expect(() => last({ 'booth-1': { [lastId]: 1 } }).check()).toThrow('not for it');
});

describe('a timer', () => {
  const set = { name: 'x', id: 'at' };

  test('a timer for a time of day is due once the clock of the host is past it', () => {
    const told = new Told();
    told.messages.set('by-t', 'desk-1', { ...set, atMs: 5_000 });
    told.learn({}, { 'desk-1': { counts: { 'by-t': 1 }, timers: { x: 'at' } } });
    expect(told.messages.missing()).toBeUndefined();
    told.nowMs = 10_000;
    expect(told.messages.missing()).toBe('at of desk-1 does not fire');
    told.learn({}, { 'desk-1': { counts: { 'by-t': 1, at: 1 }, timers: { x: 'at' } } });
    expect(told.messages.missing()).toBeUndefined();
    told.learn({}, { 'desk-1': { counts: { 'by-t': 1, at: 2 } } });
    expect(() => told.messages.check()).toThrow('2 times');
  });

  test('a timer for a time of day that fires early is a violation', () => {
    const told = new Told();
    told.messages.set('by-t', 'desk-1', { ...set, atMs: 5_000 });
    const payload = new TextEncoder().encode('{"id":"at"}');
    const begin = (): void => {
      for (const each of told.watching) each.decided?.('n1', { task: '~t:desk-1:1-1-0', payload } as never);
    };
    told.nowMs = 4_000;
    expect(begin).toThrow('1000 ms before its time');
    told.nowMs = 5_000;
    begin();
    for (const each of told.watching) each.acted?.({ kind: 'fault', node: 'n1', text: 'its wall clock steps' });
    told.nowMs = 0;
    begin();
  });

  test('a repeating timer continues, once each time, and not too often', () => {
    const told = new Told();
    told.messages.set('by-t', 'desk-1', { ...set, afterMs: 0, everyMs: 1_000 });
    const learn = (count: number, doubled = false): void => {
      const occasions = { at: { count, last: count, doubled } };
      told.learn({}, { 'desk-1': { counts: { 'by-t': 1 }, timers: { x: 'at' }, occasions } });
    };
    told.nowMs = 10_000;
    learn(10);
    told.messages.beginToWatch();
    expect(told.messages.missing()).toBe('at of desk-1 does not fire');
    learn(11);
    expect(told.messages.missing()).toBeUndefined();
    told.messages.check();
    learn(11, true);
    expect(() => told.messages.check()).toThrow('twice for one occasion');
    learn(30);
    expect(() => told.messages.check()).toThrow('fired 30 times');
  });
});
