import { expect, test } from 'vitest';
import type { RunDetail } from '../../../node/features/flows/model/views.ts';
import { WithinBudget } from '../../../sim/flows/checkers/within-budget.ts';
import type { Action } from '../../../sim/flows/script.ts';
import { Scripts } from '../../../sim/flows/scripts.ts';

const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
const stepOf = (id: string): Action => ({ kind: 'step', id, requests: ['a'], tokens: 100 });

function thriftyRun() {
  const scripts = new Scripts();
  const call: Action = {
    kind: 'call',
    id: 'call',
    script: { id: 'called', flow: 'plain', actions: [stepOf('inner')] },
  };
  scripts.add({ id: 'run', flow: 'thrifty', actions: [call, stepOf('first'), stepOf('second')] });
  const checker = new WithinBudget(scripts);
  const send = (step: string, tokens: number): void =>
    checker.paid({ type: 'paid', at, step, request: step, answer: step, tokens, lostTokens: 10 });
  const spend = (step: string, tokens: number): void => {
    send(step, tokens);
    checker.answerKept({ type: 'answerKept', at, step, request: step, tokens, answer: step });
  };
  const endWith = (tokens: number) => () =>
    checker.ended({ type: 'ended', detail: { id: 'run', budget: { tokens } } as RunDetail });
  return { checker, send, spend, endWith };
}

test('the calls of a run and of those that it calls may reach its budget, and not pass it by one token', () => {
  const { spend } = thriftyRun();
  spend('inner', 60);
  spend('first', 40);
  expect(() => spend('second', 1)).toThrow('with a call of second, run has spent 101 of 100 tokens');
});

test('a call that may be lost counts with its share, and an answer that was cut in full', () => {
  const { checker, send, spend } = thriftyRun();
  send('inner', 60);
  spend('first', 90);
  expect(() => checker.cutCounted({ type: 'cutCounted', step: 'inner', answer: 'inner', tokens: 60 })).toThrow(
    '150 of',
  );
});

test('a budget does not rise without a person', () => {
  const { endWith } = thriftyRun();
  expect(endWith(200)).toThrow('run has a budget of 200 tokens, and persons allowed 100');
});

test('each occasion on which a person allows more adds the budget once', () => {
  const { checker, endWith } = thriftyRun();
  checker.raised({ type: 'raised', run: 'run', occasion: '1' });
  checker.raised({ type: 'raised', run: 'run', occasion: '1' });
  expect(endWith(200)).not.toThrow();
  expect(endWith(300)).toThrow('persons allowed 200');
});
