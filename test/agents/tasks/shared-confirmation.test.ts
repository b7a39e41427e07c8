import { expect, test } from 'vitest';
import { ConfirmationBatcher } from '../../../node/agents/tasks/agent-tasks.ts';

test('answers that arrive during a confirmation share the next one, and get its outcome alone', () => {
  const rounds: { done(): void; failed(): void }[] = [];
  const confirmation = new ConfirmationBatcher({ confirm: (done, failed) => void rounds.push({ done, failed }) });
  const outcomes: string[] = [];
  const ask = (task: string): void => confirmation.await((isConfirmed) => outcomes.push(`${task} ${isConfirmed}`));
  for (const task of ['a', 'b', 'c']) ask(task);
  rounds[0]?.done();
  expect(outcomes).toEqual(['a true']);
  rounds[1]?.failed();
  expect(outcomes).toEqual(['a true', 'b false', 'c false']);
  expect(rounds).toHaveLength(2);
  ask('d');
  rounds[2]?.done();
  expect(outcomes.at(-1)).toBe('d true');
});
