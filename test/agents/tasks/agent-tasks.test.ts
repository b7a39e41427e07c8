import { describe, expect, test, vi } from 'vitest';
import { mergeTaskOf, taskLimits } from '../../../node/agents/model/task.ts';
import { ConfirmationBatcher } from '../../../node/agents/tasks/agent-tasks.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { reasonBytes, toBytes } from '../../../node/lib/text.ts';
import { timedId } from '../../../node/lib/timed-id.ts';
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
    const stage = Stage.recovered();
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

  const payload = new Uint8Array(256 * 1024);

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

describe('a full outbox', () => {
  const full = { full: 'messages to other agents', fullMax: 256 };

  test("a client's task is turned away before it runs, and runs when it is sent again", () => {
    const stage = new Stage();
    stage.fullOutbox = full;
    stage.submit('order');
    expect(stage.answers).toMatchObject([{ task: 'order', refusal: 'backlogFull', retryAfterMs: 1_000, fullMax: 256 }]);
    expect([stage.begun, stage.steps]).toEqual([[], []]);
    stage.fullOutbox = undefined;
    stage.submit('order');
    stage.done();
    expect(stage.told).toEqual(['order backlogFull', 'order done']);
  });

  test('repeated tasks, messages, replies and timers pass', () => {
    const stage = new Stage();
    stage.submit('order');
    stage.done();
    stage.fullOutbox = full;
    const passing = ['order', '~m:b:7-1-0-0', '~m:a:7-1-0-0-r', '~t:a:7-1-0'];
    for (const task of passing) {
      stage.submit(task);
      stage.done();
    }
    expect(stage.told.slice(1)).toEqual(passing.map((task) => `${task} done`));
  });
});

test('a task whose outcome cannot be stored is refused for good', () => {
  const stage = new Stage();
  stage.submit('large');
  stage.tasks.onUnkept('large', 'its result is too large');
  stage.settle();
  stage.submit('large');
  expect([stage.begun.length, stage.told]).toEqual([1, ['large refused', 'large refused']]);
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

  test('a message is done, however many of its sender are not settled', () => {
    const stage = new Stage();
    for (const step of [...Array(1_000).keys(), 0]) {
      stage.submit(`~m:b:7-${step + 1}-0-0`, { settledBelow: 1 });
      stage.done();
    }
    expect(stage.begun).toHaveLength(1_000);
    expect(stage.answers.filter(({ ok }) => ok)).toHaveLength(1_001);
  });
});

describe('a task that is sent again', () => {
  const timed = timedId(0, '00000000-0000-4000-8000-000000000000');
  const again = { deadlineMs: Number.POSITIVE_INFINITY };

  function after(task: string, ms: number): Stage {
    const stage = new Stage();
    stage.submit(task);
    stage.done();
    stage.age(ms);
    const next = new Stage(stage.kept);
    next.submit(task, again);
    next.settle();
    return next;
  }

  test('the task gets its answer as long as its id is kept', () => {
    for (const [task, keptMs] of [
      ['chosen', taskLimits.chosenIdsKeptMs],
      [timed, taskLimits.madeIdsKeptMs],
    ] as const) {
      const { begun, told } = after(task, keptMs - 1);
      expect([begun, told]).toEqual([[], [`${task} done`]]);
    }
  });

  test('a timed id is refused after its time, and a chosen one is a new task', () => {
    const { begun, told, steps } = after(timed, taskLimits.madeIdsKeptMs);
    expect([begun, told, steps]).toEqual([[], [`${timed} idExpired`], []]);
    expect(after('chosen', taskLimits.chosenIdsKeptMs).begun).toEqual(['chosen chosen']);
  });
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
