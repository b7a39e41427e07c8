import assert from 'node:assert/strict';
import { describe, expect, test } from 'vitest';
import type { AgentMessage } from '../../../node/agents/model/mailbox.ts';
import { agentsIn, mergeTaskOf, messageId, readMessageId, taskLimits } from '../../../node/agents/model/task.ts';
import { LowWaterMarks } from '../../../node/agents/tasks/delivery.ts';
import { isOver, ResultAges, ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { encode, frameBytesMax } from '../../../node/kernel/interface/codec.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { Random } from '../../../sim/engine/random.ts';

const result = (sequence: number, valueBytes = 0) => ({
  task: `t${sequence}`,
  sequence,
  ok: true,
  value: new Uint8Array(valueBytes),
  valueDropped: false,
});

/** A table with the results of these sequences. */
function tableOf(from: number, to: number, valueBytes = 0): ResultTable {
  const table = new ResultTable();
  for (let sequence = from; sequence <= to; sequence++) table.add(result(sequence, valueBytes));
  return table;
}

const sequences = (results: readonly { sequence: number }[] | undefined) => results?.map(({ sequence }) => sequence);

describe('the table of results', () => {
  test('the table returns what came after a sequence, and nothing if part of that is forgotten', () => {
    const table = tableOf(3, 6);
    expect(sequences(table.after(4))).toEqual([5, 6]);
    expect(sequences(table.after(2))).toEqual([3, 4, 5, 6]);
    expect(table.after(1)).toBeUndefined();
    expect(new ResultTable().after(0)).toBeUndefined();
  });

  test('the table returns the newest results long after it began to forget older ones', () => {
    const last = 3 * taskLimits.resultsMax;
    const table = tableOf(1, last);
    expect(table.all()).toHaveLength(taskLimits.resultsMax);
    expect(sequences(table.after(last - 2))).toEqual([last - 1, last]);
    expect(sequences(table.add(result(last + 1)).removed)).toEqual([last + 1 - taskLimits.resultsMax]);
    expect(table.get(`t${last + 1 - taskLimits.resultsMax}`)).toBeUndefined();
    expect(table.after(last - taskLimits.resultsMax)).toBeUndefined();
  });

  test('the table forgets results that are too old, but never the newest', () => {
    const table = tableOf(1, 6);
    expect(sequences(table.forgetBelow(4))).toEqual([1, 2, 3]);
    expect([table.get('t3'), table.get('t4')?.sequence]).toEqual([undefined, 4]);
    expect(sequences(table.forgetBelow(99))).toEqual([4, 5]);
    expect(sequences(table.all())).toEqual([6]);
  });

  test('the table keeps the latest merge of a branch, also without its value and when it is read from disk', () => {
    const small = { ...taskLimits, resultsMax: 20 };
    const merge = (sequence: number) => ({ ...result(sequence, 10), task: mergeTaskOf('b1', sequence) });
    const table = new ResultTable([merge(1), merge(2)], small);
    for (let sequence = 3; sequence <= 30; sequence++) table.add(result(sequence));
    for (let sequence = 31; sequence <= 50; sequence++) table.add(result(sequence, limits.resultBytesMax));
    for (const each of [table, new ResultTable(table.all(), small)]) {
      expect(each.get(merge(1).task)).toBeUndefined();
      expect(each.get(merge(2).task)).toMatchObject({ ok: true, valueDropped: true });
      expect(each.add({ ...merge(51), ok: false }).removed).toMatchObject([{ sequence: 31 }]);
      expect(sequences(each.add(merge(52)).removed)).toEqual([2, 32]);
    }
  });

  test('a result without a value keeps its kind, however it is read', () => {
    const bytes = limits.resultBytesMax;
    const last = limits.resultsBytesMax / bytes + 1;
    const table = tableOf(1, last, bytes);
    expect(table.get('t1')?.valueDropped).toBe(true);
    expect(table.all()[0]?.valueDropped).toBe(true);
    expect(
      table
        .after(0)
        ?.map(({ valueDropped }) => valueDropped)
        .indexOf(false),
    ).toBe(1);
  });
});

const hourMs = 3_600_000;

test('steps are kept for an hour, and little longer', () => {
  const ages = new ResultAges(hourMs);
  const keptMs = new Map<number, number>();
  // One step a minute for five hours, examined every ten seconds.
  for (let nowMs = 0; nowMs < 5 * hourMs; nowMs += 10_000) {
    const sequence = Math.floor(nowMs / 60_000);
    ages.note(nowMs, sequence);
    for (let step = 0; step < ages.retainedFrom; step++) if (!keptMs.has(step)) keptMs.set(step, nowMs - step * 60_000);
  }
  expect(keptMs.size).toBeGreaterThan(230);
  expect(Math.min(...keptMs.values())).toBeGreaterThanOrEqual(hourMs);
  expect(Math.max(...keptMs.values())).toBeLessThan(1.05 * hourMs);
});

const nothing = new Uint8Array(0);
const id = (step: number, sender = 'a:7'): string => messageId(sender, step, 0, 0);

/** An agent that receives messages and does other tasks; a disk has its steps, like those of its replicas. */
class Receiver {
  table = new ResultTable();
  readonly disk = new Map<number, TaskResult>();
  sequence = 0;

  #add(step: Partial<TaskResult> & { task: string }): void {
    this.sequence += 1;
    const base = { ok: true, value: nothing, sequence: this.sequence, valueDropped: false };
    const result = this.table.marked({ ...base, ...step });
    const { removed, stripped } = this.table.add(result);
    this.disk.set(result.sequence, result);
    for (const { sequence } of removed) this.disk.delete(sequence);
    for (const older of stripped) this.disk.set(older.sequence, older);
  }

  /** Does the task unless it is already done. */
  do(task: string, settledBelow?: number, more: Partial<TaskResult> = {}): 'done' | 'known' | 'full' {
    const known = this.table.known({ task, settledBelow });
    if (known !== undefined && isOver(known)) return 'known';
    if (this.table.isFullFor(task)) return 'full';
    this.#add({ task, ...more });
    return 'done';
  }

  others(count: number): void {
    for (let i = 0; i < count; i++) this.#add({ task: `other-${this.sequence + 1}` });
  }

  end(sender: string): void {
    this.#add({ task: '', endedSender: sender });
  }

  /** Another host takes over from a disk. Throws if the two know different things. */
  recover(): void {
    const rows = [...this.disk.values()].sort((a, b) => a.sequence - b.sequence);
    assert.deepEqual(this.table.all(), rows);
    this.table = new ResultTable(rows);
    assert.deepEqual(this.table.all(), rows);
  }
}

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
  test('a message counts as done, whatever its receiver did meanwhile, until its sender settles it', () => {
    const receiver = new Receiver();
    const value = Uint8Array.of(1, 2, 3);
    expect(receiver.do(id(1), 0, { value })).toBe('done');
    receiver.others(2 * taskLimits.resultsMax);
    expect(receiver.do(id(1), 0)).toBe('known');
    expect(receiver.table.get(id(1))?.value).toEqual(value);
    receiver.recover();
    expect(receiver.do(id(1), 0)).toBe('known');
    expect(receiver.table.get(id(1))?.value).toEqual(value);
    expect(receiver.disk.size).toBe(taskLimits.resultsMax + 1);
  });

  test('a settled message is forgotten, and a late copy of it still counts as done', () => {
    const receiver = new Receiver();
    receiver.do(id(1), 0);
    receiver.do(id(2), 1);
    receiver.others(taskLimits.resultsMax);
    expect(receiver.disk.size).toBe(taskLimits.resultsMax + 2);
    expect(receiver.do(id(5), 3)).toBe('done');
    expect(receiver.disk.size).toBe(taskLimits.resultsMax);
    for (const recovered of [false, true]) {
      if (recovered) receiver.recover();
      for (const step of [1, 2]) expect(receiver.do(id(step), 0)).toBe('known');
      expect(receiver.table.known({ task: id(2) })).toMatchObject({ valueDropped: true, sequence: receiver.sequence });
      // A message from a step that the sender did not report is a new one.
      expect(receiver.table.known({ task: id(3) })).toBeUndefined();
    }
  });

  test('a settled message within the latest steps counts as done at once', () => {
    const receiver = new Receiver();
    receiver.do(id(1), 0);
    receiver.do(id(2), 2);
    expect(receiver.table.get(id(1))).toBeUndefined();
    expect(receiver.do(id(1), 0)).toBe('known');
    receiver.recover();
    expect(receiver.do(id(1), 0)).toBe('known');
  });

  test('messages of different senders are independent', () => {
    const receiver = new Receiver();
    receiver.do(id(1), 0);
    receiver.do(id(9, 'b:8'), 9);
    expect(receiver.do(id(1), 0)).toBe('known');
    expect(receiver.do(id(1, 'c:9'))).toBe('done');
    receiver.others(taskLimits.resultsMax);
    expect(receiver.do(id(1, 'c:9'))).toBe('done');
    expect(receiver.do(id(1), 0)).toBe('known');
  });

  test('a dead-lettered message stays known after it was settled, and as cancelled when it is displaced', () => {
    const receiver = new Receiver();
    const aside = { payload: nothing, key: '', priority: 5, tries: 3, reason: 'why', retriedBy: '' };
    receiver.do(id(1), 0, { ok: false, aside });
    receiver.do(id(2), 2);
    expect(receiver.table.get(id(1))?.aside).toEqual(aside);
    receiver.do(id(3), 2, { ok: false, aside });
    receiver.others(taskLimits.resultsMax);
    for (let i = 0; i < taskLimits.asideMax; i++) receiver.do(`t${i}`, undefined, { ok: false, aside });
    expect(receiver.table.get(id(3))).toMatchObject({ cancelled: true });
    receiver.recover();
    expect(receiver.table.get(id(3))).toMatchObject({ cancelled: true });
    expect(receiver.do(id(3), 2)).toBe('known');
  });

  test('a message waits while many of its sender are not settled, but never the one that these wait for', () => {
    const receiver = new Receiver();
    const max = taskLimits.messageResultsOfSenderMax;
    for (let step = 2; step < max + 2; step++) expect(receiver.do(id(step), 1)).toBe('done');
    expect(receiver.do(id(max + 2), 1)).toBe('full');
    expect(receiver.do(id(3), 1)).toBe('known');
    expect(receiver.do(id(1), 1)).toBe('done');
    expect(receiver.do(id(max + 2), 1)).toBe('full');
    expect(receiver.do(id(max + 2), 5)).toBe('done');
  });

  test('messages beyond the limit are remembered like other tasks, the oldest first', () => {
    const receiver = new Receiver();
    for (let i = 0; i <= limits.messageResultsMax; i++) receiver.do(id(1, `s${i}:7`), 0);
    receiver.others(taskLimits.resultsMax);
    expect(receiver.disk.size).toBe(taskLimits.resultsMax + limits.messageResultsMax);
    expect(receiver.table.known({ task: id(1, 's0:7') })).toBeUndefined();
    expect(receiver.do(id(1, 's1:7'), 0)).toBe('known');
  });

  test('nothing is remembered of a deleted sender', () => {
    const receiver = new Receiver();
    receiver.do(id(1), 0);
    receiver.do(id(1, 'b:8'), 0);
    receiver.others(taskLimits.resultsMax);
    receiver.end('a:7');
    expect(receiver.table.senders()).toEqual(['b:8']);
    receiver.recover();
    expect(receiver.table.senders()).toEqual(['b:8']);
    expect(receiver.disk.size).toBe(taskLimits.resultsMax + 1);
  });

  test('results are kept for the latest messages, within a limit', () => {
    const receiver = new Receiver();
    const value = new Uint8Array(limits.resultBytesMax);
    const many = limits.messageResultsBytesMax / limits.resultBytesMax;
    for (let i = 0; i <= many; i++) receiver.do(id(1, `s${i}:7`), 0, { value });
    receiver.others(taskLimits.resultsMax);
    expect(receiver.table.get(id(1, 's0:7'))).toMatchObject({ valueDropped: true });
    expect(receiver.table.get(id(1, 's1:7'))?.value).toEqual(value);
    receiver.recover();
    expect(receiver.table.get(id(1, 's1:7'))?.value).toEqual(value);
  });
});

