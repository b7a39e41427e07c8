import { describe, expect, test } from 'vitest';
import { Refusals, type Refused } from '../../../node/agents/hosting/instance-runner.ts';
import { reasonBytes } from '../../../node/lib/text.ts';

const nothing = new Uint8Array(0);
const refused = { task: 'a', ok: false, value: reasonBytes('no') };
const done = { task: 'b', ok: true, value: nothing };

function watch(isWatched = true) {
  const said: Refused[] = [];
  const at: { task?: string } = {};
  const refusals = new Refusals(
    (one) => void said.push(one),
    () => at.task,
    isWatched,
  );
  return { said, at, refusals };
}

describe('reports of tasks with a new version', () => {
  test('refusals are reported from the first one on, and once more when a task succeeded', () => {
    const { said, refusals } = watch();
    refusals.sendReport();
    expect(said).toEqual([]);
    refusals.noted(refused);
    refusals.noted(refused);
    refusals.noted(done);
    refusals.noted(refused);
    expect(said).toEqual([
      { refused: 1, done: false, reason: 'no' },
      { refused: 2, done: false, reason: 'no' },
      { refused: 2, done: true, reason: 'no' },
    ]);
    refusals.end();
    refusals.sendReport();
    expect(said).toHaveLength(3);
  });

  test('attempts are reported from the first task on until one succeeds, repeatedly', () => {
    const { said, at, refusals } = watch();
    at.task = 'a';
    refusals.begun();
    refusals.failed('it hangs');
    refusals.sendReport();
    at.task = 'b';
    refusals.begun();
    refusals.noted(done);
    refusals.begun();
    refusals.sendReport();
    const [none, one] = [
      { done: false, refused: 0, reason: '' },
      { refused: 1, reason: 'it hangs' },
    ];
    expect(said).toEqual([
      { ...none, task: 'a' },
      { ...one, done: false, task: 'a' },
      { ...one, done: false, task: 'b' },
      { ...one, done: true },
      { ...one, done: true },
    ]);
  });

  test('a report says that it waits for no task if the running one ended without a result', () => {
    const { said, at, refusals } = watch();
    at.task = 'a';
    refusals.begun();
    delete at.task;
    refusals.sendReport();
    expect(said.at(-1)).toEqual({ refused: 0, done: false, reason: '' });
  });

  test('cancelled, dead-lettered and unfinished tasks, and those of branches, are not reported', () => {
    const { said, refusals } = watch();
    const aside = { payload: nothing, key: '', priority: 5, tries: 3, reason: 'it ends', retriedBy: '' };
    refusals.noted({ ...refused, cancelled: true });
    refusals.noted({ ...refused, tries: 1 });
    refusals.noted({ ...refused, aside });
    refusals.noted({ ...refused, task: '~b:x' });
    expect(said).toEqual([]);
  });

  test('nothing is reported while the version is not watched', () => {
    const { said, at, refusals } = watch(false);
    at.task = 'a';
    refusals.begun();
    refusals.noted(refused);
    expect(said).toEqual([]);
  });
});
