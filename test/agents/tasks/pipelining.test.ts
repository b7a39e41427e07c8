import { describe, expect, test } from 'vitest';
import type { QueuedTask } from '../../../node/agents/tasks/task-queue.ts';
import { Stage } from '../../kernel/agent-tasks-stage.ts';

/** An agent that has done one task, which took `tookMs`. */
function stageOf(tookMs = 1): Stage {
  const stage = new Stage();
  stage.submit('first');
  stage.context.nowMs += tookMs;
  stage.done();
  stage.begun.length = 0;
  stage.answers.length = 0;
  return stage;
}

function submit(stage: Stage, ...tasks: string[]): void {
  for (const task of tasks) stage.submit(task);
}

/** Callers that were told to send their tasks elsewhere. */
const refused = (stage: Stage, given: readonly QueuedTask[]): string[] =>
  [...given, ...stage.answers.filter(({ refusal }) => refusal === 'agentNotReady')].map(({ task }) => task).sort();

const names = (stage: Stage): string[] => stage.begun.map((begun) => begun.split(' ')[0] ?? '');
const ids = (count: number): string[] => Array.from({ length: count }, (_, at) => `t${at}`);

describe('pipelined tasks', () => {
  test('as many short tasks are pipelined as take five milliseconds together', () => {
    const stage = stageOf(1);
    submit(stage, ...ids(20));
    expect(names(stage)).toEqual(ids(6));
    expect(stage.tasks.view()).toMatchObject({ running: { task: 't0' }, waiting: 19 });
    const slow = stageOf(6);
    submit(slow, ...ids(3));
    expect(names(slow)).toEqual(['t0']);
  });

  test('at most 16 tasks are pipelined, however short they are', () => {
    const stage = stageOf(0.01);
    submit(stage, ...ids(40));
    expect(names(stage)).toEqual(ids(17));
  });

  test('pipelined tasks are answered in order, and followed by others', () => {
    const stage = stageOf(1);
    submit(stage, ...ids(8));
    for (let done = 1; done <= 3; done++) {
      stage.context.nowMs += 1;
      stage.done();
      expect(names(stage)).toHaveLength(Math.min(8, 6 + done));
    }
    expect(stage.told).toEqual(['t0 done', 't1 done', 't2 done']);
  });

  test('tasks that must run alone are not pipelined, nor others beside them', () => {
    const stage = stageOf();
    submit(stage, 'a', 'alone', 'b');
    expect(names(stage)).toEqual(['a']);
    stage.done();
    expect(names(stage)).toEqual(['a', 'alone']);
    stage.done();
    expect(names(stage)).toEqual(['a', 'alone', 'b']);
  });

  test('a task that two nodes send begins once', () => {
    const stage = stageOf();
    stage.submit('a');
    stage.submit('a', { origin: 'n2' });
    stage.submit('b');
    expect(names(stage)).toEqual(['a']);
    stage.done();
    expect(names(stage)).toEqual(['a', 'b']);
    expect(stage.told).toEqual(['a done', 'a done']);
  });

  test('pipelined tasks keep the order of their key', () => {
    const stage = stageOf();
    for (const task of ['a', 'b']) stage.submit(task, { key: 'k' });
    stage.submit('other');
    expect(names(stage)).toEqual(['a', 'other']);
  });

  test('pipelined tasks are not blamed when the first one crashes the instance', () => {
    const stage = stageOf();
    submit(stage, 'bad', 'b', 'c');
    stage.fail();
    // The failed attempt, and the one that is about to begin.
    expect(stage.steps.flatMap(({ task, tries }) => (tries === undefined ? [] : [`${task} ${tries}`]))).toEqual([
      'bad 1',
      'bad 2',
    ]);
    // Tasks run one at a time until it is known whether this one crashes the agent again; the others need no record.
    expect(names(stage)).toEqual(['bad', 'b', 'c', 'bad']);
    stage.done();
    expect(names(stage).slice(4)).toEqual(['b', 'c']);
    stage.done();
    stage.done();
    expect(stage.told).toEqual(['bad done', 'b done', 'c done']);
  });

  test('pipelined tasks are recalled once when the first one takes long, and begin anew in their order', () => {
    const stage = stageOf();
    submit(stage, 'slow', 'b', 'c');
    stage.context.nowMs += 49;
    stage.tasks.look();
    expect(stage.recalls).toBe(0);
    stage.context.nowMs += 1;
    stage.tasks.look();
    stage.tasks.look();
    expect(stage.recalls).toBe(1);
    stage.submit('urgent', { priority: 9 });
    stage.tasks.onReturned(['b', 'c'], 'recall');
    expect(stage.tasks.view()).toMatchObject({ running: { task: 'slow' }, waiting: 3 });
    expect(names(stage)).toEqual(['slow', 'b', 'c']);
    for (let i = 0; i < 4; i++) stage.done();
    expect(stage.told).toEqual(['slow done', 'urgent done', 'b done', 'c done']);
  });

  test('a recalled task may have begun already', () => {
    const stage = stageOf();
    submit(stage, 'slow', 'b', 'c');
    stage.context.nowMs += 60;
    stage.tasks.look();
    stage.done();
    stage.tasks.onReturned(['c'], 'recall');
    stage.done();
    stage.done();
    expect(stage.told).toEqual(['slow done', 'b done', 'c done']);
  });

  test('a recalled task can be cancelled', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b');
    let was = '';
    stage.tasks.cancel('b', (cancelled) => void (was = cancelled.ok ? cancelled.was : cancelled.error.code));
    expect(stage.recalls).toBe(1);
    expect(stage.cancelled).toEqual([]);
    stage.tasks.onReturned(['b'], 'recall');
    stage.settle();
    expect(was).toBe('waiting');
    expect(stage.told).toEqual(['b taskCancelled']);
  });

  test('a recalled task that had begun is cancelled like a running one', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b');
    let was = '';
    stage.tasks.cancel('b', (cancelled) => void (was = cancelled.ok ? cancelled.was : cancelled.error.code));
    stage.done();
    expect(stage.cancelled).toEqual(['b']);
    stage.tasks.onReturned([], 'recall');
    stage.tasks.onRan('b', false, new Uint8Array(0));
    stage.settle();
    expect(was).toBe('running');
    expect(stage.told).toEqual(['a done', 'b taskCancelled']);
  });

  test('a recalled task is dropped after its deadline', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b');
    stage.context.nowMs = 1_100;
    stage.tasks.onReturned(['b'], 'deadline');
    stage.done();
    expect(stage.tasks.length).toBe(0);
    expect(stage.told).toEqual(['a done']);
  });

  test('all pipelined tasks begin again after their instance was stopped', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b', 'c');
    stage.tasks.onRan('a', false, new Uint8Array(0));
    stage.ready = false;
    stage.tasks.onStopped();
    stage.ready = true;
    stage.tasks.pump();
    expect(names(stage)).toEqual(['a', 'b', 'c', 'b', 'c']);
  });

  test('pipelined tasks move to the next host with the queue, without an attempt counted', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b', ...ids(10));
    expect(stage.tasks.end()).toHaveLength(12);
    expect(stage.tasks.length).toBe(0);
    const next = new Stage(stage.kept);
    submit(next, 'a', 'b');
    next.settle();
    // With recorded attempts: the task that ended the host may be among them.
    expect(names(next)).toEqual(['a']);
  });
});

