import { expect, test } from 'vitest';
import { CopiedBeforeActive } from '../../../../../sim/checkers/anytime/holders/copied-before-active.ts';
import { activated, created, ledgerOf, message, placed, putHolder } from '../../planted.ts';

/** Epoch 2 of an agent is placed on n1, n2 and n3. All are sealed, and these have its state. */
function copiedTo(...nodes: string[]): CopiedBeforeActive {
  const holders = ['n1', 'n2', 'n3'];
  const checker = new CopiedBeforeActive(ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders)));
  for (const node of holders) checker.durable(node, [putHolder('a', 2, 1, 7)]);
  for (const node of nodes) checker.durable(node, [putHolder('a', 2, 2, 7)]);
  return checker;
}

test.each([
  ['its host asks', (checker: CopiedBeforeActive) => checker.sent('n1', 'c', message('activate', { epoch: 2 }))],
  ['the log says so', (checker: CopiedBeforeActive) => checker.reported('n1', activated(3, 'a', 2))],
])('the state of an epoch must be on a majority of its holders when %s', (_when, activate) => {
  expect(() => activate(copiedTo('n1', 'n3'))).not.toThrow();
  expect(() => activate(copiedTo('n1', 'n4'))).toThrow('epoch 2 of a, whose state is on the disks of 1 of 3 holders');
});
