import { describe, expect, test } from 'vitest';
import { taskLimits } from '../../../node/agents/model/task.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { reasonBytes, toBytes, whyIn } from '../../../node/lib/text.ts';
import { Stage, text } from '../../kernel/agent-tasks-stage.ts';

describe('a task that crashes its instance', () => {
  test('the task is retried, each attempt recorded before it begins, and dead-lettered in the end', () => {
    const stage = new Stage();
    stage.submit('poison');
    stage.submit('good');
    expect(stage.begun).toEqual(['poison poison']);
    stage.tasks.onFailed('it crashed');
    stage.tasks.pump();
    // The next attempt waits until a majority has recorded the first one.
    expect(stage.begun).toHaveLength(1);
    stage.settle();
    expect(stage.begun).toHaveLength(2);
    stage.fail();
    expect(stage.begun).toHaveLength(3);
    stage.fail('it crashed once more');
    expect(stage.told).toEqual(['poison taskSetAside']);
    expect(JSON.parse(text(stage.answers[0]?.value ?? toBytes('')))).toEqual({
      reason: 'it crashed once more',
      tries: 3,
    });
    // The task behind it continues.
    expect(stage.begun.at(-1)).toBe('good good');
    stage.done();
    expect(stage.told).toEqual(['poison taskSetAside', 'good done']);
    expect(stage.deadLetters).toEqual([{ task: 'poison', tries: 3, reason: 'it crashed once more', bytes: 6 }]);
  });

  test('a crash by another agent does not count as an attempt', () => {
    const stage = new Stage();
    stage.submit('unlucky');
    stage.tasks.onFailed('it crashed');
    stage.tasks.pump();
    stage.settle();
    for (let i = 0; i < 3 * limits.taskFailuresMax; i++) {
      stage.tasks.onFailed('another broke the thread', true);
      stage.tasks.pump();
      stage.settle();
    }
    expect(stage.told).toEqual([]);
    expect(stage.results.get('unlucky')?.tries).toBe(2);
    stage.fail();
    stage.fail();
    expect(stage.told).toEqual(['unlucky taskSetAside']);
  });

  test('the attempts continue on the next hosts when the task ends whole nodes', () => {
    let stage = new Stage();
    stage.submit('poison');
    let hosts = 1;
    while (stage.begun.length > 0) {
      // The host dies here; only what a majority had is left.
      stage = new Stage(stage.kept);
      hosts += 1;
      stage.submit('poison');
      stage.settle();
    }
    // The first attempt begins without a record; each further one is counted.
    expect(hosts).toBe(limits.taskAttemptsMax + 2);
    expect(stage.told).toEqual(['poison taskSetAside']);
  });

  test('the task is reported as dead-lettered when it is sent again, also by the next host', () => {
    const stage = new Stage();
    stage.submit('poison');
    for (let i = 0; i < limits.taskFailuresMax; i++) stage.fail();
    stage.submit('poison');
    stage.settle();
    expect(stage.told).toEqual(['poison taskSetAside', 'poison taskSetAside']);
    const next = new Stage(stage.kept);
    next.submit('poison');
    next.settle();
    expect(next.told).toEqual(['poison taskSetAside']);
    expect(next.begun).toEqual([]);
  });

  test('the task stays dead-lettered after all other results are forgotten', () => {
    const stage = new Stage();
    stage.submit('poison');
    for (let i = 0; i < limits.taskFailuresMax; i++) stage.fail();
    stage.submit('good');
    stage.done();
    stage.age(10 * taskLimits.chosenIdsKeptMs);
    const next = new Stage(stage.kept);
    expect(next.deadLetters).toHaveLength(1);
    expect(next.results.get('good')).toBeUndefined();
  });
});

describe('a task that its code gives up at the end of its time', () => {
  const late = reasonBytes('the time of the task is over: 30000 ms', { late: true });
  /** As the instance does it. */
  function refuse(stage: Stage, id: string): boolean {
    const isGivenUp = stage.tasks.isGivenUp(id, late);
    if (isGivenUp) stage.tasks.onFailed(whyIn(late).reason);
    else stage.tasks.onRan(id, false, late);
    stage.tasks.pump();
    stage.settle();
    return isGivenUp;
  }

  test.each(['~m:b:7-1-0-0', '~t:a:7-1-0'])(
    'the task is retried, and then dead-lettered with that reason: %s',
    (id) => {
      const stage = new Stage();
      stage.submit(id, { deadlineMs: 30_000 });
      for (let tries = 1; tries <= limits.taskFailuresMax; tries++) {
        expect(stage.begun).toHaveLength(tries);
        expect(refuse(stage, id)).toBe(true);
      }
      expect(stage.told).toEqual([`${id} taskSetAside`]);
      expect(stage.deadLetters).toMatchObject([{ reason: 'the time of the task is over: 30000 ms' }]);
    },
  );

  test('the task is refused if it had more time than every task has', () => {
    const stage = new Stage();
    stage.submit('~m:b:7-1-0-0', { deadlineMs: 90_000 });
    expect(refuse(stage, '~m:b:7-1-0-0')).toBe(false);
    expect(stage.begun).toHaveLength(1);
    expect(stage.deadLetters).toEqual([]);
    expect(stage.results.get('~m:b:7-1-0-0')).toMatchObject({ ok: false, value: late });
  });
});

