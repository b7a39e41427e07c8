import { expect, test } from 'vitest';
import { AllOrNone } from '../../../../../sim/checkers/anytime/placement/all-or-none.ts';
import { created, eligibilityOf, joined, ledgerOf, placed } from '../../planted.ts';

function placeOneOf(gang: number): void {
  const ledger = ledgerOf(joined(1, 'n1'), joined(2, 'n2'), created(3, 'a'));
  const checker = new AllOrNone(ledger, eligibilityOf(ledger, { a: { gang, resources: { memory: 400 } } }));
  checker.reported('n1', placed(4, 'a', 'n1', 4, ['n1']));
}

test('the placement of an agent whose gang is too large for the nodes is a violation', () => {
  placeOneOf(4);
  expect(() => placeOneOf(5)).toThrow('entry 4 places a, but only 4 of its gang of 5 fit');
});
