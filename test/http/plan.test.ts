import { describe, expect, it } from 'vitest';
import { errors } from '../../node/kernel/model/errors.ts';
import { nodeView } from './fake-node.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
const plan = async (body: object) => served.send('POST', '/plan', body);
const id = (n: number): string => nodeView(n).id;

describe('a plan', () => {
  it('a plan shows the result with the request, in snake_case', async () => {
    const answer = await plan({ kind: 'drain', node: 'node-3' });
    expect(answer.statusCode).toBe(200);
    expect(answer.json()).toMatchObject({
      version: 42,
      request: { kind: 'drain', node: 'node-3' },
      unplaced: [],
      cut: null,
      voters: null,
      moves: [
        {
          agent: 'counter',
          from: id(3),
          from_name: 'node-3',
          to: id(1),
          to_name: 'node-1',
          reason: 'as it is',
          bytes: 2_048,
          pause_ms: 50,
        },
      ],
      copies: { states: 2, bytes: 2_048, of_unknown_size: 1 },
    });
    expect(served.node.asked.at(-1)).toEqual({
      type: 'plan',
      consistency: 'leader',
      asked: { kind: 'drain', node: id(3) },
    });
  });

  it('a plan of any kind is requested from the leader, for a deployment without its code', async () => {
    const asked = async (body: object) => {
      expect((await plan(body)).statusCode).toBe(200);
      return served.node.asked.at(-1);
    };
    const deploy = { agent_type: 'mine', count: 3, source: 'export default {}', constraints: { ports: [80] } };
    expect(await asked({ kind: 'deploy', deploy })).toMatchObject({
      asked: {
        kind: 'deploy',
        deploy: {
          agentType: 'mine',
          source: '',
          count: 3,
          strategy: 'least_loaded',
          holders: 3,
          constraints: { ports: [80] },
        },
      },
    });
    expect(await asked({ kind: 'lose', nodes: ['node-2'], sites: ['eu'] })).toMatchObject({
      asked: { kind: 'lose', nodes: [id(2)], sites: ['eu'] },
    });
    // The same word in the other Unicode form.
    expect(await asked({ kind: 'lose', sites: ['Zu\u0308rich'] })).toMatchObject({ asked: { sites: ['Z\u00fcrich'] } });
    expect(await asked({ kind: 'rebalance' })).toMatchObject({ asked: { kind: 'rebalance' } });
  });

  it.each([
    [{ kind: 'drain' }, 400, 'bodyMalformed'],
    [{ kind: 'deploy' }, 400, 'bodyMalformed'],
    [{ kind: 'lose' }, 400, 'bodyMalformed'],
    [{ kind: 'grow' }, 400, 'bodyMalformed'],
    [{ kind: 'drain', node: 'node-9' }, 404, 'nodeUnknown'],
  ])('the plan %j is refused', async (body, status, code) => {
    const answer = await plan(body);
    expect([answer.statusCode, answer.json().error.code]).toEqual([status, code]);
  });
});

describe('applying a plan', () => {
  const apply = async (request: object, headers = {}) => {
    const made = (await plan(request)).json();
    return served.send('POST', '/plan/apply', made, headers);
  };

  it('an applied plan reaches the leader with the version that it was made for', async () => {
    const drained = await apply({ kind: 'drain', node: 'node-3' }, { 'idempotency-key': 'k1' });
    expect([drained.statusCode, drained.json()]).toEqual([200, { kind: 'drain', moves: 1, agents: [] }]);
    const moves = [{ agent: 'counter', to: id(1) }];
    expect(served.node.asked.at(-1)).toEqual({
      type: 'applyPlan',
      request: 'k1',
      contentHash: expect.any(Number),
      version: 42,
      drain: id(3),
      moves,
    });
    await apply({ kind: 'rebalance' });
    expect(served.node.asked.at(-1)).toEqual({ type: 'applyPlan', version: 42, moves });
    const deployed = await apply({ kind: 'deploy', deploy: { agent_type: 'counter' } });
    expect(deployed.json()).toMatchObject({ kind: 'deploy', agents: [{ id: 'counter' }] });
    expect(served.node.asked.at(-1)).toMatchObject({ type: 'deploy', agentType: 'counter', plan: 42 });
  });

  it('an outdated plan is refused, and so is one for a failure', async () => {
    served.node.answers.applyPlan = ({ version }) => errors.planOutdated({ version, index: 50 });
    const outdated = await apply({ kind: 'rebalance' });
    expect([outdated.statusCode, outdated.json().error.code]).toEqual([409, 'planOutdated']);
    expect((await apply({ kind: 'lose', nodes: ['node-2'] })).statusCode).toBe(400);
  });
});
