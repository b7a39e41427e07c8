import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  agentsIn,
  commandTaskId,
  flushTaskPrefix,
  messageId,
  readMessageId,
  taskLimits,
  timerTaskId,
} from '../../../node/agents/model/task.ts';
import { isOver, ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, type WritableRows } from '../../../node/lib/rows/rows.ts';
import { noBytes } from '../../../node/lib/text.ts';
import { timedId } from '../../../node/lib/timed-id.ts';

const { chosenIdsKeptMs, madeIdsKeptMs } = taskLimits;
const minuteMs = 60_000;
const yearMs = 365 * 24 * 60 * minuteMs;
const id = (step: number, sender = 'a:7'): string => messageId(sender, step, 0, 0);
const aside = { payload: Uint8Array.of(1), key: '', priority: 5, tries: 3, reason: 'why', retriedBy: '' };

/** An agent's rows, and the table and the clocks of its current host. */
class Agent {
  readonly clocks = { nowMs: 5_000, wallMs: 50 * yearMs, settings: defaultSettings };
  readonly #stored = new Overlay();
  readonly #rows: WritableRows = {
    get: (key) => this.#stored.get(key),
    scan: (range) => this.#stored.scan(range).map((row) => ((this.scanned += 1), row)),
    put: (key, value) => this.#stored.put(key, value),
    delete: (key) => this.#stored.delete(key),
    deleteRange: (range) => this.#stored.deleteRange(range),
  };
  table = new ResultTable(this.clocks, this.#rows);
  sequence = 0;
  scanned = 0;
  #ids = 0;

  /** A new id from a clock that is ahead by so much. */
  timed(aheadMs = 0): string {
    return timedId(this.clocks.wallMs + aheadMs, `00000000-0000-4000-8000-${String(++this.#ids).padStart(12, '0')}`);
  }

  /** Does the task unless it is over, or may be. */
  do(task: string, more: Partial<TaskResult> = {}): 'done' | 'known' | 'expired' {
    const known = this.table.known(task, this.sequence);
    if (known !== undefined && isOver(known)) return 'known';
    if (known === undefined && this.table.isExpired(task)) return 'expired';
    this.table.add({ task, sequence: ++this.sequence, ok: true, value: noBytes, valueDropped: false, ...more });
    return 'done';
  }

  pass(ms: number): void {
    this.clocks.nowMs += ms;
    this.clocks.wallMs += ms;
  }

  /** Lets time pass, and sweeps until nothing is due. */
  age(ms: number, keptMs = chosenIdsKeptMs): void {
    this.pass(ms);
    while (this.table.sweep(100, keptMs).read > 0);
  }

  /** Another host takes over, whose monotonic clock has nothing to do with that of the last. */
  failOver(nowMs = 77): void {
    this.clocks.nowMs = nowMs;
    this.table = new ResultTable(this.clocks, this.#rows);
  }

  get tasks(): string[] {
    return this.table
      .all()
      .map(({ task }) => task)
      .toArray()
      .sort();
  }

  get rowCount(): number {
    return this.#stored.scan(allKeys).toArray().length;
  }
}

describe('an id that a caller chose', () => {
  test('the id keeps its result after any number of other tasks', () => {
    const agent = new Agent();
    agent.do('pay', { value: Uint8Array.of(4, 2), contentHash: 9 });
    for (let i = 0; i < 10_000; i++) agent.do(`other-${i}`);
    agent.age(minuteMs);
    agent.failOver();
    expect(agent.table.get('pay')).toMatchObject({
      task: 'pay',
      sequence: 1,
      value: Uint8Array.of(4, 2),
      contentHash: 9,
    });
  });

  test.each([chosenIdsKeptMs, 30 * chosenIdsKeptMs])('the id is known for its %i ms, and little longer', (keptMs) => {
    const agent = new Agent();
    agent.age(keptMs / 2, keptMs);
    agent.do('pay');
    agent.age(keptMs - 1, keptMs);
    expect([agent.do('pay'), agent.table.remembersSince(0)]).toEqual(['known', true]);
    agent.age(keptMs / 4, keptMs);
    expect([agent.table.remembersSince(0), agent.table.remembersSince(1)]).toEqual([false, true]);
    expect(agent.do('pay')).toBe('done');
  });

  test('neither the wall clock nor the uptime of a new host shortens its time', () => {
    const agent = new Agent();
    agent.age(chosenIdsKeptMs);
    agent.do('pay');
    agent.clocks.wallMs += yearMs;
    agent.failOver(yearMs);
    agent.age(chosenIdsKeptMs - 1);
    expect(agent.do('pay')).toBe('known');
  });

  test('a new host goes on with the age of the result, also where the wall clock is behind', () => {
    const agent = new Agent();
    agent.do('pay');
    agent.age(chosenIdsKeptMs - minuteMs);
    agent.do('later');
    agent.clocks.wallMs -= yearMs;
    agent.failOver();
    agent.age(minuteMs);
    expect(agent.tasks).toEqual(['later']);
  });
});

describe('a timed id', () => {
  test.each([
    ['a client', (made: string) => made],
    ['a node', (made: string) => commandTaskId(`new:${made}`)],
  ])('the id of %s is known for its time, and refused from then on', (_who, taskOf) => {
    const agent = new Agent();
    const task = taskOf(agent.timed());
    agent.do(task);
    agent.age(madeIdsKeptMs - 1);
    expect([agent.do(task), agent.tasks]).toEqual(['known', [task]]);
    agent.age(minuteMs);
    expect([agent.do(task), agent.tasks]).toEqual(['expired', []]);
    const fresh = taskOf(agent.timed());
    agent.clocks.wallMs -= yearMs;
    agent.failOver();
    expect([agent.do(task), agent.do(fresh), agent.do('chosen')]).toEqual(['expired', 'done', 'done']);
  });

  test('an id from a clock that runs ahead is kept until its own time is over, and has no other id refused', () => {
    const agent = new Agent();
    const [ahead, usual] = [agent.timed(yearMs), agent.timed()];
    agent.do(ahead);
    agent.do(usual);
    agent.age(3 * madeIdsKeptMs);
    expect([agent.do(ahead), agent.do(usual), agent.do(agent.timed())]).toEqual(['known', 'expired', 'done']);
    agent.age(yearMs);
    expect([agent.do(ahead), agent.do(agent.timed())]).toEqual(['expired', 'done']);
  });

  test('an id from a clock that runs behind keeps its result for the whole time', () => {
    const agent = new Agent();
    agent.age(madeIdsKeptMs);
    const behind = agent.timed(-yearMs);
    agent.do(behind);
    agent.age(madeIdsKeptMs - 1);
    expect(agent.do(behind)).toBe('known');
  });

  test('a dead letter can be retried after the ids of its time have expired', () => {
    const agent = new Agent();
    const [poison, later] = [agent.timed(), agent.timed()];
    agent.do(poison, { ok: false, aside });
    agent.do(later);
    agent.age(madeIdsKeptMs);
    expect([agent.do(poison), agent.do(poison), agent.do(later)]).toEqual(['done', 'known', 'expired']);
    agent.age(madeIdsKeptMs);
    expect([agent.do(poison), agent.do(later)]).toEqual(['expired', 'expired']);
  });
});

test('no id is forgotten early and no timed id is done twice, whatever clocks and hosts do', async () => {
  const skewMs = fc.constantFrom(0, 0, 1, -1, 3, -3, 100, -100).map((hours) => hours * madeIdsKeptMs);
  const move = fc.record({
    kind: fc.constantFrom('timed', 'timed', 'chosen', 'pass', 'pass', 'sweep', 'sweep', 'jump', 'failOver'),
    ms: fc.nat(2 * madeIdsKeptMs),
    rows: fc.integer({ min: 1, max: 4 }),
    skewMs,
  });
  const keptMs = 2 * madeIdsKeptMs;
  const property = fc.property(fc.array(move, { maxLength: 60, size: 'max' }), (moves) => {
    const agent = new Agent();
    const done = new Map<string, number>();
    let passedMs = 0;
    for (const [index, { kind, ms, rows, skewMs }] of moves.entries()) {
      const task = kind === 'timed' ? agent.timed(skewMs) : kind === 'chosen' ? `chosen-${index}` : undefined;
      if (task !== undefined && agent.do(task) === 'done') done.set(task, passedMs);
      if (kind === 'pass') agent.pass(ms);
      if (kind === 'pass') passedMs += ms;
      if (kind === 'sweep') agent.table.sweep(rows, keptMs);
      if (kind === 'jump') agent.clocks.wallMs += skewMs;
      if (kind === 'failOver') agent.failOver(ms);
      for (const [each, doneMs] of done) {
        if (agent.table.get(each) !== undefined) continue;
        const isChosen = each.startsWith('chosen');
        expect(passedMs - doneMs).toBeGreaterThanOrEqual(isChosen ? keptMs : madeIdsKeptMs);
        expect(agent.table.isExpired(each)).toBe(!isChosen);
      }
    }
  });
  await fc.assert(property, { numRuns: 100 });
});

describe('a sweep', () => {
  test('each call reads no more rows than it may, and together they leave only the row of the clock', () => {
    const agent = new Agent();
    for (let i = 0; i < 95; i++)
      for (const task of [`t${i}`, agent.timed(), timerTaskId('a:7', `${i}-0`)]) agent.do(task);
    agent.pass(chosenIdsKeptMs);
    for (let left = 285; left > 0; left -= 10) {
      agent.scanned = 0;
      expect(agent.table.sweep(10, chosenIdsKeptMs)).toEqual({ read: Math.min(10, left), hasDeleted: true });
      expect(agent.scanned).toBeLessThanOrEqual(10);
    }
    expect([agent.tasks, agent.rowCount]).toEqual([[], 1]);
  });

  test.each(['chosen', 'timed'])('large results of %s ids take a call each', (kind) => {
    const agent = new Agent();
    for (let i = 0; i < 3; i++)
      agent.do(kind === 'timed' ? agent.timed() : `t${i}`, { value: new Uint8Array(1_000_000) });
    agent.pass(chosenIdsKeptMs);
    for (const left of [2, 1, 0]) {
      expect(agent.table.sweep(100, chosenIdsKeptMs)).toEqual({ read: 100, hasDeleted: true });
      expect(agent.tasks).toHaveLength(left);
    }
  });

  test('a sweep that has found nothing to delete changes nothing, and reads nothing for a while', () => {
    const agent = new Agent();
    agent.pass(chosenIdsKeptMs);
    for (const task of ['chosen', agent.timed()]) agent.do(task);
    expect(agent.table.sweep(10, chosenIdsKeptMs).hasDeleted).toBe(false);
    agent.scanned = 0;
    agent.age(1_000);
    expect(agent.scanned).toBe(0);
  });
});

test('a flush leaves a row only while its attempts are counted', () => {
  const agent = new Agent();
  const flush = `${flushTaskPrefix}1`;
  agent.do(flush, { ok: false, tries: 1 });
  expect(agent.table.get(flush)?.tries).toBe(1);
  expect([agent.do(flush), agent.do(flush), agent.rowCount]).toEqual(['done', 'done', 0]);
});

test('dead letters stay, however many and old they are, and are listed in pages', () => {
  const agent = new Agent();
  const tasks = Array.from({ length: 1_000 }, (_, i) => `p${1_000 + i}`);
  for (const task of tasks) agent.do(task, { ok: false, tries: 3 });
  for (const task of [...tasks, 'p1000']) agent.do(task, { ok: false, aside });
  agent.age(yearMs);
  agent.failOver();
  expect([agent.table.deadLetterCount, agent.tasks]).toEqual([1_000, tasks]);
  agent.do('p1998');
  expect(agent.table.deadLetters('p1996').toArray()).toMatchObject([
    { task: 'p1997', aside },
    { task: 'p1999', aside },
  ]);
  expect([agent.table.deadLetterCount, agent.do('p1998')]).toEqual([999, 'known']);
});

describe('the id of a message', () => {
  test('the id contains the sender and the step', () => {
    expect(readMessageId(messageId('my-agent:b:7.12', 31, 0, 2))).toEqual({
      type: 'message',
      sender: 'my-agent:b:7.12',
      step: 31,
    });
    for (const other of ['t1', '~t:a:7-1-0', `${id(3)}-r`, '~m:a-1']) expect(readMessageId(other)).toBeUndefined();
  });

  test('the id limits which agents the sender can be', () => {
    expect(agentsIn('a:7')).toEqual({ agents: ['a'], created: 7 });
    expect(agentsIn('a.b:c:7.12')).toEqual({ agents: ['a.b:c', 'a.b'], created: 7 });
  });
});

describe('what a receiver remembers of messages', () => {
  test('a message keeps its result, however old it is, until its sender settles it', () => {
    const agent = new Agent();
    agent.do(id(1), { value: Uint8Array.of(1, 2, 3) });
    agent.do(id(2), { settledBelow: 1 });
    agent.age(yearMs);
    agent.failOver();
    expect(agent.table.get(id(1))?.value).toEqual(Uint8Array.of(1, 2, 3));
  });

  test('a settled message is forgotten, and a late copy of it still counts as done', () => {
    const agent = new Agent();
    for (const step of [1, 2, 10]) agent.do(id(step));
    agent.do(id(5), { settledBelow: 3 });
    // A report that was overtaken does not lower the mark.
    agent.do(id(4), { settledBelow: 1 });
    agent.failOver();
    expect(agent.tasks).toEqual([id(10), id(4), id(5)]);
    expect(agent.table.known(id(2), 9)).toMatchObject({ ok: true, valueDropped: true, sequence: 9 });
    expect([agent.do(id(1)), agent.do(id(3))]).toEqual(['known', 'done']);
  });

  test('a message does not settle itself', () => {
    const agent = new Agent();
    agent.do(id(5), { settledBelow: 9 });
    expect([agent.tasks, agent.do(id(6))]).toEqual([[id(5)], 'done']);
  });

  test('senders are independent, and nothing is kept of a forgotten one', () => {
    const agent = new Agent();
    agent.do(id(1, 'a:70'));
    const { rowCount } = agent;
    agent.do(id(9), { settledBelow: 9 });
    expect([agent.do(id(1, 'a:70')), agent.table.senders()]).toEqual(['known', ['a:7', 'a:70']]);
    agent.table.forgetSender('a:7');
    expect([agent.tasks, agent.table.senders(), agent.rowCount]).toEqual([[id(1, 'a:70')], ['a:70'], rowCount]);
    expect(agent.do(id(2, 'a:70'))).toBe('done');
  });

  test('a dead-lettered message outlasts its settling, and the result of its retry is kept like that of a chosen id', () => {
    const agent = new Agent();
    agent.do(id(1), { ok: false, aside });
    agent.do(id(2), { settledBelow: 2 });
    expect(agent.table.get(id(1))?.aside).toEqual(aside);
    expect(agent.do(id(1), { value: Uint8Array.of(7) })).toBe('done');
    agent.do(id(3), { settledBelow: 3 });
    expect(agent.table.get(id(1))?.value).toEqual(Uint8Array.of(7));
    agent.age(chosenIdsKeptMs);
    expect([agent.tasks, agent.do(id(1))]).toEqual([[id(3)], 'known']);
  });
});
