import { describe, expect, test, vi } from 'vitest';
import { commandTaskId, mergeTaskOf, messageId, replyIdOf, taskLimits } from '../../../node/agents/model/task.ts';
import { finalOutcomeOf } from '../../../node/agents/requests/task-route.ts';
import { ConfirmationBatcher } from '../../../node/agents/tasks/agent-tasks.ts';
import { MailboxFull } from '../../../node/agents/tasks/mailbox-capacity.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { reasonBytes, toBytes } from '../../../node/lib/text.ts';
import { Stage } from '../../kernel/agent-tasks-stage.ts';

describe('cancelling a task', () => {
  function cancel(stage: Stage, task: string): { told: unknown } {
    const outcome: { told: unknown } = { told: undefined };
    stage.tasks.cancel(task, (cancelled) => {
      outcome.told = cancelled.ok ? cancelled.was : cancelled.error.code;
    });
    return outcome;
  }

  test('a cancelled waiting task is answered, and has no effect when it is sent again', () => {
    const stage = new Stage();
    stage.submit('first');
    stage.submit('second', { key: 'k' });
    stage.submit('second', { key: 'k', origin: 'n2' });
    const outcome = cancel(stage, 'second');
    expect(outcome.told).toBeUndefined();
    stage.settle();
    expect(outcome.told).toBe('waiting');
    expect(stage.told).toEqual(['second taskCancelled', 'second taskCancelled']);
    stage.done();
    expect(stage.begun).toEqual(['first first']);
    // A repeated request, as after a lost answer, gets the same answer.
    const again = cancel(stage, 'second');
    stage.settle();
    expect(again.told).toBe('cancelled');
  });

  test('a cancellation or a retry is refused if the epoch ends before the replicas confirm the host', () => {
    const stage = new Stage();
    stage.isConfirmed = false;
    expect(cancel(stage, 'elsewhere').told).toBe('agentNotReady');
    stage.submit('unknown', { retry: 'r1' });
    expect(stage.told).toEqual(['unknown agentNotReady']);
  });

  test.each(['waiting', 'running', 'over'])(
    'a cancellation of the task "%s" is refused if the host ends before its step is durable',
    (task) => {
      const stage = new Stage();
      for (const id of ['over', 'running', 'waiting']) stage.submit(id, { key: 'k' });
      stage.tasks.onRan('over', true, toBytes('1'));
      stage.tasks.pump();
      const outcome = cancel(stage, task);
      if (task === 'running') stage.tasks.onRan(task, false, reasonBytes('stopped'));
      expect(outcome.told).toBeUndefined();
      stage.tasks.end();
      expect(outcome.told).toBe('agentNotReady');
    },
  );

  test('cancelling a running task asks the code, which may give up', () => {
    const stage = new Stage();
    stage.submit('long');
    const outcome = cancel(stage, 'long');
    expect(stage.cancelled).toEqual(['long']);
    stage.tasks.onRan('long', false, reasonBytes('stopped half-way'));
    stage.settle();
    expect(outcome.told).toBe('running');
    expect(stage.told).toEqual(['long taskCancelled']);
  });

  test('cancelling a running task may come too late', () => {
    const stage = new Stage();
    stage.submit('quick');
    const outcome = cancel(stage, 'quick');
    stage.done();
    expect(outcome.told).toBe('taskOver');
    expect(stage.told).toEqual(['quick done']);
    const late = cancel(stage, 'quick');
    stage.settle();
    expect(late.told).toBe('taskOver');
  });

  test('a cancelled task that ends its instance is not retried', () => {
    const stage = new Stage();
    stage.submit('stuck');
    const outcome = cancel(stage, 'stuck');
    stage.fail();
    expect(outcome.told).toBe('running');
    expect(stage.told).toEqual(['stuck taskCancelled']);
    expect(stage.begun).toHaveLength(1);
  });

  test('a cancelled task that is about to begin does not begin', () => {
    const stage = new Stage([]);
    stage.submit('held');
    const outcome = cancel(stage, 'held');
    stage.settle();
    expect(outcome.told).toBe('waiting');
    expect(stage.begun).toEqual([]);
  });

  test('cancelling an unknown task reports that it is unknown', () => {
    expect(cancel(new Stage(), 'what').told).toBe('taskUnknown');
  });
});

