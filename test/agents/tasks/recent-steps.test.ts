import { expect, test } from 'vitest';
import { taskLimits } from '../../../node/agents/model/task.ts';
import { Stage } from '../../kernel/agent-tasks-stage.ts';

/** An agent that did a task, and then this number of others, ten per millisecond. */
function busyAfter(others: number): Stage {
  const stage = new Stage();
  const end = (): void => {
    stage.done();
    stage.context.nowMs += 0.1;
    stage.tasks.look();
  };
  stage.context.nowMs = 5_000;
  stage.submit('asked', { deadlineMs: 600_000 });
  end();
  for (let i = 0; i < others; i++) {
    stage.submit(`other-${i}`, { deadlineMs: 600_000 });
    end();
  }
  stage.begun.length = 0;
  stage.answers.length = 0;
  return stage;
}

const again = { firstSentMs: 4_999, deadlineMs: 600_000 };

test('a task whose answer was lost is not repeated, even if its record is gone', () => {
  const stage = busyAfter(taskLimits.resultsMax);
  stage.submit('asked', again);
  expect([stage.begun, stage.told]).toEqual([[], ['asked outcomeUnknown']]);
});

test('a task gets its answer as long as its record is kept', () => {
  const stage = busyAfter(taskLimits.resultsMax - 1);
  stage.submit('asked', again);
  stage.settle();
  expect([stage.begun, stage.told]).toEqual([[], ['asked done']]);
});

test('a task that was first sent while all later steps are known was not done, and runs', () => {
  const stage = busyAfter(2 * taskLimits.resultsMax);
  stage.context.nowMs += 10_000;
  stage.submit('lost on its way', { ...again, firstSentMs: stage.context.nowMs - 2_000 });
  expect(stage.begun).toEqual(['lost on its way lost on its way']);
});

test('a host that has just taken over accepts tasks that are sent again', () => {
  const stage = new Stage(busyAfter(2 * taskLimits.resultsMax).kept);
  stage.tasks.look();
  stage.submit('under way', { ...again, firstSentMs: -1_000 });
  stage.settle();
  expect(stage.begun).toEqual(['under way under way']);
});