describe('recalled tasks', () => {
  test('recalled tasks yield to a more urgent one if those before it take longer than expected', () => {
    const stage = stageOf(0.2);
    submit(stage, ...ids(40));
    expect(names(stage)).toHaveLength(17);
    stage.submit('urgent', { priority: 9 });
    expect(stage.recalls).toBe(0);
    stage.context.nowMs += 49;
    stage.tasks.look();
    expect(stage.recalls).toBe(1);
    stage.done();
    // The code had begun the next one when it was recalled.
    stage.tasks.onReturned(ids(17).slice(2), 'recall');
    stage.done();
    expect(stage.tasks.view()).toMatchObject({ running: { task: 'urgent' } });
  });

  test('recalled tasks also yield to one that was given behind them', () => {
    const stage = stageOf(1);
    submit(stage, 'a', 'b');
    stage.submit('urgent', { priority: 9 });
    expect(names(stage)).toEqual(['a', 'b', 'urgent']);
    stage.context.nowMs += 5;
    stage.tasks.look();
    expect(stage.recalls).toBe(0);
    stage.context.nowMs += 1;
    stage.submit('more');
    expect(stage.recalls).toBe(1);
    stage.tasks.onReturned(['b', 'urgent'], 'recall');
    expect(names(stage).slice(3)).toEqual(['urgent', 'b', 'more']);
  });

  test('tasks are not recalled for less urgent ones', () => {
    const stage = stageOf(1);
    stage.submit('a');
    stage.submit('b', { priority: 7 });
    for (const task of ids(5)) stage.submit(task, { priority: 3 });
    stage.context.nowMs += 40;
    stage.tasks.look();
    expect(stage.recalls).toBe(0);
  });

  test('no task is given before the recalled ones have returned, even if the code has continued', () => {
    const stage = stageOf(1);
    submit(stage, 'a', 'b', 'c');
    stage.submit('c9', { priority: 9 });
    for (const task of ids(8)) stage.submit(task, { priority: 1 });
    stage.tasks.cancel('b', () => {});
    const before = stage.begun.length;
    stage.context.nowMs += 1;
    stage.done();
    expect(stage.begun).toHaveLength(before);
    stage.tasks.onReturned(['b', 'c', 'c9', 't0', 't1'], 'recall');
    expect(names(stage).slice(before)).toEqual(['c9', 'c', ...ids(4)]);
    stage.settle();
    expect(stage.told).toEqual(['a done', 'b taskCancelled']);
  });

  test('no task is given when an expired one returns ahead of the recalled ones', () => {
    const stage = stageOf(1);
    submit(stage, 'a', 'b', 'c');
    stage.tasks.cancel('c', () => {});
    stage.submit('d');
    stage.tasks.onReturned(['a'], 'deadline');
    expect(names(stage)).toEqual(['a', 'b', 'c']);
    stage.tasks.onReturned(['c'], 'recall');
    expect(names(stage)).toContain('d');
  });

  test('no task is given when the only one left is recalled, and an expired one returns after a result', () => {
    const stage = stageOf(1);
    submit(stage, 'a', 'b', 'c');
    stage.tasks.cancel('c', () => {});
    stage.submit('d');
    stage.tasks.onRan('b', true, new Uint8Array(0));
    stage.tasks.onReturned(['a'], 'deadline');
    expect(names(stage)).toEqual(['a', 'b', 'c']);
  });

  test('a recall may return no task, and others are then given behind a short one', () => {
    const stage = stageOf(1);
    submit(stage, 'a', 'b');
    stage.tasks.cancel('b', () => {});
    stage.done();
    stage.done();
    stage.submit('c');
    stage.submit('d');
    expect(names(stage)).toEqual(['a', 'b', 'c']);
    stage.tasks.onReturned([], 'recall');
    expect(names(stage)).toEqual(['a', 'b', 'c', 'd']);
  });

  test('recalled tasks that never return after a crash do not block others', () => {
    const stage = stageOf(1);
    submit(stage, 'a', 'b');
    stage.tasks.cancel('b', () => {});
    stage.done();
    stage.done();
    stage.tasks.onStopped();
    submit(stage, 'c', 'd');
    expect(names(stage)).toEqual(['a', 'b', 'c', 'd']);
  });

  test('a cancellation reaches the code if the task has begun by then', () => {
    const stage = stageOf();
    stage.submit('a');
    stage.submit('late', { deadlineMs: 5 });
    stage.submit('c');
    stage.tasks.cancel('c', () => {});
    stage.context.nowMs = 6;
    stage.tasks.onRan('a', true, new Uint8Array(0));
    stage.tasks.onReturned(['late'], 'deadline');
    expect(stage.cancelled).toEqual(['c']);
    stage.tasks.onReturned([], 'recall');
    expect(stage.cancelled).toEqual(['c']);
  });

  test('the next task has its full time from its own start', () => {
    const stage = stageOf();
    stage.submit('late', { deadlineMs: 5 });
    submit(stage, 'b', 'c');
    stage.context.nowMs += 60;
    stage.tasks.onReturned(['late'], 'deadline');
    expect(stage.tasks.view().running).toEqual({ task: 'b', forMs: 0 });
    stage.tasks.look();
    expect(stage.recalls).toBe(0);
  });
});

