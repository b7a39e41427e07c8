import { describe, expect, test } from 'vitest';
import { TallyMessages } from '../../../../sim/clients/tallies/messages.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import type { World } from '../../../../sim/world/world.ts';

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

  test('a task that was forgotten and done again may send its message again', () => {
    messages({ t: 2 }, { 'letter-t': 2 }).all.check(() => 3);
    expect(() => messages({ t: 2 }, { 'letter-t': 3 }).all.check(() => 3)).toThrow('3 times');
    expect(() => messages({ t: 2 }, { 'letter-t': 2 }).all.check()).toThrow('2 times');
    expect(messages({ t: 2 }, {}).all.missing()).toBeDefined();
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
