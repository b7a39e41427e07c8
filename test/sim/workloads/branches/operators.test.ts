import { expect, test } from 'vitest';
import type { BranchEntry } from '../../../../node/agents/model/branch.ts';
import { agentErrors } from '../../../../node/agents/model/errors.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../../node/kernel/model/errors.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import { Random } from '../../../../sim/engine/random.ts';
import { ForkOperator } from '../../../../sim/workloads/branches/operators.ts';
import type { World } from '../../../../sim/world/world.ts';

const read = { ok: true, result: { state: toBytes('{"counts":{"t":1}}') } };
const listed = [{ id: 'b1', number: 1 }] as BranchEntry[];

/** The operator learns of fork b1 and gets these outcomes. A request without an outcome stays open. */
function operatorWith(outcomes: Partial<Record<Operation['type'], object>>): ForkOperator {
  const watching: Observer[] = [];
  const world = {
    random: new Random('1'),
    nodes: ['n1'],
    timeline: { after: (_ms: number, run: () => void) => run() },
    act: () => {},
    watch: (observer: Observer) => void watching.push(observer),
    request: (_node: string, { type }: Operation, done: (asked: object) => void) =>
      outcomes[type] && done({ outcome: outcomes[type] }),
  };
  const operator = new ForkOperator(world as unknown as World, { thinkMsMax: 1 }, ['tally'], () => false);
  const report = { kind: 'branchEnded', details: { agent: 'tally', branch: 'b1', number: 1, outcome: 'forked' } };
  for (const each of watching) each.reported?.('n1', report as never);
  return operator;
}

test('a saved state stands in for its fork, and other forks are still to be read', () => {
  expect(operatorWith({}).unsaved('tally', listed)).toEqual(listed);
  const operator = operatorWith({ fork: read });
  expect([operator.saved('tally'), operator.unsaved('tally', listed)]).toEqual([[{ t: 1 }], []]);
});

test('a fork that is listed after its deletion is a violation', () => {
  const operator = operatorWith({ fork: read, forkDelete: { ok: true } });
  expect(() => operator.unsaved('tally', listed)).toThrow('which an operator deleted');
});

test('a fork that is unknown before its deletion is a violation', () => {
  const unknown = refusal(agentErrors.forkUnknown({ agent: 'tally', fork: 'b1' }));
  expect(() => operatorWith({ fork: unknown })).toThrow('a fork is gone before its deletion');
});
