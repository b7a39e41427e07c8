import { expect, test } from 'vitest';
import { EpochLineage } from '../../../../../sim/checkers/anytime/holders/epoch-lineage.ts';
import { activated, created, ledgerOf, placed, putHolder, report } from '../../planted.ts';

const holders = ['n1', 'n2', 'n3'];
const step = (epoch: number, sequence: number) => putHolder('a', epoch, epoch, sequence, '', 100 + sequence);

/** Step 9 of epoch 2 is only on n1, and epoch 4 on n2 continued from step 7. Then epoch 8 begins with `sequence`. */
function begin(sequence: number, { host = 'n3', isActive = true, isLossAccepted = false } = {}): void {
  const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders), activated(3, 'a', 2));
  const checker = new EpochLineage(ledger);
  checker.durable('n1', [step(2, 7), step(2, 9)]);
  ledger.reported('n1', placed(4, 'a', 'n2', 4, holders));
  checker.durable('n2', [step(4, 7)]);
  if (isActive) ledger.reported('n1', activated(5, 'a', 4));
  if (isLossAccepted) ledger.reported('n1', report(6, 'agentRecovered', { agent: 'a', from: 'n1' }));
  ledger.reported('n1', placed(8, 'a', host, 8, holders));
  checker.durable('n3', [step(8, sequence)]);
}

test('an epoch continues a step of the last active one, also one that is on no disk', () => {
  begin(7);
  begin(8);
});

test('an epoch that continues the steps of an earlier host is a violation', () => {
  expect(() => begin(9)).toThrow('n3 begins epoch 8 of a with step 9 of epoch 2, though epoch 4 was active since');
});

test('an epoch that never became active may be passed over', () => {
  begin(9, { isActive: false });
});

test('an operator may choose an earlier epoch, and an instance that continues may have repeated its steps', () => {
  begin(9, { isLossAccepted: true });
  begin(9, { host: 'n2' });
});
