import { describe, expect, it } from 'vitest';
import { errors } from '../../node/kernel/model/errors.ts';
import { explanationView, nodeView } from './fake-node.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');

describe('GET …/agents/:agent/explain', () => {
  it('explain asks the leader, and names for each node what would have to change', async () => {
    const answer = await served.send('GET', '/agents/counter/explain');
    expect(answer.statusCode).toBe(200);
    expect(answer.headers['conclave-log-index']).toBe('42');
    expect(served.node.asked).toEqual([{ type: 'explain', agent: 'counter', consistency: 'leader' }]);
    const body = answer.json();
    expect(body).toMatchObject({
      agent: 'counter',
      status: 'active',
      host: nodeView(2).id,
      host_name: 'node-2',
      since_ms: 1_700_000_000_000,
      reason: 'deployed',
      migration: null,
      text: 'node-2 would be chosen now, too',
    });
    // Logs of earlier versions have no hints.
    expect(body.decision.rejected).toEqual([
      { node: nodeView(3).id, name: 'node-3', reason: 'it is draining', hint: null },
    ]);
    expect(body.now.rejected).toMatchObject([{ name: 'node-3', hint: 'fits when it no longer drains' }]);
  });

  it('explain counts the nodes that a decision does not list, as numbers and in words', async () => {
    const counted = { omitted: { ranked: 0, rejected: 71 }, rejections: { resource: 70, draining: 1 } };
    const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [], ...counted };
    served.node.answers.explain = ({ agent }) =>
      explanationView(agent, { host: undefined, hostName: undefined, sinceMs: undefined, decision });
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
    served.node.answers.explain = ({ agent }) => errors.agentUnknown({ agent });
    expect((await served.send('GET', '/agents/x/explain')).statusCode).toBe(404);
  });
});
