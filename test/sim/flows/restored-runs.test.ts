import { expect, test } from 'vitest';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { RestoredRuns } from '../../../sim/flows/checkers/restored-runs.ts';

const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
const lines = [
  '1 {"t":"started","atMs":0,"id":"unfinished"}',
  '1 {"t":"opened","atMs":0,"key":"1","kind":"step","name":"completed"}',
  '1 {"t":"closed","atMs":0,"key":"1","value":"7"}',
  '1 {"t":"opened","atMs":0,"key":"2","kind":"step","name":"failed"}',
  '1 {"t":"closed","atMs":0,"key":"2","error":{"name":"Broken","message":""}}',
  '1 {"t":"opened","atMs":0,"key":"3","kind":"step","name":"open"}',
  '2 {"t":"started","atMs":0,"id":"finished"}',
  '2 {"t":"ended","atMs":1,"status":"succeeded","value":""}',
];

function restored() {
  const journal = new Journal({ agent: 'flow', type: 'flow', nowMs: () => 0 });
  journal.restore(toBytes(`${lines.join('\n')}\n`));
  return { checker: new RestoredRuns([...journal.runs.values()]), run: journal.runs.get('unfinished')! };
}

test('the checker reports a completed step that runs again, and accepts one that failed or was open', () => {
  const { checker } = restored();
  const tryOf = (step: string) => () => checker.tried({ type: 'tried', at, step, key: 'k' });
  expect(tryOf('completed')).toThrow('completed is completed in the backup, and n1 does it again');
  expect(tryOf('failed')).not.toThrow();
  expect(tryOf('open')).not.toThrow();
});

test('the checker reports a replay that gets another value than the backup has', () => {
  const { checker } = restored();
  const see = (value: string) => () => checker.saw({ type: 'saw', at, action: 'completed', value });
  expect(see('8')).toThrow('completed has 7 in the backup, and gives 8 on n1');
  expect(see('7')).not.toThrow();
});

test('the checker waits for an unfinished run until it has ended, and reports one that is missing', () => {
  const { checker, run } = restored();
  expect(() => checker.found(run, null)).toThrow('unfinished is in the backup, and the restored flow does not have it');
  checker.found(run, {});
  expect([...checker.unfinished]).toEqual([run]);
  checker.found(run, { endedMs: 1 });
  expect(checker.unfinished.size).toBe(0);
});
