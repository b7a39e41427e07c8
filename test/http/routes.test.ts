import { describe, expect, it } from 'vitest';
import { agentErrors } from '../../node/agents/model/errors.ts';
import { formats } from '../../node/host/program.ts';
import { errors } from '../../node/kernel/model/errors.ts';
import { makeToken } from '../fixtures/tokens.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', {
  agents: ['counter'],
  nodes: [{ CONCLAVE_CAPABILITIES: 'gpu', CONCLAVE_LABELS: 'disk=ssd', CONCLAVE_AGENTS_MAX: '100' }],
});
const id = (number: number): string => served.cluster.node(number).id;
const grow = () => served.cluster.add({}, {});

describe('the routes', () => {
  it('health checks report the process and the readiness of the node without a token', async () => {
    const live = await served.server.inject('/health/live');
    expect([live.statusCode, live.json()]).toEqual([200, { live: true }]);
    expect((await served.server.inject('/health/ready')).json()).toEqual({ ready: true, reason: '' });
    await grow();
    served.cluster.network.isolate(id(1));
    await served.cluster.pass(5_000);
    const ready = await served.server.inject('/health/ready');
    expect(ready.statusCode).toBe(503);
    expect(ready.json()).toEqual({ ready: false, reason: 'it hears no leader with a majority' });
    expect(ready.headers['retry-after']).toBe('1');
  });

  it('the status is answered in snake_case', async () => {
    await served.cluster.add({});
    await served.cluster.deploy('a', { capabilities: ['gpu'], constraints: { resources: { cpu: 0.5 } } });
    await served.cluster.pass(3_000);
    const answer = await served.send('GET', '/status');
    const [number, text] = [expect.any(Number), expect.any(String)];
    const leader = { id: id(1), name: 'node-1', admin: served.node.url, term: number };
    expect(answer.statusCode).toBe(200);
    const body = answer.json();
    expect(body).toMatchObject({ cluster: text, mode: 'quorum', self: id(1), leader, index: number });
    expect(body.nodes[0]).toEqual({
      id: id(1),
      name: 'node-1',
      plain_api: false,
      confinement: { mechanism: 'landlock 9', gaps: [] },
      program: { version: text, build: text, formats },
      admin: served.node.url,
      addresses: ['/dns4/node-1.invalid/tcp/7000'],
      site: 'default',
      machine: 'node-1',
      capabilities: ['gpu'],
      membership: 'alive',
      removed: false,
      reachable: true,
      status: 'active',
      voter: true,
      voter_reason: 'founder',
      leader: true,
      agents: 2,
      agents_max: 100,
      labels: { disk: 'ssd' },
      taints: [],
      dedicated: [],
      resources: { cpu: 2, memory: 8_000 },
      reserved: { cpu: 0.5 },
      drain: null,
      load: { cpu: 0.25, memory_bytes: 100663296, loop_delay_ms: 1.5, tasks_per_s: 0, queue_depth: 0 },
      health: { score: 100, degraded_since_ms: null, reason: '' },
      exit: null,
    });
    expect(body.agents[0]).toEqual({
      id: 'a',
      type: 'counter',
      remote: false,
      container: null,
      container_name: null,
      strategy: 'least_loaded',
      status: 'active',
      host: id(1),
      host_name: 'node-1',
      epoch: number,
      holders: [id(1), id(2)],
      holders_wanted: 3,
      topics: [],
      capabilities: ['gpu'],
      constraints: { resources: { cpu: 0.5 } },
      decision: {
        strategy: 'least_loaded',
        node: id(1),
        ranked: [{ node: id(1), name: 'node-1', score: number, why: text }],
        rejected: [{ node: id(2), name: 'node-2', reason: text, hint: text }],
        omitted: { ranked: 0, rejected: 0 },
        rejections: {},
        rejections_text: '',
        ordered: false,
      },
      reason: 'deployed',
      migration: null,
      migration_end: null,
      partition: 'fenced',
      branches: [],
      crash_loop: null,
      version: 1,
      failures: expect.objectContaining({ holders: 2 }),
      state_bytes: number,
      state_bytes_max: number,
      stored_bytes: number,
      stuck: null,
      waits: null,
      loss: null,
      priority: 5,
      preempt: false,
    });
  });

  it('unknown values are null', async () => {
    await served.cluster.call('PUT', '/groups/a', { type: 'counter', replicas: 1, capabilities: ['fpga'] });
    await served.cluster.pass(1_000);
    served.node.intercepts.status = async (_, real) => {
      const { nodes, ...status } = await real();
      return { ...status, leader: undefined, nodes: nodes.map((node) => ({ ...node, load: undefined })) };
    };
    const body = (await served.send('GET', '/status')).json();
    expect(body.leader).toBeNull();
    expect(body.nodes[0].load).toBeNull();
    expect(body.agents[0]).toMatchObject({
      host: null,
      host_name: null,
      status: 'pending',
      failures: null,
      state_bytes: null,
    });
  });

  it('nodes are listed, and found by id, by name and by the end of the id', async () => {
    await grow();
    expect((await served.send('GET', '/nodes')).json().nodes).toHaveLength(3);
    for (const wanted of [id(2), 'node-2', id(2).slice(-8)]) {
      expect((await served.send('GET', `/nodes/${wanted}`)).json()).toMatchObject({
        name: 'node-2',
        agents_max: 1_000,
      });
    }
    const unknown = await served.send('GET', '/nodes/node-9');
    expect(unknown.statusCode).toBe(404);
    expect(unknown.json().error.code).toBe('nodeUnknown');
  });

  it('a drain of a node can be started, observed and undone', async () => {
    await grow();
    await served.cluster.deploy('busy', { on: 3 });
    await served.cluster.hang('busy');
    const url = '/nodes/node-3/drain';
    const begun = await served.send('POST', url, { deadline_ms: 60_000 });
    expect([begun.statusCode, begun.json()]).toEqual([
      200,
      {
        id: id(3),
        name: 'node-3',
        status: 'draining',
        drain: {
          stopping: false,
          deadline_ms: expect.any(Number),
          overdue: false,
          done: false,
          agents: 1,
          states: expect.any(Number),
          waits_for: expect.arrayContaining([expect.stringMatching(/^agent busy: /)]),
          kept: expect.any(Array),
        },
      },
    ]);
    expect((await served.send('GET', url)).json()).toMatchObject({ name: 'node-3', drain: { done: false } });
    expect((await served.send('POST', url, {})).statusCode).toBe(200);
    expect((await served.send('DELETE', url)).json()).toMatchObject({ status: 'active', drain: null });
    expect(served.node.askedFor('drain').map(({ deadlineMs }) => deadlineMs)).toEqual([60_000, undefined]);
    for (const wrong of [0, 1.5, 'soon', 1e12])
      expect((await served.send('POST', url, { deadline_ms: wrong })).statusCode).toBe(400);
    expect((await served.send('POST', '/nodes/node-9/drain', {})).json().error.code).toBe('nodeUnknown');
  });

  it('a node that has left cannot be drained, and the answer names it as the user did', async () => {
    await grow();
    served.cluster.node(3).host.dispatch({ type: 'stop' });
    await served.cluster.until(async () => (await served.json('GET', '/nodes/node-3')).membership === 'left');
    const { statusCode, ...answer } = await served.send('POST', '/nodes/node-3/drain', {});
    expect([statusCode, answer.json().error.code]).toEqual([404, 'nodeUnknown']);
    expect(answer.json().error.message).toMatch(/^Node "node-3" has left the cluster\./);
    expect(served.node.askedFor('drain')).toEqual([]);
  });

  it('a name means the living node if a dead one had the same, and is ambiguous for two living ones', async () => {
    await served.cluster.add({}, {}, { CONCLAVE_NAME: 'node-2' });
    const answer = await served.send('GET', '/nodes/node-2');
    expect(answer.statusCode).toBe(400);
    expect(answer.json().error.message).toContain(id(4));
    await served.cluster.lose(2);
    expect((await served.json('GET', '/nodes/node-2')).id).toBe(id(4));
  });

  it('agents are listed and shown one by one', async () => {
    expect((await served.json('GET', '/agents')).agents).toMatchObject([{ id: 'counter' }]);
    expect(await served.json('GET', '/agents/counter')).toMatchObject({ id: 'counter', host_name: 'node-1' });
  });

  it('an agent can be deleted', async () => {
    const answer = await served.send('DELETE', '/agents/counter');
    expect([answer.statusCode, answer.json()]).toEqual([200, { agent: 'counter' }]);
    expect((await served.json('GET', '/agents')).agents).toEqual([]);
  });

  it('a refusal of the node is forwarded with its code, status and details', async () => {
    const answer = await served.send('GET', '/agents/nobody');
    expect(answer.statusCode).toBe(404);
    expect(answer.json()).toEqual({
      error: {
        code: 'agentUnknown',
        message: agentErrors.agentUnknown({ agent: 'nobody' }).message,
        details: { agent: 'nobody' },
      },
    });
  });

  it('answers name the leader and the answering node, also for errors', async () => {
    for (const path of ['/status', '/nowhere']) {
      const { headers } = await served.send('GET', path);
      expect(headers['x-conclave-leader']).toBe(id(1));
      expect(headers['x-conclave-node']).toBe(id(1));
      expect(headers['x-conclave-log-version']).toBe(`${formats.log}`);
      expect(headers['x-content-type-options']).toBe('nosniff');
      expect(headers['cache-control']).toBe('no-store');
    }
    await grow();
    served.cluster.network.isolate(id(1));
    await served.cluster.pass(5_000);
    expect((await served.send('GET', '/status')).headers).not.toHaveProperty('x-conclave-leader');
  });
});

