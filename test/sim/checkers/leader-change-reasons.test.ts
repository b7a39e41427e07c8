import { expect, test } from 'vitest';
import type { Report } from '../../../node/kernel/interface/effect.ts';
import { LeaderChangeReasons } from '../../../sim/checkers/leader-change-reasons.ts';

/** Watches n1 and n2, of which n1 leads term 2. */
function watch({ draining = false, hasUnheardMembers = false } = {}): LeaderChangeReasons {
  const members = new Map([['n1', { boot: 1, membership: 'alive' as const, draining }]]);
  return new LeaderChangeReasons({ members, leader: 'n1', term: 2 }, ['n1', 'n2'], hasUnheardMembers);
}

const report = (kind: string, details: object): Report => ({ kind, details }) as Report;

test.each([
  ['n1 is being drained', 3, { draining: true }, true],
  ['n1 is being drained', 3, {}, false],
  ['n1 reaches 50 % of the other nodes', 3, { hasUnheardMembers: true }, true],
  ['n1 reaches 50 % of the other nodes', 3, {}, false],
  ['chosen by an operator', 3, {}, true],
  ['chosen by an operator', 2, {}, false],
  ['', 3, { draining: true, hasUnheardMembers: true }, false],
])(
  'an election with the reason "%s" in term %d, in a world with %j, is excused: %s',
  (reason, term, world, isGiven) => {
    const reasons = watch(world);
    reasons.reported('n2', report('leaderElected', { leader: 'n2', term, reason }));
    expect(reasons.isGiven).toBe(isGiven);
  },
);

test.each([
  ['n2', true],
  ['n3', false],
])('a stop or a removal excuses an election only if it takes a node of the majority (%s)', (node, isGiven) => {
  const [stopped, removed] = [watch(), watch()];
  stopped.did(node, { type: 'exit', code: 0, reason: 'asked to stop' });
  removed.reported('n1', report('memberRemoved', { node }));
  expect([stopped.isGiven, removed.isGiven]).toEqual([isGiven, isGiven]);
});
