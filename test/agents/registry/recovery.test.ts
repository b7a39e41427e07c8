import { describe, expect, test } from 'vitest';
import { majorityOf } from '../../../consensus/quorum.ts';
import { hasRecoveryQuorum } from '../../../node/agents/registry/recovery.ts';
import { recoveryQuorumOf } from '../../../node/kernel/model/quorum.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';

const epoch = 7;
const agent = (holders: string[], more: Partial<AgentRecord> = {}) =>
  ({ active: { epoch, host: 'n1', boot: 1, holders }, ...more }) as AgentRecord;
const among =
  (...nodes: string[]) =>
  (node: string): boolean =>
    nodes.includes(node);

/** The number of set bits. */
const sizeOf = (set: number): number => [...set.toString(2)].filter((bit) => bit === '1').length;

describe('the number of replicas that must be sealed', () => {
  test.each([1, 2, 3, 4, 5])('of %i replicas as many are sealed as intersect every majority, and no more', (n) => {
    const sets = Array.from({ length: 2 ** n }, (_, set) => set);
    const majorities = sets.filter((set) => sizeOf(set) === majorityOf(n));
    const meetAll = (size: number): boolean =>
      sets.filter((set) => sizeOf(set) === size).every((sealed) => majorities.every((set) => (set & sealed) !== 0));
    expect(meetAll(recoveryQuorumOf(n))).toBe(true);
    expect(meetAll(recoveryQuorumOf(n) - 1)).toBe(false);
  });
});

describe('recovery without an operator', () => {
  test('half of the replicas are enough', () => {
    expect(hasRecoveryQuorum(agent(['n1', 'n2']), among('n2'))).toBe(true);
    expect(hasRecoveryQuorum(agent(['n1', 'n2']), among())).toBe(false);
    expect(hasRecoveryQuorum(agent(['n1', 'n2', 'n3']), among('n2'))).toBe(false);
    expect(hasRecoveryQuorum(agent(['n1', 'n2', 'n3', 'n4']), among('n2', 'n4'))).toBe(true);
    expect(hasRecoveryQuorum(agent(['n1', 'n2', 'n3', 'n4']), among('n2'))).toBe(false);
  });

  test('all remaining replicas are needed after a recovery of the cluster, since each may have what others lack', () => {
    const left = agent(['n1', 'n2'], { wentOnAt: epoch + 1 });
    expect(hasRecoveryQuorum(left, among('n2'))).toBe(false);
    expect(hasRecoveryQuorum(left, among('n1', 'n2'))).toBe(true);
    expect(hasRecoveryQuorum(agent(['n1', 'n2'], { wentOnAt: epoch - 1 }), among('n2'))).toBe(true);
  });

  test('an agent that never answered needs no state', () => {
    expect(hasRecoveryQuorum({ active: undefined }, among())).toBe(true);
  });
});
