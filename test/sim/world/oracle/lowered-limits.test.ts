import { expect, test } from 'vitest';
import { agentErrors } from '../../../../node/agents/model/errors.ts';
import { MailboxFull } from '../../../../node/agents/tasks/mailbox-capacity.ts';
import { toErrorBody } from '../../../../node/kernel/model/errors.ts';
import { LoweredLimits } from '../../../../sim/world/oracle/lowered-limits.ts';

const task = { agent: 'a', task: 't' };

test.each([
  ['messagesMax', agentErrors.taskFailed({ ...task, reason: new MailboxFull('messages', 1).why })],
  ['asideMax', agentErrors.taskCancelled(task)],
  ['resultsMax', agentErrors.taskUnknown(task)],
] as const)('a refusal that needs a lower %s is a violation without it', (limit, error) => {
  const explains = (settings: object): boolean => new LoweredLimits(settings).explains(toErrorBody(error));
  expect([explains({ [limit]: 1 }), explains({}), explains({ messageResultsOfSenderMax: 1 })]).toEqual([
    true,
    false,
    false,
  ]);
});

test("no limit explains a refusal by the agent's code", () => {
  const error = toErrorBody(agentErrors.taskFailed({ ...task, reason: 'it takes no task' }));
  expect(new LoweredLimits({ messagesMax: 1 }).explains(error)).toBe(false);
});
