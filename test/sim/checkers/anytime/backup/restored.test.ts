import { expect, test } from 'vitest';
import { emptyMailbox, encodeMailbox } from '../../../../../node/agents/model/mailbox.ts';
import { writeResult } from '../../../../../node/kernel/log/records.ts';
import type { TaskResult } from '../../../../../node/kernel/wire/message.ts';
import { joined } from '../../../../../node/lib/bytes.ts';
import { Restored } from '../../../../../sim/checkers/anytime/backup/restored.ts';
import { bytes, report } from '../../planted.ts';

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
  const { checker, start } = restoring([{ task: 't', sequence: 3, ok: true, value: bytes('1'), valueDropped: false }]);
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
