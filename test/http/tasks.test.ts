import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { errors } from '../../node/kernel/model/errors.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', { agents: ['a'] });

describe('a task', () => {
  it('a task is forwarded with its priority and its key, if it has one', async () => {
    await served.cluster.hang('a');
    void served.send('POST', '/agents/a/tasks', { id: 'usual', payload: 1 });
    void served.send('POST', '/agents/a/tasks', { id: 'urgent', payload: 1, priority: 9, key: 'customer-4' });
    const listed = () => served.json('GET', '/agents/a/tasks');
    await served.cluster.until(async () => (await listed()).waiting === 2);
    expect((await listed()).first).toMatchObject([
      { task: 'urgent', priority: 9, key: 'customer-4' },
      { task: 'usual', priority: 5, key: '' },
    ]);
  });

  it.each([
    ['a priority above 9', { priority: 10 }, /priority/],
    ['a priority that is no whole number', { priority: 1.5 }, /priority/],
    ['a priority as text', { priority: '5' }, /priority/],
    ['an empty key', { key: '' }, /key/],
    ['a key with a slash', { key: 'a/b' }, /key/],
  ])('a task with %s is refused', async (_what, more, reason) => {
    const answer = await served.send('POST', '/agents/a/tasks', { payload: 1, ...more });
    expect([answer.statusCode, answer.json().error.message]).toEqual([400, expect.stringMatching(reason)]);
    expect(served.node.asked).toEqual([]);
  });

  it('a task keeps its numbers to the last digit, and its options are read as usual', async () => {
    const payload = '{"order":9007199254740993,"share":0.12345678901234567890}';
    const json = { 'content-type': 'application/json' };
    await served.cluster.call('PUT', '/agents/a/topics', { topics: ['orders'] });
    for (const path of ['/agents/a/tasks', '/topics/orders']) {
      const answer = await served.send('POST', path, `{"payload":${payload},"ttl_ms":5e3}`, json);
      expect(answer.statusCode).toBe(200);
      const given = served.node.asked.at(-1) as Extract<Operation, { type: 'task' }>;
      expect([new TextDecoder().decode(given.payload), given.ttlMs]).toEqual([payload, 5_000]);
    }
  });

  it.each([
    '{"__proto__":{"id":"x"},"a":1}',
    '{"constructor":{"prototype":{"id":"x"}},"toString":1}',
    '[{"\\u005f_proto__":1}]',
    '{"__proto__":12345678901234567890}',
  ])('the payload %s is forwarded unchanged', async (payload) => {
    const json = { 'content-type': 'application/json' };
    const text = `{"payload":${payload},"__proto__":{"id":"not-this"},"constructor":{"prototype":{"key":"nor-this"}}}`;
    expect((await served.send('POST', '/agents/a/tasks', text, json)).statusCode).toBe(200);
    const given = served.node.asked[0] as Extract<Operation, { type: 'task' }>;
    expect(new TextDecoder().decode(given.payload)).toBe(payload.replace('\\u005f', '_'));
    expect([given.task, given.key]).not.toContain('not-this');
    expect(given).not.toHaveProperty('key');
    expect(Object.keys(Object.prototype)).toEqual([]);
  });

  it('a task without capacity is answered with the time to wait, in whole seconds', async () => {
    served.node.intercepts.task = () => errors.backlogFull({ what: 'tasks', max: 10, retryAfterMs: 2_300 });
    const full = await served.send('POST', '/agents/a/tasks', { payload: 1 });
    expect([full.statusCode, full.headers['retry-after']]).toEqual([429, '3']);
    expect(full.json().error.details).toMatchObject({ retry_after_ms: 2_300 });
  });

  it('a dead-lettered, cancelled or completed task is reported as such', async () => {
    await served.cluster.deadLetter('a');
    const crash = { id: 'poison', payload: { crash: 'again' } };
    expect(await served.refusal('POST', '/agents/a/tasks', crash)).toEqual([422, 'taskSetAside']);
    expect(await served.refusal('POST', '/agents/a/tasks/other/retry')).toEqual([404, 'taskUnknown']);
    await served.send('DELETE', '/agents/a/tasks/poison');
    expect(await served.refusal('POST', '/agents/a/tasks', crash)).toEqual([409, 'taskCancelled']);
  });
});

