import { expect, test } from 'vitest';
import { CustomStrategy } from '../../../../../sim/checkers/anytime/placement/custom-strategy.ts';
import { Ledger } from '../../../../../sim/oracle/ledger.ts';
import { report } from '../../planted.ts';

function place(hasStrategies: boolean, strategy: string, scores: Record<string, number>): void {
  const ledger = new Ledger();
  ledger.leader = 'n1';
  const known = { strategyOf: () => 'faulty', hasStrategies: () => hasStrategies, leader: () => 'n1' };
  const decision = { strategy, ranked: Object.entries(scores).map(([node, score]) => ({ node, score })) };
  new CustomStrategy(ledger, known).reported('n1', report(4, 'agentPlaced', { agent: 'a', host: 'n3', decision }));
}

test('a decision by another strategy than the leader has is a violation', () => {
  place(false, 'least_loaded', { n1: 70 });
  expect(() => place(true, 'least_loaded', { n1: 70 })).toThrow('uses least_loaded in place of faulty');
  expect(() => place(false, 'faulty', { n1: 0 })).toThrow('uses faulty in place of least_loaded');
});

test('a wrong score or a wrong order of the nodes is a violation', () => {
  place(true, 'faulty', { n4: 100, n3: 50, n1: 0 });
  expect(() => place(true, 'faulty', { n3: 50, n2: Number.NaN })).toThrow('scores n2 with NaN in place of 0');
  expect(() => place(true, 'faulty', { n3: 50, n4: 100 })).toThrow('ranks n3 above n4');
});
