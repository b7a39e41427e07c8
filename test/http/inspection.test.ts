import { expect, test } from 'vitest';
import { encodeMailbox } from '../../node/agents/model/mailbox.ts';
import { parseExactly } from '../../node/lib/json.ts';
import { toBytes } from '../../node/lib/text.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');

test('the history has states as JSON with all digits, in base64, or only by their size', async () => {
  const step = { epoch: 1, sequence: 1, task: '', atMs: 5, bytes: 3 };
  served.node.intercepts.history = ({ agent }) => ({
    agent,
    hostName: 'node-2',
    begins: 'limit',
    steps: [{ ...step, state: toBytes('[9007199254740993]') }, { ...step, state: Uint8Array.of(255, 0, 1) }, step],
  });
  const answer = await served.send('GET', '/agents/counter/history');
  expect(answer.body).toContain('"encoding":"json","state":[9007199254740993]');
  expect(answer.json()).toMatchObject({
    note: expect.stringContaining('Older steps were dropped'),
    steps: [
      { task: null, at_ms: 5 },
      { encoding: 'base64', state: '/wAB' },
      { encoding: 'omitted', state: null },
    ],
  });
});

test('the mailbox has tasks as the agent wrote them, and the next timer first', async () => {
  const task = '{"$bytes":"AA==","id":9007199254740993}';
  const mailbox = encodeMailbox({
    letters: [{ id: 'm', sequence: 4, to: '', task: parseExactly(task), priority: 5, key: 'k', reply: null }],
    timers: [2, 1].map((atMs) => ({ name: `t${atMs}`, id: `t${atMs}`, atMs, task: null })),
  });
  served.node.intercepts.mailbox = ({ agent }) => ({ agent, hostName: 'node-2', mailbox, deliveries: ['answered'] });
  const answer = await served.send('GET', '/agents/counter/mailbox');
  expect(answer.body).toContain(`"task":${task}`);
  expect(answer.json()).toMatchObject({
    messages: [{ to: null, status: 'answered', reply: null }],
    timers: [{ name: 't1', every_ms: null }, { name: 't2' }],
  });
});
