import { expect, test } from 'vitest';
import { declaredBy, type PickySet } from '../../../../sim/clients/placement/picky-sets.ts';
import { Placed } from '../../../../sim/clients/placement/placed.ts';
import { activated, eligibilityOf, joined, ledgerOf, placed, report } from '../../checkers/planted.ts';

type Hosts = Record<string, string | undefined>;

const port = { capabilities: [], ports: [80] };
const onN2 = { kind: 'node', to: 'n2', weight: 1 } as const;

/** Nodes n1 and n2 are sites of their own. The agents a… are of the set; `low` has the port and the lowest priority. */
function judge(more: Partial<PickySet>, hosts: Hosts): string | undefined {
  const set = { type: 'a', count: 2, strategy: '', holders: 1, priority: 5, needs: port, ...more };
  const reports = Object.entries(hosts).flatMap(([agent, host], at) => {
    const index = 10 * (at + 1);
    const made = report(index, 'agentsCreated', { agents: [agent], type: agent[0] });
    return host
      ? [made, placed(index + 1, agent, host, index + 1, [host]), activated(index + 2, agent, index + 1)]
      : made;
  });
  const ledger = ledgerOf(joined(1, 'n1'), joined(2, 'n2'), ...reports);
  const declared = { a1: declaredBy(set), a2: declaredBy(set), low: { ...port, priority: 0 } };
  const eligibility = eligibilityOf(ledger, declared, (site) => ({ site }));
  const checks = new Placed(ledger, eligibility, () => true);
  return checks.whatWaits(set, () => false) ?? checks.whatIsMisplaced(set);
}

const none = undefined;

test.each<[string, Partial<PickySet>, Hosts, Hosts]>([
  ['a2 waits, though n2 can take it', {}, { a1: 'n1', a2: none, low: 'n2' }, { a1: 'n1', a2: none }],
  ['the deployment of a is refused, though n1 can take an agent', {}, { a1: 'n1' }, {}],
  ['group a has 1 of 2 agents', { isGroup: true }, { a1: 'n1', a2: 'n2' }, { a1: 'n1' }],
  [
    'a1 waits, though there is room for its gang of 2',
    { together: true },
    { a1: none, a2: none, low: 'n1' },
    { a1: none, a2: none },
  ],
  [
    'a2 waits, though it can preempt agents on n2',
    { preempts: true },
    { a1: 'n1', a2: 'n2', low: none },
    { a1: 'n1', a2: none, low: 'n2' },
  ],
  [
    'a1 stays on n1, though only nodes like n2',
    { later: { ...onN2, required: true } },
    { a1: 'n1', low: 'n2' },
    { a1: 'n1' },
  ],
  [
    'the sites have 2, 0 agents of a',
    { needs: { capabilities: [], spread: { skewMax: 1 } } },
    { a1: 'n1', a2: 'n2' },
    { a1: 'n1', a2: 'n1' },
  ],
  ['though n2 meets its preference', { needs: { ...port, affinities: [onN2] } }, { a1: 'n1', low: 'n2' }, { a1: 'n1' }],
])('a violation: %s', (wrong, set, right, planted) => {
  expect(judge(set, right)).toBeUndefined();
  expect(judge(set, planted)).toContain(wrong);
});