describe('a dead-lettered task', () => {
  function withPoison(): Stage {
    const stage = new Stage();
    stage.submit('poison', { payload: toBytes('{"n":1}') });
    for (let i = 0; i < limits.taskFailuresMax; i++) stage.fail();
    stage.answers.length = 0;
    stage.begun.length = 0;
    return stage;
  }

  test("an operator's retry runs the task once with its payload", () => {
    const stage = new Stage(withPoison().kept);
    stage.submit('poison', { payload: toBytes(''), retry: 'wish' });
    stage.settle();
    expect(stage.begun).toEqual(['poison {"n":1}']);
    stage.done('42');
    expect(stage.told).toEqual(['poison done']);
    expect(stage.deadLetters).toEqual([]);
    stage.submit('poison');
    stage.settle();
    expect(text(stage.answers[1]?.value ?? toBytes(''))).toBe('42');
  });

  test('a retry that is sent again after its result was forgotten does not run again', () => {
    const stage = withPoison();
    stage.submit('poison', { retry: 'wish' });
    stage.settle();
    stage.done();
    stage.age(taskLimits.chosenIdsKeptMs);
    stage.submit('poison', { retry: 'wish' });
    expect([stage.begun.length, stage.told]).toEqual([1, ['poison done', 'poison taskUnknown']]);
  });

  test.each(['is recorded', 'runs'])('a second node that asks while the retry %s gets its outcome', (moment) => {
    const stage = withPoison();
    stage.submit('poison', { retry: 'wish' });
    if (moment === 'runs') stage.settle();
    stage.submit('poison', { retry: 'wish', origin: 'n2' });
    stage.settle();
    stage.done();
    expect(stage.begun).toHaveLength(1);
    expect(stage.told).toEqual(['poison done', 'poison done']);
  });

  test('a retry that a second node asks for runs once, although another retry came between', () => {
    const stage = withPoison();
    stage.submit('poison', { retry: 'first' });
    stage.submit('poison', { retry: 'second', origin: 'n2' });
    stage.submit('poison', { retry: 'first', origin: 'n3' });
    for (let i = 0; i < 2; i++) {
      stage.settle();
      stage.fail();
    }
    stage.settle();
    expect(stage.begun).toHaveLength(2);
    expect(stage.answers.map(({ retry }) => retry)).toEqual(['first', 'first', 'second']);
  });

  test('a failed retry dead-letters the task again, and it is never retried automatically', () => {
    const stage = withPoison();
    stage.submit('poison', { retry: 'wish' });
    stage.settle();
    stage.fail('still broken');
    expect(stage.told).toEqual(['poison taskSetAside']);
    expect(stage.deadLetters).toMatchObject([{ task: 'poison', reason: 'still broken' }]);
    stage.settle();
    expect(stage.begun).toHaveLength(1);
    expect(new Stage(stage.kept).deadLetters).toMatchObject([{ reason: 'still broken', bytes: 7 }]);
  });

  test('cancelling drops the task for good', () => {
    const stage = withPoison();
    let told: unknown;
    stage.tasks.cancel('poison', (cancelled) => {
      told = cancelled;
    });
    expect(told).toBeUndefined();
    stage.settle();
    expect(told).toEqual({ ok: true, was: 'setAside' });
    expect(new Stage(stage.kept).deadLetters).toEqual([]);
    stage.submit('poison');
    stage.settle();
    expect(stage.told).toEqual(['poison taskCancelled']);
  });

  test('no number of later dead letters displaces the task', () => {
    const stage = withPoison();
    for (let i = 0; i < 300; i++) {
      stage.submit(`z${i}`);
      for (let tries = 0; tries < limits.taskFailuresMax; tries++) stage.fail();
    }
    const told = stage.context.out.take().flatMap((effect) => (effect.type === 'report' ? [effect.report.kind] : []));
    expect(told).toEqual(Array.from({ length: 301 }, () => 'taskSetAside'));
    const next = new Stage(stage.kept);
    expect(next.results.deadLetterCount).toBe(301);
    next.submit('poison', { retry: 'wish' });
    next.settle();
    expect(next.begun).toEqual(['poison {"n":1}']);
  });

  test('an unknown task cannot be retried', () => {
    const stage = new Stage();
    stage.submit('what', { retry: 'wish' });
    expect(stage.told).toEqual(['what taskUnknown']);
  });
});

