import { expect, test } from 'vitest';
import { taskLimits } from '../../../../node/agents/model/task.ts';
import { writeResult } from '../../../../node/kernel/log/records.ts';
import { noBytes } from '../../../../node/lib/text.ts';
import { ForgottenResults } from '../../../../sim/world/oracle/results-on-disk.ts';

const { resultsMax } = taskLimits;
type Step = [instance: string, task: string, sequence: number];

/** How often task t of agent a may count after these steps, if its code began it `runs` times. */
function effectsMax(runs: number, ...steps: Step[]): number {
  const forgotten = new ForgottenResults(['a'], resultsMax);
  for (let run = 0; run < runs; run++) forgotten.began('n1', 'a', 't');
  for (const [instance, task, sequence] of steps)
    forgotten.durable('n1', [writeResult(instance, { task, sequence, ok: true, value: noBytes, valueDropped: false })]);
  return forgotten.effectsMax('t');
}

test('a task may count twice only if it ran again after its result was forgotten', () => {
  expect(effectsMax(2, ['a', 't', 1], ['a', 't', resultsMax + 1])).toBe(2);
  expect(effectsMax(2, ['a', 't', 1], ['a', 't', resultsMax], ['a', 'other', 3 * resultsMax])).toBe(1);
});

test('a task that ran once may not count twice, even if two merges adopt its result', () => {
  expect(effectsMax(1, ['a', 't', 1], ['a', 't', resultsMax + 1])).toBe(1);
});

test('a task of both sides may count twice only if the branch has forgotten it', () => {
  const both: Step[] = [
    ['a', 't', 5],
    ['a~b', 't', 6],
  ];
  expect(effectsMax(2, ...both, ['a~b', 'other', resultsMax + 5])).toBe(1);
  expect(effectsMax(2, ...both, ['a~b', 'other', resultsMax + 6])).toBe(2);
});

test('a listener hears of a second step of a task only if the first was forgotten by then', () => {
  const forgotten = new ForgottenResults(['a'], 8);
  const repeated: string[] = [];
  forgotten.onRepeated = (agent, task) => repeated.push(`${agent} ${task}`);
  for (const [task, sequence] of [
    ['t', 1],
    ['u', 2],
    ['t', 9],
    ['u', 9],
    ['t', 9],
  ] as const)
    forgotten.durable('n1', [writeResult('a', { task, sequence, ok: true, value: noBytes, valueDropped: false })]);
  const tried = { task: 'v', ok: false, value: noBytes, valueDropped: false };
  forgotten.durable('n1', [
    writeResult('a', { ...tried, sequence: 10, tries: 1 }),
    writeResult('a', { ...tried, sequence: 20 }),
  ]);
  expect(repeated).toEqual(['a t']);
});
