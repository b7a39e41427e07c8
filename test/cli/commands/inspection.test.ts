import { expect, test } from 'vitest';
import { errors } from '../../../node/kernel/model/errors.ts';
import { atNode } from '../run.ts';

const here = atNode();

test('state --history prints what each step changed, oldest first', async () => {
  const { code, out } = await here.conclave('state', 'counter', '--history');
  expect(code).toBe(0);
  expect(out.trimEnd().split('\n')).toEqual([
    'The history begins where the agent was moved to node-2 or restarted there.',
    'step 4  1970-01-01T00:00:01.000Z  epoch 9',
    '  {"totalCount":2}',
    'step 5  1970-01-01T00:00:02.000Z  epoch 12  task order-5',
    '  ~ totalCount: 2 → 3',
  ]);
});

test('logs with --admin prints the last lines from the host, without control characters', async () => {
  const lines = ['old', '\u001b[32mgreen\u001b[0m\rline'].map((text) => ({ atMs: 1_000, text }));
  here.node.answers.output = ({ agent }) => ({ agent, hostName: 'node-2', begins: 'arrival', lines });
  expect(await here.conclave('logs', 'counter', '--lines', '1')).toMatchObject({
    code: 0,
    out: '1970-01-01T00:00:01.000Z  node-2  green line\n',
    err: '',
  });
  expect((await here.conclave('logs', 'counter')).err).toContain('Lines from before a move');
});

test("logs with --admin says that a node's log is on its machine", async () => {
  here.node.answers.output = ({ agent }) => errors.agentUnknown({ agent });
  const { code, err } = await here.conclave('logs', 'node-2', '--name', 'not-on-this-machine');
  expect([code, err]).toEqual([1, expect.stringContaining('"node-2" is a node')]);
});
