import { describe, expect, test } from 'vitest';
import { messageId } from '../../../../node/agents/model/task.ts';
import { writeMailbox } from '../../../../node/agents/tasks/mail-table.ts';
import type { TaskResult } from '../../../../node/kernel/wire/message.ts';
import { Paused, Restored, SoundBackup } from '../../../../sim/workloads/backup/checkers.ts';
import { ConsistentCut } from '../../../../sim/workloads/backup/consistent-cut.ts';
import { rowsWith, type SavedAgent } from '../../../../sim/workloads/backup/saved-agent.ts';
import { bytes, report } from '../../invariants/planted.ts';

describe('anytime-sound-backup', () => {
  const own = (...serials: number[]) =>
    bytes(JSON.stringify({ counts: Object.fromEntries(serials.map((one) => [one, 1])) }));
  const backupWith = (...serials: number[]) =>
    new Map([['a', { epoch: 1, sequence: 1, rows: rowsWith(own(...serials)) }]]);
  const none = new Set<string>();

  function acknowledge(checker: SoundBackup, serial: number): void {
    const task = { agent: 'a', task: 't' };
    const operation = { type: 'task', ...task, payload: bytes(`{"serial":${serial}}`), ttlMs: 1 } as const;
    checker.answered('n1', 'task', operation, { ok: true, result: { ...task, value: bytes('') } });
  }

  function read(checker: SoundBackup, ...serials: number[]): void {
    const operation = { type: 'state', agent: 'a', ttlMs: 1 } as const;
    checker.asked('n1', 'read', operation);
    const result = { agent: 'a', epoch: 1, sequence: 1, state: own(...serials) };
    checker.answered('n1', 'read', operation, { ok: true, result });
  }

  test('a backup may lack what was acknowledged after it began, and nothing that was before', () => {
    const checker = new SoundBackup(() => true);
    acknowledge(checker, 1);
    const judge = checker.begin();
    acknowledge(checker, 2);
    judge(backupWith(1), none);
    judge(new Map(), new Set(['a']));
    expect(() => judge(new Map(), none)).toThrow('lacks serial 1');
    expect(() => checker.begin()(backupWith(1), none)).toThrow('lacks serial 2');
  });

  test('a backup with a step that the agent loses later is a violation', () => {
    const checker = new SoundBackup(() => true);
    checker.begin()(backupWith(1, 2), none);
    read(checker, 1, 2, 3);
    expect(() => read(checker, 1, 3)).toThrow('a backup has serial 2, which a lacks later');
  });

  test('an agent that was read while a replica was away may lose the last step of the backup, but not lack an acknowledged one', () => {
    const checker = new SoundBackup(() => true);
    acknowledge(checker, 1);
    checker.begin()(backupWith(1, 2), none, ['a']);
    read(checker, 1, 3);
    expect(() => checker.begin()(backupWith(2), none, ['a'])).toThrow('lacks serial 1');
  });
});

describe('anytime-consistent-cut', () => {
  /** Step 5 of `a`, which was created at index 7, sends this to `b`. */
  const id = messageId('a:7', 5, 0, 0);

  function judge(sender: 'unsent' | 'waiting' | 'settled', isReceived: boolean, created = 7): void {
    const checker = new ConsistentCut(() => true);
    checker.decided('n1', { type: 'runTask', agent: 'b', epoch: 8, task: id, payload: bytes(''), deadlineMs: 0 });
    const a = { epoch: 8, sequence: sender === 'unsent' ? 4 : 6, rows: rowsWith(bytes('')) };
    const letters = sender === 'waiting' ? [{ id, sequence: 5, to: 'b', task: 1, priority: 0, key: '' }] : [];
    writeMailbox(a.rows, { letters, timers: [] });
    const results = isReceived ? [{ task: id, sequence: 1, ok: true, value: bytes(''), valueDropped: false }] : [];
    const b = { epoch: 8, sequence: 1, rows: rowsWith(bytes(''), { results }) };
    const state = { agents: new Map(Object.entries({ a: { created }, b: { created: 7 } })) };
    checker.judge({ state, checkpoints: new Map(Object.entries({ a, b })), missing: new Set() });
  }

  test('a message that its receiver has and its sender has not sent is a violation', () => {
    judge('unsent', false);
    judge('waiting', true);
    expect(() => judge('unsent', true)).toThrow(`b has the message ${id}, which a has not sent`);
  });

  test('a message that its sender has settled and its receiver lacks is a violation', () => {
    judge('waiting', false);
    judge('settled', true);
    expect(() => judge('settled', false)).toThrow(`a has settled the message ${id}, which b lacks`);
  });

  test("a message of an earlier agent with the sender's name is not judged", () => {
    expect(() => judge('unsent', true, 8)).not.toThrow();
  });
});

