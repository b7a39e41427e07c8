import { expect, test } from 'vitest';
import type { Declared } from '../../../../../sim/agents/picky.ts';
import { JustPreemption } from '../../../../../sim/checkers/anytime/placement/just-preemption.ts';
import { eligibilityOf, ledgerOf, report } from '../../planted.ts';

function preempt(a: Partial<Declared>, agentsMax = 2): void {
  const ledger = ledgerOf();
  ledger.reported('n1', report(ledger.index + 1, 'agentsCreated', { agents: ['a', 'b'], type: 't' }));
  const b = { priority: 5, ports: [80], resources: { memory: 600 } };
  const eligibility = eligibilityOf(ledger, { a, b }, () => ({ agentsMax }));
  const placed = report(4, 'agentPlaced', { agent: 'a', host: 'n1', gaveWay: ['b'] });
  new JustPreemption(ledger, eligibility).reported('n1', placed);
}

test('a preemption without permission or without a higher priority is a violation', () => {
  preempt({ priority: 6, preempts: true, ports: [80] });
  expect(() => preempt({ priority: 6 })).toThrow('lets a preempt b, but it may not preempt');
  expect(() => preempt({ priority: 5, preempts: true })).toThrow('their priorities are 5 and 5');
});

test('the preemption of an agent that cannot be in the way is a violation', () => {
  const important = { priority: 6, preempts: true };
  preempt(important, 1);
  preempt({ ...important, resources: { memory: 600 } });
  preempt({ ...important, perNodeMax: 1 });
  preempt({ ...important, affinities: [{ kind: 'agent', to: 'b', weight: -100, required: true }] });
  expect(() => preempt({ ...important, ports: [81], resources: { licence: 1 } })).toThrow('compete for nothing on n1');
});
