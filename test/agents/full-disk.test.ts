import { describe, expect, test } from 'vitest';
import { commandTaskId, newWorkTaskId } from '../../node/agents/model/task.ts';
import { toBytes } from '../../node/lib/text.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import type { Method } from '../fixtures/memory-node.ts';

const reserveBytes = 500_000_000;
const refused = '507 diskFull';

/** Three nodes with the agents `a` and `b`. `measure` changes the disk of node-3. */
async function start() {
  const cluster = await MemoryCluster.start({ nodes: 3 });
  for (const name of ['a', 'b']) await cluster.deploy(name);
  const measure = async (freeBytes: number): Promise<void> => {
    cluster.node(3).disk = { freeBytes, reserveBytes };
    await cluster.pass(3_000);
  };
  const send = async (method: Method, path: string, body?: object): Promise<string> => {
    const answer = await cluster.skipWhile(cluster.node().send(method, `/api/v1${path}`, body));
    return answer.statusCode < 300 ? 'ok' : `${answer.statusCode} ${answer.json().error.code}`;
  };
  const task = (body: object) => send('POST', '/cluster/agents/a/tasks', { payload: { add: 1 }, ...body });
  return { cluster, measure, send, task };
}

describe('a replica whose disk is near its end', () => {
  test('new work is refused and changes nothing, and is served again when there is room', async () => {
    const { cluster, measure, send, task } = await start();
    const newWork = async () => [
      await task({ id: 'new' }),
      await send('POST', '/cluster/hub/messages', { to: { agent: 'b' }, payload: { add: 1 } }),
      await send('POST', '/cluster/agents/deploy', { agent_type: 'counter', name: 'c' }),
      await send('PUT', '/kv/colour', { is: 'red' }),
    ];
    expect(await send('POST', '/cluster/hub/messages', { to: { agent: 'b' }, payload: {} })).toBe('ok');
    await measure(reserveBytes - 1);
    expect(await newWork()).toEqual([refused, refused, refused, refused]);
    const { error } = (await cluster.node(2).send('POST', '/api/v1/cluster/agents/a/tasks', { payload: {} })).json();
    expect(error.message).toContain('node-3');
    await measure(2 * reserveBytes);
    expect(await newWork()).toEqual(['ok', 'ok', 'ok', 'ok']);
    expect(await cluster.task('a', {})).toEqual({ totalCount: 1 });
    const logged = cluster.node(3).logged.join('\n');
    expect(logged.match(/diskNearlyFull|diskHasRoom/g)).toEqual(['diskNearlyFull', 'diskHasRoom']);
  });

  test("of the nodes' commands, only those that begin something, such as a run, are refused", async () => {
    const { cluster, measure } = await start();
    await measure(0);
    const ask = (task: string) =>
      cluster.skipWhile(
        cluster.node().host.ask({ type: 'task', agent: 'a', task, payload: toBytes('{}'), ttlMs: 9_000 }),
      );
    expect(await ask(newWorkTaskId('start'))).toMatchObject({ error: { code: 'diskFull' } });
    expect(await ask(commandTaskId('cancel'))).toMatchObject({ ok: true });
  });

  test('repeated ids, urgent tasks, messages, timers, retries and deletions go on', async () => {
    const { cluster, measure, send, task } = await start();
    await send('PUT', '/kv/colour', { is: 'red' });
    await task({ id: 'before' });
    await cluster.deadLetter('b');
    await measure(0);
    expect([await task({ id: 'before' }), await task({ id: 'after' })]).toEqual(['ok', refused]);
    const payload = {
      send: [{ to: 'b', task: { add: 10 } }],
      timers: [{ name: 't', afterMs: 100, task: { add: 100 } }],
    };
    expect(await task({ priority: 9, payload })).toBe('ok');
    expect(await send('POST', '/cluster/agents/b/tasks/poison/retry')).toBe('ok');
    const totalOf = async (agent: string) => (await cluster.call('GET', `/agents/${agent}/state`)).state.totalCount;
    await cluster.until(async () => (await totalOf('a')) === 101 && (await totalOf('b')) === 13);
    expect([await send('DELETE', '/kv/colour'), await send('DELETE', '/cluster/agents/b')]).toEqual(['ok', 'ok']);
  });

  test('the disk of a dead node refuses nothing', async () => {
    const { cluster, measure, send, task } = await start();
    await measure(0);
    await cluster.lose(3);
    expect([await task({}), await send('PUT', '/kv/colour', {})]).toEqual(['ok', 'ok']);
  });
});