describe('tasks and states', () => {
  it("the payload is forwarded as JSON, and the result keeps the agent's keys", async () => {
    const answer = await served.send('POST', '/agents/counter/tasks', {
      id: 't-1',
      payload: { add: 3 },
      ttl_ms: 5_000,
    });
    expect([answer.statusCode, answer.json()]).toEqual([
      200,
      { agent: 'counter', task: 't-1', result: { totalCount: 3 } },
    ]);
    expect(served.node.asked).toMatchObject([{ ttlMs: 5_000 }]);
  });

  it('id and deadline have defaults, and the id comes from Idempotency-Key', async () => {
    const send = (headers = {}) => served.json('POST', '/agents/counter/tasks', { payload: null }, headers);
    expect((await send()).task).toMatch(/^[0-9a-f-]{36}$/);
    expect(served.node.asked).toMatchObject([{ ttlMs: 30_000 }]);
    expect((await send({ 'idempotency-key': 'k-1' })).task).toBe('k-1');
  });

  it('numbers are returned digit by digit as the agent wrote them', async () => {
    const value = new TextEncoder().encode('{"n":12345678901234567890.10}');
    served.node.intercepts.task = ({ agent, task }) => ({ agent, task, value });
    expect((await served.send('POST', '/agents/a/tasks', { payload: 1, id: 'x' })).payload).toBe(
      '{"agent":"a","task":"x","result":{"n":12345678901234567890.10}}',
    );
  });

  it('a state is returned as JSON if possible, else in base64', async () => {
    await served.cluster.task('counter', { add: 3 });
    const json = await served.send('GET', '/agents/counter/state');
    expect(json.json()).toEqual({
      agent: 'counter',
      epoch: (await served.cluster.agent('counter')).epoch,
      sequence: 1,
      encoding: 'json',
      state: { totalCount: 3 },
    });
    expect(json.headers['content-type']).toContain('application/json');
    const source =
      'export default { init: () => 0, handle() {}, checkpoint: () => Uint8Array.of(255, 0, 1), restore: () => 0 }';
    await served.cluster.deploy('bytes', { agent_type: 'bytes', source });
    expect((await served.send('GET', '/agents/bytes/state')).json()).toMatchObject({
      encoding: 'base64',
      state: '/wAB',
    });
  });

  it('clients that ask for one state share a read, but none that began before they asked', async () => {
    const count = (kind: string): number => served.node.asked.filter(({ type }) => type === kind).length;
    const held = Promise.withResolvers<void>();
    served.node.intercepts.state = ({ agent }) => {
      const sequence = count('state');
      return held.promise.then(() => ({ agent, epoch: 1, sequence, state: new Uint8Array(0) }));
    };
    const read = async () => (await served.send('GET', '/agents/counter/state')).json().sequence;
    const first = read();
    await expect.poll(() => count('state')).toBe(1);
    // A token for one type makes each request look its agent up, which shows that it has arrived.
    const claims = { role: 'read', agent_type: 'counter' };
    served.token = await makeToken({ audience: 'conclave', claims });
    const later = Array.from({ length: 50 }, read);
    await expect.poll(() => count('agent')).toBe(later.length);
    held.resolve();
    expect(await first).toBe(1);
    expect(Math.min(...(await Promise.all(later)))).toBe(2);
    expect(count('state')).toBeLessThan(later.length / 2);
  });

  it('a request that should be repeated is answered with Retry-After', async () => {
    served.node.intercepts.task = ({ agent }) => errors.agentNotReady({ agent });
    const notReady = await served.send('POST', '/agents/a/tasks', { payload: 1 });
    expect([notReady.statusCode, notReady.headers['retry-after']]).toEqual([503, '1']);
    served.node.intercepts.task = () => errors.backlogFull({ what: 'tasks', max: 10 });
    const full = await served.send('POST', '/agents/a/tasks', { payload: 1 });
    expect([full.statusCode, full.headers['retry-after']]).toEqual([429, '1']);
    served.node.intercepts.task = () => errors.deadlineExceeded({ what: 'It', ttlMs: 5 });
    const late = await served.send('POST', '/agents/a/tasks', { payload: 1 });
    expect([late.statusCode, late.json().error.details]).toEqual([504, { what: 'It', ttl_ms: 5 }]);
  });
});

