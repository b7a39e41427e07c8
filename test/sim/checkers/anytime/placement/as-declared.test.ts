import { expect, test } from 'vitest';
import { entryKinds } from '../../../../../consensus/entry.ts';
import { writeEntry } from '../../../../../node/kernel/log/records.ts';
import { AsDeclared } from '../../../../../sim/checkers/anytime/placement/as-declared.ts';
import { bytes, eligibilityOf, ledgerOf, report } from '../../planted.ts';

/** A log in which the group `g` has three agents and requires a GPU, which only n2 has. */
function logOf(partition?: string, clock = { nowMs: 0 }) {
  const nodes = eligibilityOf(ledgerOf(), {}, (node) => ({ capabilities: node === 'n2' ? ['gpu'] : [] }));
  const checker = new AsDeclared({
    group: 'g',
    offered: (node) => nodes.offered(node),
    raftIndexOf: (index) => index,
    nowMs: () => clock.nowMs,
  });
  let index = 0;
  const apply = (command: object, kind: string, details: Record<string, unknown>): void => {
    const data = bytes(JSON.stringify({ ...command, atMs: 1 }));
    index += 1;
    checker.durable('n1', [writeEntry({ index, term: 1, kind: entryKinds.command, data })]);
    checker.queued('n1', { type: 'report', report: report(index, kind, details) });
  };
  apply({ kind: 'groupSet', capabilities: ['gpu'] }, 'groupSet', { group: 'g', replicas: 3 });
  apply({ kind: 'agentsCreate', partition }, 'agentsCreated', { agents: ['g-1', 'g-2', 'g-3'] });
  return Object.assign(apply, { checker });
}

test('an agent with another partition policy than its group is a violation', () => {
  logOf('fenced');
  expect(() => logOf('autonomous')).toThrow('leaves g-1 autonomous, though its group is fenced');
});

test('the deletion of an older agent as surplus is a violation, unless a restore has hidden the ages', () => {
  const remove = (agent: string, surplusOf?: string, isRestored = false): void => {
    const apply = logOf();
    if (isRestored) apply({}, 'agentsRestoring', { agents: ['g-2'] });
    apply({ kind: 'groupScale' }, 'groupSet', { group: 'g', replicas: 2 });
    apply({ kind: 'agentDelete', surplusOf }, 'agentDeleted', { agent });
  };
  remove('g-3', 'g');
  remove('g-2');
  remove('g-2', 'g', true);
  expect(() => remove('g-2', 'g')).toThrow('deletes g-2 as surplus, though it is among the oldest 2');
});

test('a move against the requirements is a violation if it is for the group, or a drain had a suitable node', () => {
  const move = (target: string, why: object): void =>
    logOf()({ kind: 'migrationBegin', agent: 'g-1', target, ...why }, 'migrationBegun', { agent: 'g-1' });
  const drain = (reason: string) => ({ drains: true, decision: { ranked: [], rejected: [{ node: 'n2', reason }] } });
  move('n3', {});
  move('n2', drain('lacks npu'));
  move('n3', drain('is degraded'));
  expect(() => move('n3', drain('lacks npu'))).toThrow('drains g-1 to n3, which lacks gpu, though n2 suits');
  expect(() => move('n3', { group: 1 })).toThrow('moves g-1 for its group to n3, which lacks gpu');
});

test('a drain may pass over a suitable node that has lately suspected the host', () => {
  const drain = (accuser: string, afterMs: number): void => {
    const clock = { nowMs: 0 };
    const apply = logOf(undefined, clock);
    const body = { accuser, subject: 'n1', boot: 1, incarnation: 0, suspect: true, ttlMs: 5_000 };
    apply.checker.sent(accuser, 'c', { type: 'rumor', body });
    clock.nowMs = afterMs;
    const move = { agent: 'g-1', target: 'n3', drains: true, decision: { ranked: [{ node: 'n2' }], rejected: [] } };
    apply({ kind: 'migrationBegin', ...move }, 'migrationBegun', { agent: 'g-1', host: 'n1' });
  };
  drain('n2', 5_000);
  expect(() => drain('n2', 20_000)).toThrow('though n2 suits');
  expect(() => drain('n3', 5_000)).toThrow('though n2 suits');
});
