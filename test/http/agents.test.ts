import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { MailTable } from '../../node/agents/tasks/mail-table.ts';
import { mailPageOf } from '../../node/agents/tasks/mail-view.ts';
import { parseExactly } from '../../node/lib/json.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
import { jsonBytes, toBytes } from '../../node/lib/text.ts';
import { Served } from './served.ts';

describe('pagination', () => {
  const served = new Served('/api/v1/cluster');
  const deploy = () => served.cluster.call('POST', '/agents/deploy', { agent_type: 'counter', name: 'a', count: 25 });

  interface Listed {
    agents: { id: string }[];
    next: string | null;
  }

  /** All pages of the list of agents. */
  async function pages(limit: number): Promise<string[][]> {
    const found: string[][] = [];
    for (let after: string | null = ''; after !== null;) {
      const more = after === '' ? '' : `&after=${encodeURIComponent(after)}`;
      const listed = (await served.send('GET', `/agents?limit=${limit}${more}`)).json() as Listed;
      found.push(listed.agents.map(({ id }) => id));
      after = listed.next;
    }
    return found;
  }

  it('agents are paginated', async () => {
    const { agents }: Listed = await deploy();
    const found = await pages(10);
    expect(found.map((page) => page.length)).toEqual([10, 10, 5]);
    expect(found.flat()).toEqual(agents.map(({ id }) => id));
    expect((await pages(25)).length).toBe(1);
  });

  it('a request without a limit gets all agents', async () => {
    await deploy();
    expect((await served.send('GET', '/agents')).json()).toMatchObject({ agents: { length: 25 }, next: null });
  });

  it('nodes are paginated', async () => {
    await served.cluster.add({});
    const answer = (await served.send('GET', '/nodes?limit=1')).json();
    expect(answer.nodes).toHaveLength(1);
    expect((await served.send('GET', `/nodes?after=${encodeURIComponent('zz/zz')}`)).json().nodes).toEqual([]);
  });

  it('a limit of 0 or above 1,000 is refused', async () => {
    for (const limit of ['0', '1001', 'x'])
      expect((await served.send('GET', `/agents?limit=${limit}`)).statusCode).toBe(400);
  });
});

describe('summaries of agents', () => {
  const served = new Served('/api/v1/cluster', { agents: ['a-1', 'a-7'] });

  it('summaries of agents come in pages, and have a reason only for agents that do not answer', async () => {
    await served.cluster.call('PUT', '/groups/a-2', { type: 'counter', replicas: 1, capabilities: ['gpu'] });
    await served.cluster.pass(1_000);
    const shared = { type: 'counter', stuck: false, moving: false };
    expect((await served.send('GET', '/agent-summaries?limit=2')).json()).toEqual({
      agents: [
        { ...shared, id: 'a-1', status: 'active', host: served.node.id, reason: null },
        {
          ...shared,
          id: 'a-2-1',
          status: 'pending',
          host: null,
          reason: expect.stringMatching(/^no node can take it/),
        },
      ],
      next: 'a-2-1',
    });
  });

  it('summaries by id leave out unknown agents, and do not read the whole list', async () => {
    const { agents } = (await served.send('GET', '/agent-summaries?ids=a-1,gone,a-7')).json();
    expect(agents).toMatchObject([{ id: 'a-1' }, { id: 'a-7' }]);
    expect(served.node.asked.map(({ type }) => type)).not.toContain('agents');
  });

  it('more than 100 ids are refused', async () => {
    const ids = (count: number): string => Array.from({ length: count }, (_, at) => `a-${at}`).join();
    expect((await served.send('GET', `/agent-summaries?ids=${ids(100)}`)).statusCode).toBe(200);
    expect((await served.send('GET', `/agent-summaries?ids=${ids(101)}`)).statusCode).toBe(400);
  });

  it('the list of summaries is compressed for a client that takes gzip', async () => {
    const ask = (accepted: string) =>
      served.server.inject({
        url: '/api/v1/cluster/agent-summaries',
        headers: { authorization: `Bearer ${served.token}`, 'accept-encoding': accepted },
      });
    const [compressed, plain] = [await ask('br, gzip;q=0.5'), await ask('gzip;q=0')];
    expect(compressed.headers['content-encoding']).toBe('gzip');
    expect(gunzipSync(compressed.rawPayload).toString()).toBe(plain.body);
  });
});