describe('a followed task', () => {
  const stream = { accept: 'text/event-stream' };

  it('a followed task sends numbered progress, then its result, with line breaks', async () => {
    // Only an agent in another language writes line breaks.
    served.node.intercepts.task = async (_, real) => ({ ...(await real()), value: Buffer.from('{\n"total": 3}') });
    const progress = [{ done: 1 }, 'half\nway'];
    const answer = await served.send('POST', '/agents/a/tasks', { payload: { progress }, id: 't' }, stream);
    expect(answer.headers['content-type']).toBe('text/event-stream; charset=utf-8');
    expect(answer.headers['x-conclave-node']).toBeDefined();
    expect(answer.payload).toBe(
      ': conclave\n\n' +
        'id: 1\nevent: progress\ndata: {"done":1}\n\n' +
        'id: 2\nevent: progress\ndata: "half\\nway"\n\n' +
        'event: result\ndata: {"agent":"a","task":"t","result":{\ndata: "total": 3}}\n\n',
    );
  });

  it('a followed task reports how many progress messages were lost, in their place', async () => {
    served.node.intercepts.task = (_, real, progress) => {
      for (const number of [2, 3, 6]) progress?.(number, Buffer.from(`${number}`));
      return real();
    };
    const { payload } = await served.send('POST', '/agents/a/tasks', { payload: 1, id: 't' }, stream);
    const events = payload.split('\n\n').slice(1, -2);
    expect(events).toEqual([
      'event: dropped\ndata: {"count":1}',
      'id: 2\nevent: progress\ndata: 2',
      'id: 3\nevent: progress\ndata: 3',
      'event: dropped\ndata: {"count":2}',
      'id: 6\nevent: progress\ndata: 6',
    ]);
  });

  it('a followed task reports before the result how much progress a slow reader missed', async () => {
    const small = await served.node.serve({ taskStreams: { waitingBytesMax: -1 } });
    const { payload } = await small.inject({
      method: 'POST',
      url: '/api/v1/cluster/agents/a/tasks',
      headers: { authorization: `Bearer ${served.token}`, ...stream },
      payload: { payload: { progress: [1, 2, 3] } },
    });
    expect(payload).toMatch(/^: conclave\n\nevent: dropped\ndata: \{"count":3\}\n\nevent: result\n/);
    await small.close();
  });

  it('a followed task tells nothing more once its token has expired', async () => {
    onTestFinished(() => void vi.useRealTimers());
    served.node.intercepts.task = ({ agent, task }, _, progress) => {
      progress?.(1, Buffer.from('"early"'));
      vi.setSystemTime(Date.now() + 2 * 3_600_000);
      progress?.(2, Buffer.from('"late"'));
      return { agent, task, value: Buffer.from('"late"') };
    };
    const { payload } = await served.send('POST', '/agents/a/tasks', { payload: 1 }, stream);
    expect(payload).toMatch(/"early"\n\nevent: error\n.*outcomeUnknown/);
    expect(payload).not.toContain('"late"');
  });

  it('a followed task ends in an error with its status', async () => {
    const { payload } = await served.send('POST', '/agents/a/tasks', { payload: { fail: 'no' } }, stream);
    const last = JSON.parse(payload.split('event: error\ndata: ')[1] ?? '') as object;
    expect(last).toMatchObject({ status: 422, error: { code: 'taskFailed' } });
  });

  it('a malformed or surplus followed task is refused before the stream begins', async () => {
    const malformed = await served.send('POST', '/agents/a/tasks', { payload: 1, priority: -1 }, stream);
    expect(malformed.statusCode).toBe(400);
    const full = await served.node.serve({ taskStreams: { streamsMax: 0 } });
    const answer = await full.inject({
      method: 'POST',
      url: '/api/v1/cluster/agents/a/tasks',
      headers: { authorization: `Bearer ${served.token}`, ...stream },
      payload: { payload: 1 },
    });
    expect([answer.statusCode, answer.json().error.code]).toEqual([429, 'backlogFull']);
    await full.close();
  });
});

