import { describe, expect, test } from 'vitest';
import { emptyMailbox, encodeMailbox } from '../../../../node/agents/model/mailbox.ts';
import { writeResult } from '../../../../node/kernel/log/records.ts';
import type { TaskResult } from '../../../../node/kernel/wire/message.ts';
import { joined } from '../../../../node/lib/text.ts';
import { Paused, Restored, SoundBackup } from '../../../../sim/workloads/backup/checkers.ts';
import { bytes, report } from '../../invariants/planted.ts';

describe('anytime-sound-backup', () => {
  const own = (...serials: number[]) =>
    bytes(JSON.stringify({ counts: Object.fromEntries(serials.map((one) => [one, 1])) }));
  const backupWith = (...serials: number[]) =>
    new Map([
      ['a', { epoch: 1, sequence: 1, results: [], state: joined([own(...serials), encodeMailbox(emptyMailbox)]) }],
    ]);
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

describe('anytime-restored', () => {
  /** The agent `a` was created at index 50, and is to run above epoch 100. */
  function restoring(results: TaskResult[] = []) {
    const checker = new Restored();
    checker.restoring('r', 'a', { state: joined([bytes('saved'), encodeMailbox(emptyMailbox)]), results }, 100);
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
    return { checker, start };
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

  test('a start is a violation unless a disk has the results of the checkpoint, in any table', () => {
    const result = { task: 't', sequence: 3, ok: true, value: bytes('1'), valueDropped: false };
    const { checker, start } = restoring([result]);
    expect(() => start(101, 'saved')).toThrow('no disk has the result of its step 3');
    checker.durable('n2', [writeResult('a', result, 2)]);
    start(101, 'saved');
    checker.durable('n2', [{ ...writeResult('a', result, 2), value: undefined }]);
    expect(() => start(102, 'saved')).toThrow('no disk has the result of its step 3');
  });

  test('a host that lags may start a deleted agent whose results are gone, but only from its checkpoint', () => {
    const { checker, start } = restoring([
      { task: 't', sequence: 3, ok: true, value: bytes('1'), valueDropped: false },
    ]);
    checker.reported('n1', report(40, 'agentDeleted', { agent: 'a' }));
    expect(() => start(101, 'saved')).toThrow('no disk has the result of its step 3');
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