describe('tasks after a recovery', () => {
  test('the first tasks begin one by one with their attempts recorded, the others at once', () => {
    const stage = Stage.recovered();
    for (let i = 0; i < 20; i++) {
      stage.submit(`t${i}`);
      stage.settle();
      stage.done();
    }
    const careful = stage.steps.filter(({ tries }) => tries !== undefined).map(({ task }) => task);
    expect(careful).toEqual(Array.from({ length: 16 }, (_, i) => `t${i}`));
    expect(stage.told).toHaveLength(20);
  });

  test('a task whose time ran out while its attempt was being recorded does not count as begun', () => {
    const stage = Stage.recovered();
    stage.submit('slow');
    stage.context.nowMs = 1_001;
    stage.settle();
    expect(stage.begun).toEqual([]);
    expect(stage.steps.at(-1)).toMatchObject({ task: 'slow', tries: 0 });
    stage.submit('slow', { deadlineMs: 5_000 });
    stage.settle();
    expect(stage.steps.at(-1)).toMatchObject({ task: 'slow', tries: 1 });
    expect(stage.begun).toEqual(['slow slow']);
  });
});

describe('tasks of an instance whose epoch ends', () => {
  /** The next instance on the same node gets the unanswered tasks. */
  function nextOf(stage: Stage): Stage {
    const next = new Stage(stage.kept);
    for (const task of stage.tasks.end()) next.tasks.submit(task);
    return next;
  }

  test('the end of an epoch does not count as an attempt of the task that was about to begin or running', () => {
    let stage = Stage.recovered();
    stage.submit('innocent');
    for (let i = 0; i < 2 * limits.taskAttemptsMax; i++) {
      // Every other time the attempt was recorded, and the task had begun.
      if (i % 2 === 0) stage.settle();
      stage = nextOf(stage);
    }
    stage.settle();
    expect(stage.results.get('innocent')).toMatchObject({ task: 'innocent', tries: 1 });
    stage.done();
    expect(stage.told).toEqual(['innocent done']);
  });

  test('the end of an epoch keeps a requested retry', () => {
    const before = new Stage();
    before.submit('poison');
    for (let i = 0; i < limits.taskFailuresMax; i++) before.fail();
    before.submit('poison', { retry: 'wish' });
    const stage = nextOf(before);
    stage.settle();
    expect(stage.begun).toEqual(['poison poison']);
    stage.done();
    expect(stage.told).toEqual(['poison done']);
  });
});

describe('retries and recalled tasks', () => {
  test('a requested retry happens once, whichever hosts fail with it', () => {
    let stage = new Stage();
    stage.submit('poison');
    for (let i = 0; i < limits.taskFailuresMax; i++) stage.fail();
    let begun = 0;
    for (let host = 0; host < 5; host++) {
      stage = new Stage(stage.kept);
      stage.submit('poison', { retry: 'wish' });
      expect(stage.begun).toEqual([]);
      stage.settle();
      begun += stage.begun.length;
    }
    expect(begun).toBe(1);
    expect(stage.told).toEqual(['poison taskSetAside']);
    stage.submit('poison', { retry: 'another wish' });
    stage.settle();
    expect(stage.begun).toEqual(['poison poison']);
    stage.done('7');
    expect(stage.told).toEqual(['poison taskSetAside', 'poison done']);
  });

  test('a completed task is not reported as refused because of a full queue', () => {
    const stage = new Stage();
    stage.submit('first');
    stage.done();
    for (let i = 0; i < taskLimits.agentQueueMax; i++) stage.submit(`t${i}`);
    stage.answers.length = 0;
    stage.submit('first', { origin: 'n2' });
    stage.settle();
    expect(stage.told).toEqual(['first done']);
  });

  test('a task that the agent cancelled does not begin', () => {
    const stage = new Stage();
    stage.submit('first');
    stage.submit('unwanted');
    stage.submit('second');
    stage.done();
    expect(stage.begun).toEqual(['first first', 'second second']);
  });
});
