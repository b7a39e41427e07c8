import { expect, test } from 'vitest';
import { Paused } from '../../../../../sim/checkers/anytime/backup/paused.ts';
import { bytes, report } from '../../planted.ts';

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
