import { describe, expect, it } from 'vitest';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', { nodes: [{}, {}, { CONCLAVE_SITE: 'Z\u00fcrich' }] });
const plan = async (body: object) => served.send('POST', '/plan', body);
const id = (n: number): string => served.cluster.node(n).id;
const counterOn3 = async () => {
  await served.cluster.deploy('counter', { on: 3 });
  await served.cluster.pass(3_000);
};

describe('a plan', () => {
  it('a plan shows the result with the request, in snake_case', async () => {
    await counterOn3();
    const answer = await plan({ kind: 'drain', node: 'node-3' });
    expect(answer.statusCode).toBe(200);
    const number = expect.any(Number);
    const places = { from: id(3), from_name: 'node-3', to: id(1), to_name: 'node-1' };
    expect(answer.json()).toMatchObject({
      version: (await served.cluster.call('GET', '/status')).index,
      request: { kind: 'drain', node: 'node-3' },
      unplaced: [],
      cut: null,
      moves: [{ agent: 'counter', ...places, reason: expect.any(String), bytes: number, pause_ms: number }],
      copies: { states: number, bytes: number, of_unknown_size: 0 },
    });
    expect(served.node.asked.at(-1)).toMatchObject({ consistency: 'leader' });
  });

  it('a plan of any kind is requested from the leader, for a deployment without its code', async () => {
    const deploy = { agent_type: 'mine', count: 4, source: 'export default {}', constraints: { ports: [80] } };
    const deployment = (await plan({ kind: 'deploy', deploy })).json();
    expect(deployment).toMatchObject({ moves: { length: 3 }, unplaced: [{ agent: 'mine-4' }], voters: null });
    expect(JSON.stringify(served.node.asked)).not.toContain('export default');
    // The name of the site in the other Unicode form.
    const loss = (await plan({ kind: 'lose', nodes: ['node-2'], sites: ['Zu\u0308rich'] })).json();
    expect(loss.voters).toMatchObject({ lost: { length: 2 }, left: 1, needed: 2 });
    expect((await plan({ kind: 'rebalance' })).json()).toMatchObject({ request: { kind: 'rebalance' }, moves: [] });
  });

  it('an incomplete request, an unknown kind and an unknown node are refused', async () => {
    for (const kind of ['drain', 'deploy', 'lose', 'grow'])
      expect(await served.refusal('POST', '/plan', { kind }), kind).toEqual([400, 'bodyMalformed']);
    expect(await served.refusal('POST', '/plan', { kind: 'drain', node: 'node-9' })).toEqual([404, 'nodeUnknown']);
  });
});

describe('applying a plan', () => {
  const apply = async (request: object) => {
    const made = (await plan(request)).json();
    return served.send('POST', '/plan/apply', made);
  };

  it('a plan is carried out as it was shown, and once under its key', async () => {
    await counterOn3();
    const made = (await plan({ kind: 'drain', node: 'node-3' })).json();
    for (const _ of ['first', 'repeated']) {
      const drained = await served.send('POST', '/plan/apply', made, { 'idempotency-key': 'k1' });
      expect([drained.statusCode, drained.json()]).toEqual([200, { kind: 'drain', moves: 1, agents: [] }]);
    }
    await served.cluster.pass(5_000);
    expect(await served.json('GET', '/nodes/node-3')).toMatchObject({ status: 'draining', agents: 0 });
    expect((await served.cluster.agent('counter')).host).toBe(made.moves[0].to);
    await served.cluster.deploy('many', { count: 12 });
    await served.cluster.call('DELETE', '/nodes/node-3/drain');
    await served.cluster.pass(5_000);
    expect((await apply({ kind: 'rebalance' })).json()).toMatchObject({ kind: 'rebalance', moves: expect.any(Number) });
    await served.cluster.pass(5_000);
    expect((await served.json('GET', '/nodes/node-3')).agents).toBeGreaterThan(0);
    const deployed = await apply({ kind: 'deploy', deploy: { agent_type: 'counter', name: 'next' } });
    expect(deployed.json()).toMatchObject({ kind: 'deploy', agents: [{ id: 'next' }] });
  });

  it('an outdated plan is refused, and so is one for a failure', async () => {
    const requests = [
      { kind: 'drain', node: 'node-3' },
      { kind: 'deploy', deploy: { agent_type: 'counter' } },
    ];
    const plans = await Promise.all(requests.map(plan));
    await served.cluster.deploy('meanwhile');
    for (const made of plans)
      expect(await served.refusal('POST', '/plan/apply', made.json())).toEqual([409, 'planOutdated']);
    expect((await apply({ kind: 'lose', nodes: ['node-2'] })).statusCode).toBe(400);
  });
});
