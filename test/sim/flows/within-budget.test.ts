import { expect, test } from 'vitest';
import type { RunDetail } from '../../../node/flows/model/views.ts';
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
  const spend = (step: string, tokens = 100): void => {
    checker.tried({ type: 'tried', at, step, key: step });
    checker.paid({ type: 'paid', at, step, request: step, tokens });
    checker.answerKept({ type: 'answerKept', at, step, request: step, tokens, answer: '' });
  };
  const endWith = (tokens: number) => () =>
    checker.ended({ type: 'ended', detail: { id: 'run', budget: { tokens } } as RunDetail });
  return { checker, spend, endWith };
}

test('a retry excuses only the cost of the steps and calls that were open', () => {
  const { checker, spend } = thriftyRun();
  checker.asked({ type: 'asked', at, action: 'call', key: '1' });
  checker.resumed({ type: 'resumed', run: 'run' });
  spend('inner');
  spend('first');
  expect(() => spend('second')).toThrow('n1 begins second, and run has spent 100 of 100 tokens');
});

test('an ordinary retry does not raise the budget', () => {
  const { checker, endWith } = thriftyRun();
  checker.resumed({ type: 'resumed', run: 'run' });
  expect(endWith(200)).toThrow('run has a budget of 200 tokens, and persons allowed 100');
});

test('a person may raise a budget until it exceeds the usage, and no further', () => {
  const { checker, spend, endWith } = thriftyRun();
  spend('first', 250);
  checker.raised({ type: 'raised', run: 'run', occasion: '1' });
  checker.raised({ type: 'raised', run: 'run', occasion: '1' });
  expect(endWith(300)).not.toThrow();
  expect(endWith(400)).toThrow('persons allowed 300');
});