test('the largest set of remembered tasks and messages fits into one message between nodes', () => {
  const receiver = new Receiver();
  const long = (i: number): string => `${'s'.repeat(200)}${i}`;
  const value = new Uint8Array(limits.resultBytesMax);
  for (let i = 0; i < limits.messageResultsMax; i++) receiver.do(id(1, `${long(i)}:1000000`), 0, { value });
  const payload = new Uint8Array(limits.asideBytesMax / taskLimits.asideMax);
  const aside = { payload, key: 'k'.repeat(128), priority: 5, tries: 3, reason: 'r'.repeat(limits.reasonLengthMax) };
  for (let i = 0; i < taskLimits.asideMax; i++)
    receiver.do(`t${i}`, undefined, { aside: { ...aside, retriedBy: 'w' } });
  for (let i = 0; i < taskLimits.resultsMax; i++)
    receiver.do(id(1, `${long(i + 10_000)}:1000000`), undefined, { value });
  const results = receiver.table.all();
  expect(results).toHaveLength(taskLimits.resultsMax + taskLimits.asideMax + limits.messageResultsMax);
  const state = new Uint8Array(defaultSettings.stateChunkBytes);
  const step = { agent: 'a', epoch: 1, sequence: receiver.sequence, previousSequence: 0, previousEpoch: 0, full: true };
  const body = { ...step, state, results, changes: [], checksum: 1, resultsFrom: 0 };
  expect(encode('cluster', { type: 'replicate', body }).byteLength).toBeLessThan(frameBytesMax);
});