describe('the tasks of an agent', () => {
  it('the list has running, waiting and dead-lettered tasks', async () => {
    const { cluster } = served;
    await cluster.deadLetter('a');
    await cluster.add({});
    await cluster.hang('a');
    void served.send('POST', '/agents/a/tasks', { id: 'later', payload: 1 });
    // The second task of a key waits at its entry node.
    for (const id of ['keyed', 'behind']) {
      void cluster.node(2).send('POST', '/api/v1/cluster/agents/a/tasks', { id, payload: 1, key: 'k' });
      await cluster.until(() => cluster.node(2).askedFor('task').at(-1)?.task === id);
    }
    await cluster.pass(100);
    const number = expect.any(Number);
    expect(await served.json('GET', '/agents/a/tasks')).toEqual({
      agent: 'a',
      running: { task: 'now', for_ms: number },
      waiting: 3,
      first: [
        { task: 'later', priority: 5, key: '', door: null, door_name: null },
        { task: 'keyed', priority: 5, key: 'k', door: null, door_name: null },
        { task: 'behind', priority: 5, key: 'k', door: cluster.node(2).id, door_name: 'node-2' },
      ],
      silent_nodes: 0,
      set_aside: [{ task: 'poison', tries: 3, reason: expect.stringContaining('ended with code 1'), bytes: number }],
      set_aside_count: 1,
      mean_task_ms: number,
    });
  });

  it('a dead-lettered task can be retried', async () => {
    await served.cluster.deadLetter('a');
    const answer = await served.send('POST', '/agents/a/tasks/poison/retry', { ttl_ms: 7_000 });
    expect(answer.json()).toEqual({ agent: 'a', task: 'poison', result: { totalCount: 3 } });
    expect(served.node.asked).toMatchObject([{ ttlMs: 7_000 }]);
  });

  it('a task can be cancelled until it is done', async () => {
    await served.send('POST', '/agents/a/tasks', { id: 'done', payload: 1 });
    await served.cluster.hang('a');
    const waiting = served.refusal('POST', '/agents/a/tasks', { id: 't', payload: 1 });
    await served.cluster.until(async () => (await served.json('GET', '/agents/a/tasks')).waiting === 1);
    expect(await served.json('DELETE', '/agents/a/tasks/t')).toEqual({ agent: 'a', task: 't', was: 'waiting' });
    expect(await waiting).toEqual([409, 'taskCancelled']);
    expect(await served.refusal('DELETE', '/agents/a/tasks/done')).toEqual([409, 'taskOver']);
  });
});

describe('a topic', () => {
  it('a published task reaches each agent with the topic, and the answer has each outcome', async () => {
    for (const name of ['b', 'c']) await served.cluster.deploy(name);
    for (const name of ['a', 'c']) await served.cluster.call('PUT', `/agents/${name}/topics`, { topics: ['prices'] });
    served.node.intercepts.task = async ({ agent }, real) =>
      agent === 'c' ? errors.agentNotReady({ agent }) : { ...(await real()), value: Buffer.from('1.50') };
    const answer = await served.send('POST', '/topics/prices', { payload: { MSFT: 1 }, id: 't' });
    expect(answer.payload).toContain('{"ok":true,"agent":"a","task":"t","result":1.50}');
    expect(answer.json()).toMatchObject({
      topic: 'prices',
      task: 't',
      agents: [{ agent: 'a' }, { agent: 'c', ok: false, error: { code: 'agentNotReady' } }],
    });
    expect((await served.send('POST', '/topics/weather', { payload: 1 })).json()).toMatchObject({
      agents: [],
      count: 0,
    });
    expect((await served.send('POST', '/topics/a%2Fb', { payload: 1 })).statusCode).toBe(400);
  });
});