describe('callers of an instance that is replaced before its last step is durable', () => {
  test('the callers of a cancelled task, and of returned tasks, are told', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b', 'c', 'd');
    const wishes: string[] = [];
    for (const task of ['b', 'd']) {
      stage.tasks.cancel(task, (cancelled) => wishes.push(cancelled.ok ? cancelled.was : cancelled.error.code));
    }
    stage.tasks.onReturned(['b', 'c', 'd'], 'recall');
    const given = stage.tasks.end();
    expect(refused(stage, given)).toEqual(['a', 'b', 'c', 'd']);
    expect(wishes).toEqual(['agentNotReady', 'agentNotReady']);
    expect(stage.tasks.length).toBe(0);
  });

  test.each([
    ['of a try that failed', false],
    ['of a failed one that was to be cancelled', true],
  ])('the callers of %s are told, and those of tasks behind it', (_, isCancelled) => {
    const stage = stageOf();
    submit(stage, 'a', 'b', 'c');
    const wishes: string[] = [];
    if (isCancelled) stage.tasks.cancel('a', (one) => wishes.push(one.ok ? one.was : one.error.code));
    stage.tasks.onFailed('it crashed');
    const given = stage.tasks.end();
    expect(refused(stage, given)).toEqual(['a', 'b', 'c']);
    expect(wishes).toEqual(isCancelled ? ['agentNotReady'] : []);
    expect(stage.tasks.length).toBe(0);
  });

  test('the callers of a completed task are told', () => {
    const stage = stageOf();
    submit(stage, 'a', 'b');
    stage.tasks.onRan('a', true, new Uint8Array(0));
    const given = stage.tasks.end();
    expect(refused(stage, given)).toEqual(['a', 'b']);
  });

  test('the callers of a task that begins alone are told', () => {
    const stage = Stage.recovered();
    stage.submit('a');
    const given = stage.tasks.end();
    expect(refused(stage, given)).toEqual(['a']);
    expect(stage.tasks.length).toBe(0);
  });
});
