import { expect, test } from 'vitest';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import { StableUnderLoad } from '../../../../sim/workloads/burst/workload.ts';

const report = (kind: string, details: object): Report => ({ index: 0, kind, text: '', details }) as Report;
const suspicion = report('nodeSuspected', { node: 'n2' });
const election = (term: number): Report => report('leaderElected', { leader: 'n2', term, reason: 'no heartbeat' });

test('a suspicion is a violation only during the burst', () => {
  const checker = new StableUnderLoad();
  checker.reported('n1', suspicion);
  checker.begin(3);
  expect(() => checker.reported('n1', suspicion)).toThrow('n1 suspects the healthy node n2');
  checker.end(0, 0);
  checker.reported('n1', suspicion);
});

test('a new term is a violation, and a late report of the current one is not', () => {
  const checker = new StableUnderLoad();
  checker.begin(3);
  checker.reported('n1', election(3));
  expect(() => checker.reported('n1', election(4))).toThrow('n2 replaces a healthy leader');
});

test('data that is sent twice is a violation', () => {
  const checker = new StableUnderLoad();
  checker.end(1_200, 1_000);
  expect(() => checker.end(2_000, 1_000)).toThrow('the nodes send 2000 bytes where 1000 are necessary');
});