describe('progress of a running task', () => {
  test('progress reaches its followers in order', () => {
    const stage = new Stage();
    stage.submit('long', { origin: 'n2', progress: true });
    stage.submit('long', { origin: 'n3' });
    stage.tasks.onProgress('long', toBytes('1'));
    stage.tasks.onProgress('other', toBytes('no'));
    stage.tasks.onProgress('long', toBytes('2'));
    stage.done();
    stage.tasks.onProgress('long', toBytes('late'));
    expect(stage.said).toEqual([
      ['n2', 1, '1'],
      ['n2', 2, '2'],
    ]);
  });
});

describe('a full queue', () => {
  test('a full queue refuses tasks, and says when there should be capacity', () => {
    const stage = new Stage();
    stage.submit('first');
    stage.context.nowMs = 40;
    stage.done();
    for (let i = 0; i < taskLimits.agentQueueMax; i++) stage.submit(`t${i}`);
    stage.answers.length = 0;
    stage.submit('one too many');
    expect(stage.answers).toMatchObject([
      { refusal: 'backlogFull', retryAfterMs: (taskLimits.agentQueueMax / 2) * 40 },
    ]);
    // A message of the agent to itself may be what frees capacity.
    stage.submit('~t:a:7-1-0');
    stage.submit('~m:a:7-1-0-0-r');
    expect(stage.answers).toHaveLength(1);
    const answered = vi.fn<() => void>();
    stage.submit(mergeTaskOf('b1', 1), { merge: { answered } as never });
    expect(answered).not.toHaveBeenCalled();
  });

  const payload = new Uint8Array(limits.payloadBytesMax);

  test('a queue is also limited by bytes', () => {
    const stage = new Stage();
    const count = limits.agentQueueBytesMax / payload.byteLength;
    for (let i = 0; i < count; i++) stage.submit(`t${i}`, { payload });
    expect(stage.told).toEqual([]);
    stage.submit('one too many');
    expect(stage.answers).toMatchObject([{ refusal: 'backlogFull', full: 'bytes of tasks of agent a' }]);
    stage.done();
    stage.submit('another', { payload });
    expect(stage.told.slice(1)).toEqual(['t0 done']);
    stage.tasks.end();
    expect(stage.context.queuedBytes.of('a')).toBe(0);
  });

  test('the queue of one agent leaves less to others on its node, and something to each', () => {
    const stage = new Stage();
    const { queuedBytes } = stage.context;
    const others = Array.from({ length: 100 }, (_, i) => {
      const before = queuedBytes.max;
      while (queuedBytes.hasCapacity(`b${i}`, payload.byteLength)) queuedBytes.add(`b${i}`, payload.byteLength);
      return before;
    });
    expect(others[0]).toBe(limits.agentQueueBytesMax);
    expect(others.at(-1)).toBeLessThan(2 * payload.byteLength);
    stage.submit('large', { payload });
    stage.submit('small');
    stage.done();
    expect(stage.told).toEqual(['large backlogFull', 'small done']);
  });
});

