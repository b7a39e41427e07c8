import { expect, test } from 'vitest';
import type { EffectOf } from '../../../../../node/kernel/interface/effect.ts';
import type { StatusView } from '../../../../../node/kernel/interface/operation.ts';
import { ShutOut } from '../../../../../sim/checkers/anytime/access/shut-out.ts';
import { forgedTask } from '../../../../../sim/world/stolen-node.ts';
import { joined, message, placed, report, votersAre } from '../../planted.ts';

/** n1 has applied the removal of n3 at index 5. */
function afterRemoval(): ShutOut {
  const checker = new ShutOut();
  checker.reported('n1', report(5, 'memberRemoved', { node: 'n3' }));
  return checker;
}

const probe = message('probe');
const status = { nodes: [{ id: 'n3', removed: true, load: {} }] } as StatusView;

test('earlier entries may name a removed node, and a process that does not know yet may talk to it', () => {
  const checker = afterRemoval();
  checker.reported('n2', votersAre(3, 'n1', 'n2', 'n3'));
  checker.sent('n2', 'c', probe, 'n3');
  checker.ended('n1');
  checker.sent('n1', 'c', probe, 'n3');
});

test.each<[string, (checker: ShutOut) => void]>([
  ['has n3 as node', (checker) => checker.reported('n1', joined(6, 'n3'))],
  ['has n3 as voters', (checker) => checker.reported('n1', votersAre(6, 'n1', 'n3'))],
  ['has n3 as holders', (checker) => checker.reported('n1', placed(6, 'a', 'n1', 6, ['n1', 'n3']))],
  ['n1 sends probe to n3', (checker) => checker.sent('n1', 'c', probe, 'n3')],
  ['n1 dials n3', (checker) => checker.did('n1', { type: 'dial', node: 'n3', addresses: [] })],
  ['n1 runs a task', (checker) => checker.decided('n1', { task: forgedTask } as EffectOf<'runTask'>)],
  ['has a load report', (checker) => checker.answered('n1', 'q', { type: 'status' }, { ok: true, result: status })],
])('a violation after a removal: %s', (what, plant) => {
  expect(() => plant(afterRemoval())).toThrow(what);
});
