import { expect, test } from 'vitest';
import { Entitled } from '../../../../../sim/checkers/anytime/access/entitled.ts';
import { type Holdings, joinKeys } from '../../../../../sim/world/credentials.ts';
import { joined, message, report, votersAre } from '../../planted.ts';

const holdings: Record<string, Partial<Holdings>> = {
  n1: { joinKeys: [joinKeys.first] },
  keyed: { joinKeys: [joinKeys.first] },
  heir: { host: 'n1' },
  intruder: { intruder: {} },
};

/** Feeds the checker these entries, after the founder n1 has joined. */
function after(...entries: [kind: string, node: string][]): Entitled {
  const checker = new Entitled((node) => ({ joinKeys: [], host: node, ...holdings[node] }));
  checker.reported('n1', votersAre(1, 'n1'));
  checker.reported('n1', joined(2, 'n1'));
  for (const [at, [kind, node]] of entries.entries()) checker.reported('n1', report(3 + at, kind, { node, key: node }));
  return checker;
}

const joins = (node: string): [string, string] => ['memberJoined', node];

test('an invitation, the join key, or a dead former id entitles a node', () => {
  const entitled = () =>
    after(['invitationRedeemed', 'guest'], joins('guest'), joins('keyed'), ['memberDead', 'n1'], joins('heir'));
  expect(entitled).not.toThrow();
});

test.each<[string, () => void]>([
  ['admits intruder, which has no invitation', () => after(joins('intruder'))],
  ['admits keyed, which has no invitation', () => after(['keyRotated', 'join'], joins('keyed'))],
  ['beside n1', () => after(joins('heir'))],
  ['has the later id heir', () => after(['memberDead', 'n1'], joins('heir'), joins('n1'))],
  ['was removed as n1', () => after(['memberRemoved', 'n1'], joins('heir'))],
  ['sends appendRequest to the intruder', () => after().sent('n1', 'c', message('appendRequest'), 'intruder')],
])('a violation: %s', (what, plant) => {
  expect(plant).toThrow(what);
});