describe('migrate', () => {
  const migrate = (body: object) => served.json('POST', '/agents/counter/migrate', body);

  it('migrate accepts the name of a node', async () => {
    await grow();
    expect((await migrate({ target: 'node-3' })).agent).toMatchObject({ id: 'counter', host: id(3) });
  });

  it('migrate without waiting returns at once, and the move can be observed and cancelled', async () => {
    await grow();
    await served.cluster.hang('counter', 'long');
    const number = expect.any(Number);
    const { since } = (await migrate({ target: 'node-3', wait: false })).agent.migration;
    await served.cluster.pass(3_000);
    expect((await served.cluster.agent('counter')).migration).toEqual({
      phase: 'preparing',
      target: id(3),
      target_name: 'node-3',
      reason: expect.any(String),
      since,
      since_ms: number,
      bytes_copied: number,
      bytes: number,
      waits_for_task: 'long',
    });
    expect((await served.json('DELETE', '/agents/counter/migration')).agent).toMatchObject({
      migration: null,
      migration_end: { since, cancelled: true, reason: 'an operator cancelled it' },
    });
  });

  it('migrate refuses an unknown node', async () => {
    expect(await served.refusal('POST', '/agents/counter/migrate', { target: 'node-9' })).toEqual([404, 'nodeUnknown']);
  });
});

