import { expect, test } from 'vitest';
import { EnoughVoters } from '../../../../sim/checkers/anytime/enough-voters.ts';
import { votersAre } from '../planted.ts';

/** The voters change from one group to the next. */
function change(...groups: string[][]): void {
  const checker = new EnoughVoters();
  for (const [i, voters] of groups.entries()) checker.reported('n1', votersAre(i + 1, ...voters));
}

test('voters may be added, and removed if enough are left', () => {
  change(['n1', 'n2'], ['n1', 'n2', 'n3'], ['n1', 'n2', 'n3', 'n4'], ['n1', 'n2', 'n4']);
  change(['n1', 'n2'], ['n1']);
});

test('an operator may remove one of three voters, and no other one goes with that excuse', () => {
  const checker = new EnoughVoters();
  checker.asked('n1', 'q1', { type: 'removeNode', node: 'n2', removedBy: 'operator' });
  for (const [i, voters] of [
    ['n1', 'n2', 'n3'],
    ['n1', 'n3'],
    ['n1', 'n3', 'n4'],
  ].entries())
    checker.reported('n1', votersAre(i + 1, ...voters));
  expect(() => checker.reported('n1', votersAre(4, 'n1', 'n4'))).toThrow('removes n3');
});

test('one of three voters that is removed is a violation', () => {
  expect(() => change(['n1', 'n2', 'n3'], ['n1', 'n3'])).toThrow('entry 2 removes n2 from three voters');
});
