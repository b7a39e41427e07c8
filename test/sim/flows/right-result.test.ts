import { expect, test } from 'vitest';
import type { RunDetail } from '../../../node/features/flows/model/views.ts';
import { RightResult } from '../../../sim/flows/checkers/right-result.ts';
import type { Action } from '../../../sim/flows/script.ts';
import { Scripts } from '../../../sim/flows/scripts.ts';

const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
const sleep = (id: string): Action => ({ kind: 'sleep', id, ms: 0 });

function checkerOf(action: Action) {
  const scripts = new Scripts();
  scripts.add({ id: 'run', flow: 'plain', actions: [action] });
  const checker = new RightResult(scripts);
  return { checker, see: (id: string, value: string) => checker.saw({ type: 'saw', at, action: id, value }) };
}

test('a race is won only by a branch that has ended, with the values of that branch', () => {
  const { see } = checkerOf({ kind: 'race', id: 'race', branches: [[sleep('slow')], [sleep('quick')]] });
  see('quick', 'null');
  see('race', '[1,[null]]');
  expect(() => see('race', '[0,[null]]')).toThrow('race gives [0,[null]]');
  expect(() => see('race', '[1,[7]]')).toThrow('race gives [1,[7]]');
});

test('a step with a retry may fail only after its second try', () => {
  const step: Action = { kind: 'step', id: 'step', requests: [], tokens: 0, fails: 'caught', exhausts: 'retries' };
  const { checker, see } = checkerOf(step);
  const tried = { type: 'tried', at, step: 'step', key: '1' } as const;
  checker.tried(tried);
  expect(() => see('step', '"Broken"')).toThrow('step gives "Broken"');
  checker.tried(tried);
  see('step', '"Broken"');
});

test('an approval that nobody has answered is refused, and only after its timeout', () => {
  const { checker, see } = checkerOf({ kind: 'approval', id: 'approval', timeoutMs: 100 });
  expect(() => see('approval', '{"approved":false,"by":null}')).toThrow('after 0 ms at most');
  checker.latestMs = 100;
  see('approval', '{"approved":false,"by":null}');
  expect(() => see('approval', '{"approved":true,"by":null}')).toThrow('approval gives {"approved":true');
});

test('a sleep is measured by the times in its journal, even if another clock is far ahead', () => {
  const { checker, see } = checkerOf({ kind: 'sleep', id: 'sleep', ms: 300 });
  checker.asked({ type: 'asked', at, action: 'sleep', key: '1' });
  checker.latestMs = 60_000;
  see('sleep', 'null');
  const succeed = (closedMs: number) => () => {
    const steps = [{ key: '1', openedMs: 10, closedMs }];
    const detail = { id: 'run', result: '[null]', usage: { tokens: 0 }, steps } as RunDetail;
    checker.succeeded({ type: 'succeeded', detail });
  };
  expect(succeed(310)).not.toThrow();
  expect(succeed(309)).toThrow('sleep has ended after 299 of 300 ms');
});

test('each event goes to one of the waits for its name', () => {
  const event = (id: string, name: string): Action => ({ kind: 'event', id, name });
  const { see } = checkerOf({
    kind: 'all',
    id: 'all',
    branches: [[event('a', 'x'), event('b', 'x'), event('c', 'y')]],
  });
  see('a', '"sent for b"');
  see('a', '"sent for b"');
  for (const wrong of ['"sent for b"', '"sent for c"', '"TimeoutError"'])
    expect(() => see('b', wrong)).toThrow(`b gives ${wrong}`);
  see('b', '"sent for a"');
});