/** An agent that sends messages, and its host's records of pending ones. */
class Sender {
  readonly marks = new LowWaterMarks('a:7', (name) => name);
  messages: AgentMessage[] = [];
  sequence = 0;

  step(sent: number, settled: readonly string[] = []): void {
    this.sequence += 1;
    this.messages = this.messages.filter((message) => !settled.includes(message.id));
    for (let i = 0; i < sent; i++) {
      const message = { id: messageId('a:7', this.sequence, i, 0), sequence: this.sequence, to: 'b', task: 1 };
      this.messages.push({ ...message, priority: 5, key: 'a' });
    }
  }
}

describe('settled messages that a sender reports', () => {
  test('messages are reported as settled once the step that settled them is durable', () => {
    const sender = new Sender();
    sender.step(1);
    sender.marks.look(sender.messages, 1, 1);
    sender.step(1, [id(1)]);
    const [second] = sender.messages as [AgentMessage];
    sender.marks.look(sender.messages, 2, 1);
    expect(sender.marks.below(second)).toBe(1);
    sender.marks.look(sender.messages, 2, 2);
    expect(sender.marks.below(second)).toBe(2);
  });

  test('messages are not reported as settled by steps that are not durable', () => {
    const sender = new Sender();
    sender.step(1);
    const [first] = sender.messages as [AgentMessage];
    sender.marks.look(sender.messages, 1, 1);
    sender.marks.look([], 2, 1);
    sender.marks.clear();
    sender.marks.look([first], 2, 2);
    expect(sender.marks.below({ ...first, id: id(5) })).toBe(1);
  });

  test('a branch reports nothing about earlier messages, which it does not know', () => {
    const sender = new Sender();
    sender.step(1);
    sender.step(0, [id(1)]);
    sender.marks.look([], 2, 2);
    const message = { id: id(9), sequence: 9, to: 'b', task: 1, priority: 5, key: 'a' };
    expect(sender.marks.below(message)).toBe(3);
    expect(sender.marks.below({ ...message, id: id(9, 'a:x:7.4096') })).toBe(0);
  });
});