describe('anytime-restored', () => {
  /** The agent `a` was created at index 50, and is to run above epoch 100. */
  function restoring(results: TaskResult[] = []) {
    const onDisks: SavedAgent[] = [];
    const checker = new Restored(() => onDisks);
    checker.restoring('r', 'a', { epoch: 9, sequence: 3, rows: rowsWith(bytes('saved'), { results }) }, 100);
    checker.reported('n1', report(50, 'agentsRestoring', { id: 'r', agents: ['a'] }));
    const start = (epoch: number, own?: string): void =>
      checker.did('n1', {
        type: 'startAgent',
        agent: 'a',
        agentType: 't',
        source: '',
        epoch,
        state: own ? bytes(own) : undefined,
      });
    return { checker, start, onDisks };
  }

  test('a start from the checkpoint, and from a later state after a task, is accepted', () => {
    const { checker, start } = restoring();
    start(40, 'of the agent that was replaced');
    start(101, 'saved');
    checker.decided('n1', { type: 'runTask', agent: 'a', epoch: 101, task: 't', payload: bytes(''), deadlineMs: 0 });
    start(102, 'later');
  });

  test('a start without a state, with another one, or in a low epoch is a violation', () => {
    const { start } = restoring();
    expect(() => start(101)).toThrow('without a state');
    expect(() => start(101, 'other')).toThrow('from other, and its checkpoint is saved');
    expect(() => start(100, 'saved')).toThrow('which is not above 100');
  });

  const result = { task: 't', sequence: 3, ok: true, value: bytes('1'), valueDropped: false };
  const forgetful = { epoch: 50, sequence: 3, rows: rowsWith(bytes('saved')) };

  test('a start is a violation if a replica of the restored step lacks one of its results', () => {
    const { start, onDisks } = restoring([result]);
    onDisks.push({ ...forgetful, rows: rowsWith(bytes('saved'), { results: [result] }) }, { ...forgetful, epoch: 49 });
    start(101, 'saved');
    onDisks.push(forgetful);
    expect(() => start(102, 'saved')).toThrow('lacks the result of t');
  });

  test('a host that lags may start a deleted agent whose results are gone, but only from its checkpoint', () => {
    const { checker, start, onDisks } = restoring([result]);
    onDisks.push(forgetful);
    checker.reported('n1', report(40, 'agentDeleted', { agent: 'a' }));
    expect(() => start(101, 'saved')).toThrow('lacks the result of t');
    checker.reported('n1', report(102, 'agentDeleted', { agent: 'a' }));
    start(101, 'saved');
    expect(() => start(101, 'other')).toThrow('its checkpoint is saved');
  });

  test('an agent that arrives under the name of a deleted one may have another state', () => {
    const { checker, start } = restoring();
    checker.reported('n1', report(102, 'agentDeleted', { agent: 'a' }));
    start(103, 'from another cluster');
  });
});

describe('anytime-paused', () => {
  const code = { agentType: 't', source: '' };

  /** The agent `a` is restored under the id `r` at index 50. */
  function restoring(isWhole: boolean) {
    const checker = new Paused();
    if (isWhole) checker.reported('n1', report(40, 'restoreBegun', { id: 'r' }));
    checker.reported('n1', report(50, 'agentsRestoring', { id: 'r', agents: ['a'] }));
    const start = (agent: string, epoch: number): void =>
      checker.did('n1', { type: 'startAgent', ...code, agent, epoch, state: undefined });
    return { checker, start };
  }

  test('code that is loaded, started or run before the resumption of its agent is a violation', () => {
    const { checker, start } = restoring(false);
    start('a', 49);
    start('b', 51);
    checker.asked('n1', '1', { type: 'restoreResume', id: 'r', name: 'a', created: 7 });
    expect(() => start('a', 51)).toThrow('starts the code of a, which nobody has resumed');
    expect(() => checker.did('n1', { type: 'prepareAgent', ...code, agent: 'a', migration: 52 })).toThrow('loads');
    const task = { type: 'runTask', agent: 'a', epoch: 51, task: 't', payload: bytes(''), deadlineMs: 0 } as const;
    expect(() => checker.decided('n1', task)).toThrow('runs the task t');
    checker.asked('n1', '2', { type: 'restoreResume', id: 'r', name: 'a', created: 50 });
    start('a', 51);
  });

  test('in a paused cluster, a start of any agent but a shard of blobs is a violation, and so is a message', () => {
    const { checker, start } = restoring(true);
    start('conclave.blobs:0', 51);
    expect(() => start('b', 51)).toThrow('starts the code of b');
    const body = {
      agent: 'a',
      task: 'm',
      payload: bytes(''),
      priority: 0,
      key: '',
      retry: '',
      progress: false,
      ttlMs: 1,
    };
    const send = (): void => checker.sent('n1', 'c', { type: 'taskAsk', body: { ...body, settledBelow: 0 } });
    expect(send).toThrow('sends the message m');
    checker.asked('n1', '1', { type: 'restoreResume', id: 'r' });
    start('a', 51);
    send();
  });
});
