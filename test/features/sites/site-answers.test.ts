import { expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { sitesErrors } from '../../../node/features/sites/codes.ts';
import { outcomeFromSite } from '../../../node/features/sites/site-answers.ts';
import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import type { Fields } from '../../../node/lib/json.ts';
import { toBytes } from '../../../node/lib/text.ts';

const task = { type: 'task', agent: 'eu-1:a', task: 't', payload: toBytes('{}'), ttlMs: 1_000 } as const;
const answered = (value: Fields): Outcome => outcomeFromSite(task, 'eu-1', { ok: true, result: { value } }, false);
const codeOf = (outcome: Outcome): string => (outcome.ok ? 'ok' : outcome.error.code);

test('the result of a task at a site has the names that the client used, and no unknown field', () => {
  const value = toBytes('7');
  const result = { agent: 'eu-1:a', task: 't', value };
  expect(answered({ agent: 'other', task: 'other', value, later: true })).toEqual({ ok: true, result });
});

test('an answer of a site that has another form is an error', () => {
  const values = [{}, { value: '7' }, { value: toBytes('7,"agent":"other"') }, { value: toBytes('7'), branch: 1 }];
  expect(values.map(answered).map(codeOf)).toEqual(Array(4).fill('siteAnswerInvalid'));
});

test("an error of a site that is not about the task leads to another attempt, since home's log decides", () => {
  const given = [
    agentErrors.agentUnknown({ agent: 'a' }),
    errors.notMember({}),
    agentErrors.taskOver({ agent: 'a', task: 't' }),
  ];
  const outcomes = given.map((error) => outcomeFromSite(task, 'eu-1', refusal(error), false));
  expect(outcomes.map(codeOf)).toEqual(['agentNotReady', 'agentNotReady', 'taskOver']);
});

test('a refusal after an earlier attempt does not say that nothing was changed', () => {
  const outcome = outcomeFromSite(task, 'eu-1', refusal(sitesErrors.siteRefuses({ site: 'x', reason: 'no' })), true);
  expect(outcome).toMatchObject({ error: { message: expect.stringMatching(/"eu-1" refuses: no.*may take effect/) } });
});