test('messages between agents take effect once and none is lost, whatever fails, is lost or arrives late', () => {
  for (let seed = 1; seed <= 60; seed++) {
    const random = new Random(`letters ${seed}`);
    const receiver = new Receiver();
    const sender = new Sender();
    const did = new Map<string, number>();
    const sent: { task: string; settledBelow: number }[] = [];
    const known = new Set<string>();
    let durable = 0;
    let kept: [number, AgentMessage[]] = [0, []];
    for (let i = 0; i < 400; i++) {
      if (random.chance(0.3)) sender.step(random.chance(0.5) ? random.between(0, 3) : 0, [...known]);
      if (random.chance(0.3)) [durable, kept] = [sender.sequence, [sender.sequence, sender.messages]];
      sender.marks.look(sender.messages, sender.sequence, durable);
      for (const message of sender.messages) {
        if (message.sequence <= durable && random.chance(0.2))
          sent.push({ task: message.id, settledBelow: sender.marks.below(message) });
      }
      if (sent.length > 0 && random.chance(0.8)) {
        const { task, settledBelow } = random.pick(sent);
        const was = receiver.do(task, settledBelow);
        if (was === 'done') did.set(task, (did.get(task) ?? 0) + 1);
        if (was !== 'full' && random.chance(0.5)) known.add(task);
        if (was !== 'full') expect(did.get(task), `seed ${seed}, ${task}`).toBe(1);
      }
      if (random.chance(0.02)) receiver.recover();
      if (random.chance(0.02)) {
        // The sender's host dies with steps that were not durable: they are repeated by a host that knows no answers.
        [sender.sequence, sender.messages] = kept;
        sender.marks.clear();
        known.clear();
      }
    }
  }
});