describe('a task without capacity for its messages', () => {
  const noRoom = new MailboxFull('messages to other agents', taskLimits.messagesMax);

  /** The runner starts again. */
  function unkept(stage: Stage, task: string): void {
    stage.ready = false;
    stage.tasks.onUnkept(task, noRoom);
    stage.ready = true;
    stage.tasks.pump();
    stage.settle();
  }

  test('the task is undone without a trace, and runs when it is sent again', () => {
    const stage = new Stage();
    stage.submit('order', { key: 'k' });
    stage.submit('next', { key: 'k' });
    unkept(stage, 'order');
    expect(stage.answers).toMatchObject([{ task: 'order', refusal: 'backlogFull', retryAfterMs: 1_000, fullMax: 256 }]);
    expect(stage.kept).toEqual([]);
    stage.done();
    stage.submit('order', { key: 'k' });
    stage.done();
    expect(stage.told).toEqual(['order backlogFull', 'next done', 'order done']);
  });

  test('the replies that wait run next, since they free capacity for the other tasks', () => {
    const stage = new Stage();
    const replies = [1, 2].map((step) => replyIdOf(messageId('agent:1', step, 0, 0)));
    for (const task of ['refused', 'urgent', 'later']) stage.submit(task, { priority: 9 });
    for (const reply of replies) stage.submit(reply);
    unkept(stage, 'refused');
    for (let i = 0; i < 4; i++) stage.done();
    expect(stage.told).toEqual(['refused backlogFull', ...[...replies, 'urgent', 'later'].map((id) => `${id} done`)]);
  });

  test('the task is refused for good if it was sent twice, since its caller keeps sending it', () => {
    const stage = new Stage();
    stage.submit('slow');
    stage.submit('slow', { firstSentMs: 0 });
    unkept(stage, 'slow');
    expect(stage.answers).toMatchObject([{ task: 'slow', ok: false, refusal: '' }]);
    stage.submit('slow', { firstSentMs: 0 });
    stage.settle();
    expect(stage.answers).toHaveLength(2);
    expect(stage.begun).toHaveLength(1);
  });

  test('a stored refusal tells a module its code, and a client only its text', () => {
    const stage = new Stage();
    stage.submit('slow');
    stage.submit('slow', { firstSentMs: 0 });
    unkept(stage, 'slow');
    const detailsFor = (task: string) =>
      stage.answers.map((answer) => finalOutcomeOf({ ...answer, task })).map((one) => !one?.ok && one?.error.details);
    const cause = { code: 'backlogFull', what: noRoom.full.full, max: 256, retryAfterMs: 1_000 };
    expect(detailsFor(commandTaskId('1'))).toMatchObject([{ cause }]);
    expect(detailsFor('slow')).toEqual([{ agent: 'a', task: 'slow', reason: noRoom.why }]);
  });

  test('a retried dead-lettered task is dead-lettered again', () => {
    const stage = new Stage();
    stage.submit('poison');
    for (let tries = 0; tries < limits.taskFailuresMax; tries++) {
      stage.fail();
      stage.settle();
    }
    stage.submit('poison', { retry: 'wish' });
    stage.settle();
    unkept(stage, 'poison');
    expect(stage.told).toEqual(['poison taskSetAside', 'poison taskSetAside']);
  });

  test('a cancelled task is cancelled', () => {
    const stage = new Stage();
    stage.submit('t1');
    stage.tasks.cancel('t1', () => {});
    unkept(stage, 't1');
    expect(stage.told).toEqual(['t1 taskCancelled']);
    expect(stage.tasks.length).toBe(0);
  });
});

describe('a message of another agent', () => {
  const [first, second] = ['~m:b:7-1-0-0', '~m:b:7-2-0-0'] as const;

  test('a message that arrives twice is done once, even if its sender settles it meanwhile', () => {
    const stage = new Stage();
    stage.ready = false;
    // The sender moved, so two nodes send the message.
    stage.submit(first, { settledBelow: 1 });
    stage.submit(first, { settledBelow: 1, origin: 'n2', priority: 3 });
    stage.ready = true;
    stage.tasks.pump();
    stage.submit(second, { settledBelow: 2, priority: 4 });
    stage.done();
    stage.done();
    expect(stage.begun.map((begun) => begun.slice(0, first.length))).toEqual([first, second]);
    expect(stage.told).toEqual([`${first} done`, `${second} done`, `${first} resultDropped`]);
    // The second attempt of a message that is settled by now.
    stage.submit(first, { settledBelow: 1, origin: 'n3' });
    stage.settle();
    expect(stage.begun).toHaveLength(2);
  });

  test('a late copy of a settled message is answered as done, without a result', () => {
    const stage = new Stage();
    stage.submit(second, { settledBelow: 2 });
    stage.done();
    stage.submit(first, { settledBelow: 0 });
    stage.settle();
    expect(stage.told).toEqual([`${second} done`, `${first} resultDropped`]);
    expect(stage.begun).toHaveLength(1);
  });

  test('a message waits while too many of its sender are not settled', () => {
    const stage = new Stage();
    for (let step = 2; step < taskLimits.messageResultsOfSenderMax + 2; step++) {
      stage.submit(`~m:b:7-${step}-0-0`, { settledBelow: 1 });
      stage.done();
    }
    stage.answers.length = 0;
    stage.submit('~m:b:7-900-0-0', { settledBelow: 1 });
    stage.submit('~m:c:8-900-0-0', { settledBelow: 1 });
    stage.done();
    expect(stage.told).toEqual(['~m:b:7-900-0-0 backlogFull', '~m:c:8-900-0-0 done']);
  });

  test('a known message is answered, however many of its sender are not settled', () => {
    const stage = new Stage();
    // The sender first has a version that does not settle messages, and later another one.
    stage.submit('~m:b:7-900-0-0');
    stage.done();
    for (let step = 2; step < taskLimits.messageResultsOfSenderMax + 2; step++) {
      stage.submit(`~m:b:7-${step}-0-0`, { settledBelow: 1 });
      stage.done();
    }
    stage.answers.length = 0;
    stage.submit('~m:b:7-900-0-0', { settledBelow: 1, origin: 'n3' });
    stage.settle();
    expect(stage.told).toEqual(['~m:b:7-900-0-0 done']);
  });
});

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
