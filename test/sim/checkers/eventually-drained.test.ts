import { expect, test } from 'vitest';
import { type Drain, expectDrainDone, mayWait } from '../../../sim/checkers/eventually-drained.ts';
import { Cluster } from '../cluster.ts';
import { created, joined, ledgerOf, placed, report } from './planted.ts';

const nodes = ['n1', 'n2', 'n3'];

/** Three voters, of which n1 is drained and has a replica of the agent `a` on n2. */
function mayWaitAfter(later: ReturnType<typeof report>[], changes: Partial<Drain> = {}): boolean {
  const ledger = ledgerOf(
    ...nodes.map((node, at) => joined(at + 1, node)),
    report(4, 'votersChanged', { voters: nodes }),
    created(5, 'a'),
    placed(6, 'a', 'n2', 6, nodes),
    report(7, 'drainBegun', { node: 'n1' }),
    ...later,
  );
  return mayWait({ ledger, node: 'n1', nonVoters: undefined, isLost: () => false, ...changes });
}

test('a drain must end if the others are a majority and the agents run on them', () => {
  expect(mayWaitAfter([])).toBe(false);
  expect(mayWaitAfter([placed(8, 'a', 'n2', 8, ['n2']), report(9, 'agentPending', { agent: 'a' })])).toBe(false);
});

test('a drain may wait for a majority without the node', () => {
  expect(mayWaitAfter([report(8, 'drainBegun', { node: 'n3' })])).toBe(true);
  expect(mayWaitAfter([], { nonVoters: new Set(['n3']) })).toBe(true);
});

test('a drain may wait for an agent that stays on the node, waits for another one, or has lost its state', () => {
  expect(mayWaitAfter([placed(8, 'a', 'n1', 8, nodes)])).toBe(true);
  expect(mayWaitAfter([report(8, 'agentPending', { agent: 'a' })])).toBe(true);
  expect(mayWaitAfter([], { isLost: () => true })).toBe(true);
});

test('a drain that is never shown as done is a violation', () => {
  const cluster = new Cluster('drain done', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world, simulation, leader } = cluster;
  const node = world.nodes.find((one) => simulation.ledger.othersOn(one, '').length === 0) ?? '';
  const drain = { ledger: simulation.ledger, node, nonVoters: undefined, isLost: () => false };
  expect(() => expectDrainDone(world, drain, 2_000, () => {})).toThrow(/within 2000 ms: the drain of n. is done/);
  cluster.ask(leader, { type: 'drain', node });
  expect(() => expectDrainDone(world, drain, 10_000, () => {})).not.toThrow();
});
