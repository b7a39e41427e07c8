import { expect, test } from 'vitest';
import { spaces } from '../../../node/features/flows/journal/layout.ts';
import { prefixed } from '../../../node/lib/rows/rows.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { journalOfCopy } from '../../../node/migrations/journal.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

/** An agent that starts with the state of an earlier release, whose lines `linesOf` makes. */
function withState(linesOf: (make: ReturnType<typeof makers>) => string[], change = (state: Uint8Array) => state) {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run, input) => (input === 'ask' ? run.approval('Publish?') : input))]);
  cluster.restore('work-1', change(toBytes(linesOf(makers(cluster.nowMs)).join(''))));
  return cluster;
}

function makers(atMs: number) {
  const line = (serial: number, record: object): string => `${serial} ${JSON.stringify({ atMs, ...record })}\n`;
  const code = { blob: '1'.padStart(64, '0'), runtime: 'node' };
  return {
    line,
    started: (serial: number, id: string, input: unknown = null) =>
      line(serial, { t: 'started', id, flow: 'work', code, input: JSON.stringify(input) }),
    ended: (serial: number) => line(serial, { t: 'ended', status: 'failed', error: { name: 'Error', message: 'old' } }),
  };
}

const idsOf = async (cluster: SmallCluster) =>
  (await cluster.settle(cluster.service.runs({}, 1_000))).items.map(({ id }) => id).sort();

test('the runs of an earlier journal are converted, but not those that it had forgotten', async () => {
  const cluster = withState(({ line, started, ended }) => [
    ended(1),
    ...[started(2, 'forgotten'), ended(2), line(3, { t: 'forgot', serial: 2 })],
    ...[started(4, 'reused', 'first'), ended(4), line(5, { t: 'forgot', serial: 4 }), started(6, 'reused', 'second')],
    ...[started(7, 'back', 'ü'), ended(7), line(8, { t: 'forgot', serial: 7 }), line(7, { t: 'retried' })],
    ...[started(9, 'failed'), ended(9)],
  ]);
  expect(await idsOf(cluster)).toEqual(['back', 'failed', 'reused']);
  const ends = ['back', 'failed', 'reused'].map((run) => cluster.end({ agent: 'work-1', run }));
  expect(await Promise.all(ends)).toEqual(['ü', 'old', 'second']);
  expect(cluster.printed).toEqual([]);
});

test('a conversion takes commands, goes on after each crash, and leaves no state and no mark', async () => {
  const count = 60;
  const cluster = withState(({ line, started, ended }) => [
    ...Array.from({ length: count }, (_, at) => started(at + 1, `r${at}`, 'x'.repeat(50_000)) + ended(at + 1)),
    started(100, 'asking', 'ask'),
    line(100, { t: 'opened', key: '1', kind: 'approval', name: 'Publish?', approval: { code: 'c', details: '{}' } }),
    line(100, { t: 'suspended' }),
  ]);
  const agent = cluster.agents.get('work-1')!;
  const commands = [
    { kind: 'delete', run: `r${count - 1}`, startedMs: cluster.nowMs },
    { kind: 'answer', approval: 'work-1.c', approved: true, by: 'ada' },
  ];
  let crashes = 0;
  for (; agent.bytes.length > 0; crashes++) {
    // Only the first step of each instance becomes durable.
    const payload = toBytes(JSON.stringify(commands[crashes] ?? null));
    const task = crashes < commands.length ? `~h:${crashes}` : `~h:flush:${crashes}`;
    cluster.keep(agent, agent.code.run(task, payload));
    cluster.crash('work-1');
  }
  expect(crashes).toBeGreaterThan(4);
  expect(await cluster.end({ agent: 'work-1', run: 'asking' })).toEqual({ approved: true, by: 'ada' });
  expect(await idsOf(cluster)).toHaveLength(count);
  expect([...cluster.journalOf('work-1').rows.scan(prefixed(spaces.migration))]).toEqual([]);
});

test('a copy of an earlier journal fails the call that the original had in flight', async () => {
  const child = { agent: 'other-1', run: 'r.c', type: 'other', created: 1 };
  const cluster = withState(
    ({ line, started }) => [
      started(1, 'r'),
      line(1, { t: 'opened', key: '1', kind: 'call', name: 'other', child }),
      line(1, { t: 'noted', link: '1', note: { kind: 'ping' } }),
      line(1, { t: 'sent', link: '1', count: 1, bytes: 10 }),
    ],
    journalOfCopy,
  );
  const [call] = (await cluster.detail({ agent: 'work-1', run: 'r' })).steps;
  expect(call?.error?.name).toBe('RunLost');
});

test('a state that is no journal is refused', () => {
  const cluster = withState(() => []);
  expect(() => cluster.restore('work-1', toBytes('{"count":1}'))).toThrow('not a journal');
  cluster.delete('work-1');
});
