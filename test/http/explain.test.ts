import { describe, expect, it } from 'vitest';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', { nodes: [{ CONCLAVE_CAPABILITIES: 'gpu' }, {}] });

describe('GET …/agents/:agent/explain', () => {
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
