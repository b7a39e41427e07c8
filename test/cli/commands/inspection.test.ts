import { expect, test } from 'vitest';
import { atNode } from '../run.ts';

const here = atNode({ nodes: 2, agents: ['counter'] });

test('state --history prints what each step changed, oldest first', async () => {
  await here.cluster.task('counter', { add: 2 });
  await here.conclave('migrate', 'counter', 'node-2', '--wait');
  await here.conclave('task', 'counter', '{"add":1}', '--id', 'order-5');
  const { epoch } = await here.cluster.agent('counter');
  const { code, out } = await here.conclave('state', 'counter', '--history');
  expect(code).toBe(0);
  expect(out.trimEnd().split('\n')).toEqual([
    'The history begins where the agent was moved to node-2 or restarted there.',
    expect.stringMatching(/^step 1 {2}[\d-]+T[\d:.]+Z {2}epoch \d+$/),
    '  {"totalCount":2}',
    expect.stringMatching(new RegExp(`^step 2  \\S+Z  epoch ${epoch}  task order-5$`)),
    '  ~ totalCount: 2 → 3',
  ]);
});

test('logs with --admin prints the last lines from the host, without control characters', async () => {
  await here.conclave('migrate', 'counter', 'node-2', '--wait');
  for (const line of ['old', '\u001b[32mgreen\u001b[0m\rline']) here.cluster.node(2).print('counter', line);
  expect(await here.conclave('logs', 'counter', '--lines', '1')).toMatchObject({
    code: 0,
    out: '1970-01-01T00:00:01.000Z  node-2  green line\n',
    err: '',
  });
  expect((await here.conclave('logs', 'counter')).err).toContain('Lines from before a move');
});

test("logs with --admin says that a node's log is on its machine", async () => {
  const { code, err } = await here.conclave('logs', 'node-2', '--name', 'not-on-this-machine');
  expect([code, err]).toEqual([1, expect.stringContaining('"node-2" is a node')]);
});