describe('the explanation of a placement', () => {
  const served = new Served('/api/v1/cluster', { nodes: [{ CONCLAVE_CAPABILITIES: 'gpu' }, {}] });

  it('explain asks the leader, and names for each node what would have to change', async () => {
    const { cluster } = served;
    await cluster.deploy('counter', { capabilities: ['gpu'] });
    const answer = await served.send('GET', '/agents/counter/explain');
    expect(answer.statusCode).toBe(200);
    expect(Number(answer.headers['conclave-log-index'])).toBe((await cluster.call('GET', '/status')).index);
    expect(served.node.asked).toMatchObject([{ consistency: 'leader' }]);
    const body = answer.json();
    expect(body).toMatchObject({
      agent: 'counter',
      status: 'active',
      host: served.node.id,
      host_name: 'node-1',
      since_ms: expect.closeTo(Date.now(), -6),
      reason: 'deployed',
      migration: null,
      text: 'node-1 would be chosen now, too',
    });
    const gpu = expect.stringContaining('gpu');
    expect(body.now.rejected).toEqual([{ node: cluster.node(2).id, name: 'node-2', reason: gpu, hint: gpu }]);
  });

  it('a decision of an earlier release has no hints', async () => {
    await served.cluster.deploy('counter');
    const rejected = [{ node: 'n3', name: 'node-3', reason: 'it is draining' }];
    const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected };
    served.node.intercepts.explain = async (_, real) => ({ ...(await real()), decision });
    expect((await served.json('GET', '/agents/counter/explain')).decision.rejected).toEqual([
      { ...rejected[0], hint: null },
    ]);
  });

  it('explain counts the nodes that a decision does not list, as numbers and in words', async () => {
    const counted = { omitted: { ranked: 0, rejected: 71 }, rejections: { resource: 70, draining: 1 } };
    const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [], ...counted };
    await served.cluster.deploy('x');
    const nowhere = { host: undefined, hostName: undefined, sinceMs: undefined };
    served.node.intercepts.explain = async (_, real) => ({ ...(await real()), ...nowhere, decision });
    expect((await served.send('GET', '/agents/x/explain')).json()).toMatchObject({
      host: null,
      host_name: null,
      since_ms: null,
      decision: {
        node: null,
        rejections: { resource: 70, draining: 1 },
        rejections_text: '70 have too little of a resource, 1 is draining',
      },
    });
  });

  it('explain refuses an unknown agent', async () => {
    expect((await served.send('GET', '/agents/x/explain')).statusCode).toBe(404);
  });
});

describe('history and mailbox', () => {
  const served = new Served('/api/v1/cluster');

  it('the history has states as JSON with all digits, in base64, or only by their size', async () => {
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

  it('the mailbox has tasks as the agent wrote them, and the next timer first', async () => {
    const task = '{"$bytes":"AA==","id":9007199254740993}';
    const table = new MailTable(new Overlay());
    table.add({ id: 'm', sequence: 4, to: '', task: parseExactly(task), priority: 5, key: 'k', reply: null });
    for (const atMs of [2, 1]) table.setTimer({ name: `t${atMs}`, id: `t${atMs}`, atMs, task: null }, 4);
    const page = jsonBytes(mailPageOf(table, 0, () => 'answered'));
    served.node.intercepts.mailbox = ({ agent }) => ({ agent, hostName: 'node-2', page });
    const answer = await served.send('GET', '/agents/counter/mailbox');
    expect(answer.body).toContain(`"task":${task}`);
    expect(answer.json()).toMatchObject({
      messages: [{ to: null, status: 'answered', reply: null }],
      timers: [{ name: 't1', every_ms: null }, { name: 't2' }],
      counts: { messages: 1, timers: 2, dead_letters: 0 },
      next: { timers: null },
    });
  });
});
