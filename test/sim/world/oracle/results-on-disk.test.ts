import { expect, test } from 'vitest';
import type { ReplicaChange } from '../../../../sim/engine/replica-logs.ts';
import { ResultsOnDisk, resultWritesIn } from '../../../../sim/world/oracle/results-on-disk.ts';
import { at, changeOf, putResult, resultOf } from '../../invariants/planted.ts';

const step = (epoch: number, sequence: number, task: string, previous = at(epoch, sequence - 1), sealedEpoch = epoch) =>
  changeOf('a', sealedEpoch, epoch, sequence, { previous, results: [resultOf(task, sequence)] });

function watching(): (node: string, change: ReplicaChange) => string[] {
  const disks = new ResultsOnDisk(({ task }) => task);
  return (node, change) => {
    const tasks: string[] = [];
    disks.replicaChanged(node, change, (_agent, _epoch, kept) => tasks.push(...kept));
    return tasks.sort();
  };
}

test('a step of a new epoch has the results that led to it, and none of an abandoned tail', () => {
  const kept = watching();
  expect(kept('n1', step(2, 1, 'first'))).toEqual(['first']);
  expect(kept('n1', step(2, 2, 'lost'))).toEqual(['lost']);
  expect(kept('n2', step(4, 2, 'later', at(2, 1)))).toEqual(['first', 'later']);
});

test('a step that comes after a higher seal is part of no epoch on that disk', () => {
  expect(watching()('n1', step(2, 1, 'first', at(2, 0), 3))).toEqual([]);
});

test('the results in a batch are found by agent', () => {
  const found = resultWritesIn([putResult('a', 't', 1), putResult('a~b', '~m:c:5-1-0-0', 2)]);
  expect(found.map(({ agent, result }) => `${agent} ${result.task}`)).toEqual(['a t', 'a~b ~m:c:5-1-0-0']);
});
