import { expect, test } from 'vitest';
import { declaredBy, type PickySet } from '../../../../sim/workloads/placement/picky-sets.ts';
import { Placed } from '../../../../sim/workloads/placement/placed.ts';
import { activated, eligibilityOf, joined, ledgerOf, placed, report } from '../../invariants/planted.ts';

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

/** The majority is n1 and n2. The agent a1 was on n3, and a2 is on n1. */
function judgeMajority(later: ReturnType<typeof report>[], needs: PickySet['needs'] = port, hasState = true) {
  const set = { type: 'a', count: 2, strategy: '', holders: 1, priority: 5, needs };
  const ledger = ledgerOf(
    ...[1, 2, 3].map((index) => joined(index, `n${index}`)),
    report(4, 'agentsCreated', { agents: ['a1', 'a2'], type: 'a' }),
    placed(5, 'a1', 'n3', 5, ['n3']),
    activated(6, 'a1', 5),
    placed(7, 'a2', 'n1', 7, ['n1']),
    activated(8, 'a2', 7),
    ...later,
  );
  const eligibility = eligibilityOf(ledger, { a1: declaredBy(set), a2: declaredBy(set) });
  return new Placed(ledger, eligibility, () => true).whatWaitsIn(set, {
    nodes: ['n1', 'n2'],
    hasState: () => hasState,
  });
}

const dead = report(10, 'memberDead', { node: 'n3', boot: 1 });

test('an agent of a dead node must run on a node of the bare majority on which it fits', () => {
  expect(judgeMajority([dead])).toBe('a1 waits, though n2 can take it');
  expect(judgeMajority([dead, placed(11, 'a1', 'n2', 11, ['n2']), activated(12, 'a1', 11)])).toBeUndefined();
});

test('an agent may wait in a bare majority without its state, without capacity, or while a member is unheard', () => {
  expect(judgeMajority([dead], port, false)).toBeUndefined();
  expect(judgeMajority([dead, report(11, 'drainBegun', { node: 'n2' })])).toBeUndefined();
  expect(judgeMajority([])).toBeUndefined();
});

test('an agent may wait in a bare majority while the agent that it has to be with waits', () => {
  const beside = { capabilities: [], affinities: [{ kind: 'type', to: 'a', weight: 1, required: true } as const] };
  expect(judgeMajority([dead], beside)).toBe('a1 waits, though n1 can take it');
  expect(judgeMajority([dead, report(11, 'agentPending', { agent: 'a2' })], beside)).toBeUndefined();
});

const gang = (type: string, priority: number): PickySet => ({
  type,
  priority,
  count: 1,
  strategy: '',
  holders: 1,
  needs: port,
});

/** The checks after the agents `low` and `high` were created, and this one was placed; it is not active yet. */
function afterPlacing(agent: string): Placed {
  const made = ['low', 'high'].map((type, at) => report(2 + at, 'agentsCreated', { agents: [type], type }));
  const ledger = ledgerOf(joined(1, 'n1'), ...made, placed(4, agent, 'n1', 4, ['n1']));
  return new Placed(ledger, eligibilityOf(ledger, {}), () => true);
}

test('a gang that is placed while a more important one waits is a violation', () => {
  const gangs = [gang('low', 0), gang('high', 9)];
  expect(afterPlacing('high').whatHasOvertaken(gangs)).toBeUndefined();
  expect(afterPlacing('low').whatHasOvertaken(gangs)).toMatch('low got the room for which high waits');
});

test('an agent that was placed and does not run is a violation, unless its state is lost', () => {
  const checks = afterPlacing('low');
  expect(checks.whatHasStopped(gang('low', 0), () => false)).toMatch('low has stopped, though n1');
  expect(checks.whatHasStopped(gang('low', 0), () => true)).toBeUndefined();
  expect(checks.whatHasStopped(gang('high', 9), () => false)).toBeUndefined();
});
