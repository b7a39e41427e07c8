import { expect, test } from 'vitest';
import { SweepHold } from '../../../node/agents/hosting/sweep-hold.ts';

const minuteMs = 60_000;
const dayMs = 24 * 60 * minuteMs;

function stage() {
  const context = { nowMs: 0 };
  const member = { node: 'n2', membership: 'alive' };
  const branches: object[] = [];
  const state = { members: new Map([['n2', member]]), agents: new Map([['a', { branches }]]) };
  const hold = new SweepHold(context, state as never);
  const holdsAfter = (ms: number): boolean => {
    context.nowMs += ms;
    hold.tick();
    return hold.holds({ agent: 'a', partition: 'autonomous' });
  };
  expect([holdsAfter(0), hold.holds({ agent: 'a' }), holdsAfter(minuteMs)]).toEqual([true, false, false]);
  return { member, branches, holdsAfter };
}

test('results stay while a member is away, until it has reported its branches and these have ended', () => {
  const { member, branches, holdsAfter } = stage();
  member.membership = 'dead';
  expect([holdsAfter(1), holdsAfter(3 * dayMs)]).toEqual([true, true]);
  member.membership = 'alive';
  expect(holdsAfter(1_000)).toBe(true);
  branches.push({});
  expect(holdsAfter(30 * dayMs)).toBe(true);
  branches[0] = { end: { outcome: 'forked' } };
  expect(holdsAfter(1)).toBe(false);
});

test('a member that never comes back holds results for a week', () => {
  const { member, holdsAfter } = stage();
  member.membership = 'dead';
  expect([holdsAfter(1), holdsAfter(6 * dayMs), holdsAfter(dayMs)]).toEqual([true, true, false]);
});
