import { describe, expect, test } from 'vitest';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import { Random } from '../../../../sim/engine/random.ts';
import { TallyMessages, TallyTimers } from '../../../../sim/workloads/branches/messages.ts';
import { readTally, type TallyTask, tally } from '../../../../sim/workloads/branches/tally.ts';
import type { World } from '../../../../sim/world/world.ts';

describe('messages', () => {
  /** Task t of tally-1 sends tally-2 a message. */
  function messages(sender: Record<string, number>, receiver: Record<string, number>) {
    const watching: Observer[] = [];
    const world = { watch: (observer: Observer) => void watching.push(observer) } as unknown as World;
    const all = new TallyMessages(world);
    all.add('t', 'tally-1', 'tally-2');
    all.learn('tally-1', sender);
    all.learn('tally-2', receiver);
    return { all, watching };
  }

  describe('messages between autonomous agents', () => {
    test('the message has arrived if the task that sent it is in the history', () => {
      const { all } = messages({ t: 1 }, { 'letter-t': 1, own: 1 });
      expect(all.missing()).toBeUndefined();
      all.check();
    });

    test('a missing message is a violation, unless its task was dead-lettered', () => {
      const { all, watching } = messages({ t: 1 }, {});
      expect(all.missing()).toBe('tally-2 did not get letter-t of tally-1');
      const report = { index: 0, kind: 'taskSetAside', details: { agent: 'tally-2' } };
      for (const each of watching) each.reported?.('n1', report as never);
      expect(all.missing()).toBeUndefined();
    });

    test('a message of a task in a fork must not arrive', () => {
      expect(messages({}, {}).all.missing()).toBeUndefined();
      expect(() => messages({}, { 'letter-t': 1 }).all.check()).toThrow('tally-1 never did t');
    });

    test('a timer fires once if the task that set it is in the history, and never otherwise', () => {
      const withTimer = (counts: Record<string, number>) => {
        const { all } = messages(counts, {});
        all.addTimer('u', 'tally-1');
        return all;
      };
      withTimer({ u: 1, 'timer-u': 1 }).check();
      expect(withTimer({ u: 1 }).missing()).toBe('tally-1 did not get timer-u of tally-1');
      expect(() => withTimer({ u: 1, 'timer-u': 2 }).check()).toThrow('2 times');
      expect(() => withTimer({ 'timer-u': 1 }).check()).toThrow('never did u');
    });

    test('a message arrives once, even if both sides did the task', () => {
      expect(() => messages({ t: 1 }, { 'letter-t': 2 }).all.check()).toThrow('2 times');
      expect(() => messages({ t: 1 }, { 'letter-u': 1 }).all.check()).toThrow('not its');
    });
  });
});

describe('timers', () => {
  const set = { id: 't' };
  const fire = { id: 'timer-t' };
  const cancel = { id: 'cancel-timer-t', cancel: { id: 'timer-t', by: 't' } };

  /** Task t sets a timer that is to be cancelled, and the tally does these tasks. */
  function after(...tasks: TallyTask[]) {
    const watching: Observer[] = [];
    const world = { watch: (observer: Observer) => void watching.push(observer) } as unknown as World;
    const messages = new TallyMessages(world);
    const timers = new TallyTimers(
      world,
      new Random('timers'),
      { chance: 1, afterMsMax: 1, cancelChance: 1 },
      messages,
    );
    timers.draw('tally', 't');
    const agent = tally.start({} as never, undefined);
    for (const task of tasks) agent.handle(toBytes(JSON.stringify(task)));
    const { counts } = readTally(agent.state);
    messages.learn('tally', counts);
    const mailbox = { letters: [], timers: [{ name: 'timer-t', id: '~t:1', atMs: 0, task: fire }] };
    const checkStillSet = () => timers.checkMailbox('tally', counts, mailbox);
    return { watching, messages, check: () => timers.check('tally', counts), checkStillSet };
  }

  test('a timer that fires after its cancellation is a violation', () => {
    after(set, fire, cancel).check();
    expect(after(set, cancel, fire).check).toThrow('timer-t of tally fired after it was cancelled');
  });

  test('a timer need not fire if it was cancelled after it was set', () => {
    expect(after(set, cancel).messages.missing()).toBeUndefined();
    expect(after(cancel, set).messages.missing()).toBe('tally did not get timer-t of tally');
  });

  test('a cancelled timer may fire if its task ran again, or on a branch', () => {
    after(set, cancel, set, fire).check();
    const { watching, check } = after(set, cancel, fire);
    for (const each of watching) each.decided?.('n1', { agent: 'tally~b', task: 't' } as never);
    check();
  });

  test('a timer that has fired and is still set is a violation, unless its task ran again', () => {
    after(set).checkStillSet();
    after(set, fire, set).checkStillSet();
    expect(after(set, fire).checkStillSet).toThrow('has fired and is set again');
  });
});
