import { describe, expect, it } from 'vitest';
import { errors } from '../../node/kernel/model/errors.ts';
import { groupViewOf } from './fake-node.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
const asked = (): unknown => served.node.asked.at(-1);

describe('groups', () => {
  it('groups are listed in the form of their declaration, with their progress', async () => {
    const constraints = { resources: { cpu: 500 } };
    served.node.answers.groups = () => [groupViewOf('web', { constraints, reason: 'web-2: deployed', active: 1 })];
    expect((await served.send('GET', '/groups')).json()).toEqual({
      groups: [
        {
          group: 'web',
          type: 'counter',
          replicas: 2,
          strategy: 'least_loaded',
          capabilities: ['gpu'],
          constraints: { resources: { cpu: 0.5 } },
          holders: 3,
          topics: [],
          partition: 'fenced',
          together: false,
          priority: 5,
          preempt: false,
          agents: ['web-1', 'web-2'],
          active: 1,
          outdated: 0,
          reason: 'web-2: deployed',
          leaving: false,
        },
      ],
    });
    served.node.answers.group = ({ group }) => errors.groupUnknown({ group });
    const unknown = await served.send('GET', '/groups/x?consistency=leader');
    expect([unknown.statusCode, unknown.json().error.code]).toEqual([404, 'groupUnknown']);
    expect(asked()).toEqual({ type: 'group', group: 'x', consistency: 'leader' });
  });

  it('a group is declared as a whole, with the code of a new type', async () => {
    const body = { type: 't', replicas: 3, constraints: { resources: { cpu: 0.5 } }, together: true, source: 'x' };
    expect((await served.send('PUT', '/groups/web', body)).json()).toMatchObject({ group: 'web', type: 't' });
    expect(asked()).toEqual({
      type: 'setGroup',
      group: 'web',
      agentType: 't',
      replicas: 3,
      source: 'x',
      strategy: 'least_loaded',
      capabilities: [],
      holders: 3,
      constraints: { resources: { cpu: 500 } },
      together: true,
    });
    await served.send('PUT', '/groups/web', { type: 'counter', replicas: 0 });
    expect(asked()).toMatchObject({ source: 'export default { builtin: true };', builtin: true, replicas: 0 });
  });

  it('a group is scaled by "replicas" alone, and deleted', async () => {
    expect((await served.send('PUT', '/groups/web', { replicas: 7 })).json()).toMatchObject({ replicas: 7 });
    expect(asked()).toEqual({ type: 'scaleGroup', group: 'web', replicas: 7 });
    expect((await served.send('DELETE', '/groups/web')).json()).toEqual({ group: 'web' });
    expect(asked()).toEqual({ type: 'deleteGroup', group: 'web' });
  });

  it('a group is changed only if it has the expected number of agents', async () => {
    await served.send('PUT', '/groups/web?if-replicas=5', { replicas: 3 });
    expect(asked()).toEqual({ type: 'scaleGroup', group: 'web', replicas: 3, ifReplicas: 5 });
    await served.send('DELETE', '/groups/web?if-replicas=5');
    expect(asked()).toEqual({ type: 'deleteGroup', group: 'web', ifReplicas: 5 });
    served.node.answers.setGroup = ({ group, ifReplicas = 0 }) =>
      errors.groupChanged({ group, ifReplicas, replicas: 20 });
    const answer = await served.send('PUT', '/groups/web?if-replicas=5', { type: 't', replicas: 3 });
    expect([answer.statusCode, answer.json().error]).toMatchObject([
      412,
      { details: { if_replicas: 5, replicas: 20 } },
    ]);
    expect((await served.send('PUT', '/groups/web?if-replicas=few', { replicas: 3 })).statusCode).toBe(400);
  });

  it.each([
    ['a count below 0', { type: 't', replicas: -1 }],
    ['a field that no group has', { type: 't', replicas: 1, replica: 2 }],
    ['a key that every object has', JSON.parse('{"type":"t","replicas":1,"__proto__":{"replicas":2}}')],
    ['a resource that is no name', JSON.parse('{"type":"t","replicas":1,"constraints":{"resources":{"__proto__":1}}}')],
    ['needs without a type', { replicas: 1, holders: 2 }],
    ['a constraint that there is not', { type: 't', replicas: 1, constraints: { disk: 1 } }],
    ['more holders than there may be', { type: 't', replicas: 1, holders: 9 }],
  ])('a group with %s is refused', async (_what, body) => {
    const answer = await served.send('PUT', '/groups/web', body);
    expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
    expect(served.node.asked).toEqual([]);
  });

  it('names of groups leave room for a number', async () => {
    const answer = await served.send('PUT', `/groups/${'g'.repeat(121)}`, { type: 't', replicas: 1 });
    expect(answer.json().error.message).toMatch(/at most 120 characters/);
  });
});

it('the code of a type is compared with what its agents run', async () => {
  expect((await served.send('POST', '/types/t/compare', { source: 'x' })).json()).toEqual({
    type: 't',
    known: true,
    same: true,
  });
  expect(asked()).toEqual({ type: 'compareCode', agentType: 't', source: 'x' });
  expect((await served.send('POST', '/types/t/compare', {})).statusCode).toBe(400);
});
