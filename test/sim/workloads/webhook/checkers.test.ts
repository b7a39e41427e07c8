import { expect, test } from 'vitest';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { EventLevel } from '../../../../node/kernel/model/event-codes.ts';
import { Notified } from '../../../../sim/workloads/webhook/workload.ts';

const event = (index: number, kind: string, text = kind): Report => ({ index, atMs: 0, kind, text, details: {} });
const log = [
  event(1, 'memberJoined'),
  event(2, 'webhookChanged'),
  event(3, 'kvChanged'),
  event(4, 'agentPlaced'),
  event(5, 'memberDead'),
];

/** A checker to which the whole log was reported, and whose receiver got the events with these indexes. */
function receiving(indexes: readonly number[], level: EventLevel = 'info'): Notified {
  const checker = new Notified(level);
  for (const report of log) checker.reported('n1', report);
  for (const index of indexes) checker.received(log[index - 1] as Report);
  return checker;
}

test('the receiver may get an event again, and needs none from before the webhook was on', () => {
  const checker = receiving([2, 4, 2, 4, 5]);
  checker.finish();
  expect(checker.isUpToDate).toBe(true);
  expect(receiving([2, 4]).isUpToDate).toBe(false);
});

test('an event that was skipped, overtaken or changed is a violation', () => {
  expect(() => receiving([2, 5]).finish()).toThrow('the receiver never got event 4: agentPlaced');
  expect(() => receiving([2, 5, 4])).toThrow('the receiver got event 4 first after event 5');
  const checker = receiving([2]);
  checker.received(event(4, 'agentPlaced', 'another text'));
  expect(() => checker.finish()).toThrow('the receiver got "another text" for event 4');
});

test('the receiver gets no change of a key, and nothing below its level', () => {
  expect(() => receiving([2, 3])).toThrow('the receiver got event 3 (kvChanged), which is not for it');
  expect(() => receiving([4], 'warn')).toThrow('the receiver got event 4 (agentPlaced)');
  expect(receiving([5], 'warn').isUpToDate).toBe(true);
});

test('a webhook that stays off is not up to date', () => {
  expect(new Notified('info').isUpToDate).toBe(false);
});
