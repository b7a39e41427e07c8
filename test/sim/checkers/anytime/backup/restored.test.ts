import { expect, test } from 'vitest';
import { emptyMailbox, encodeMailbox } from '../../../../../node/core/model/mailbox.ts';
import { joined } from '../../../../../node/core/primitives/bytes.ts';
import { Restored } from '../../../../../sim/checkers/anytime/backup/restored.ts';
import { bytes, report } from '../../planted.ts';

/** The agent `a` was created at index 50, and is to run above epoch 100. */
function restoring() {
  const checker = new Restored();
  checker.restoring('r', 'a', joined([bytes('saved'), encodeMailbox(emptyMailbox)]), 100);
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