it('the server logs an internal error without the token, and reports it to the caller', async () => {
  served.node.intercepts.agents = () => {
    throw new Error('broken');
  };
  served.node.logged.length = 0;
  const answer = await served.send('GET', '/agents?secret=1');
  expect([answer.statusCode, answer.json().error.code]).toEqual([500, 'internal']);
  expect(served.node.logged).toHaveLength(1);
  expect(served.node.logged[0]).toContain('broken');
  expect(served.node.logged[0]).not.toContain(served.token);
  expect(served.node.logged[0]).not.toContain('secret');
});

describe('consistency of reads', () => {
  it.each(['/status', '/nodes', '/nodes/node-1', '/agents', '/agents/counter'])(
    '%s is read with the requested consistency',
    async (path) => {
      for (const consistency of ['linearizable', 'leader', 'stale']) {
        const { statusCode, headers } = await served.send('GET', `${path}?consistency=${consistency}`);
        expect(statusCode).toBe(200);
        expect(served.node.asked.at(-1)).toMatchObject({ consistency });
        expect(Number(headers['conclave-log-index'])).toBe(served.node.host.node?.state.index);
        expect(headers['conclave-age-ms']).toMatch(/^\d+$/);
      }
      await served.send('GET', path);
      expect((served.node.asked.at(-1) as { consistency?: string }).consistency).toBeUndefined();
    },
  );

  it('an unknown consistency is refused without asking any node', async () => {
    const answer = await served.send('GET', '/agents?consistency=maybe');
    expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
    expect(served.node.asked).toEqual([]);
  });
});

describe('the topics of an agent', () => {
  it('an agent has exactly the topics of the last request', async () => {
    const answer = await served.send('PUT', '/agents/counter/topics', { topics: ['prices', 'trades'] });
    expect(answer.json().agent).toMatchObject({ id: 'counter', topics: ['prices', 'trades'] });
    expect((await served.json('PUT', '/agents/counter/topics', { topics: ['news'] })).agent.topics).toEqual(['news']);
    for (const topics of [undefined, 'prices', ['no name at all!'], Array(17).fill('a')]) {
      expect((await served.send('PUT', '/agents/counter/topics', { topics })).statusCode).toBe(400);
    }
  });
});
