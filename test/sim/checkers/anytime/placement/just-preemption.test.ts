import { expect, test } from 'vitest';
import type { Declared } from '../../../../../sim/agents/picky.ts';
import { JustPreemption } from '../../../../../sim/checkers/anytime/placement/just-preemption.ts';
import { eligibilityOf, ledgerOf, report } from '../../planted.ts';

function preempt(a: Partial<Declared>): void {
  const checker = new JustPreemption(eligibilityOf(ledgerOf(), { a, b: { priority: 5 } }));
  checker.reported('n1', report(4, 'agentPlaced', { agent: 'a', gaveWay: ['b'] }));
}

test('a preemption without permission or without a higher priority is a violation', () => {
  preempt({ priority: 6, preempts: true });
  expect(() => preempt({ priority: 6 })).toThrow('lets a preempt b, but it may not preempt');
  expect(() => preempt({ priority: 5, preempts: true })).toThrow('their priorities are 5 and 5');
});
