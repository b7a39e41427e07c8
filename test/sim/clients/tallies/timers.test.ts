import { expect, test } from 'vitest';
import { toBytes } from '../../../../node/lib/text.ts';
import { readTally, type TallyTask, tally } from '../../../../sim/agents/tally.ts';
import { TallyMessages } from '../../../../sim/clients/tallies/messages.ts';
import { TallyTimers } from '../../../../sim/clients/tallies/timers.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import { Random } from '../../../../sim/engine/random.ts';
import type { World } from '../../../../sim/world/world.ts';

const set = { id: 't' };
const fire = { id: 'timer-t' };
const cancel = { id: 'cancel-timer-t', cancel: { id: 'timer-t', by: 't' } };

/** Task t sets a timer that is to be cancelled, and the tally does these tasks. */
function after(...tasks: TallyTask[]) {
  const watching: Observer[] = [];
  const world = { watch: (observer: Observer) => void watching.push(observer) } as unknown as World;
  const messages = new TallyMessages(world);
  const timers = new TallyTimers(world, new Random('timers'), { chance: 1, afterMsMax: 1, cancelChance: 1 }, messages);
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
