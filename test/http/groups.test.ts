import { describe, expect, it } from 'vitest';
import { counterSource } from '../fixtures/memory-runner.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', { variables: { CONCLAVE_CAPABILITIES: 'gpu' } });
const counters = (replicas: number, more = {}) =>
  served.cluster.call('PUT', '/groups/web', { type: 'counter', replicas, ...more });

describe('groups', () => {
  it('groups are listed in the form of their declaration, with their progress', async () => {
    await counters(2, { capabilities: ['gpu'], constraints: { resources: { cpu: 1.5 } } });
    await served.cluster.until(async () => (await served.json('GET', '/groups/web')).active === 1);
    expect((await served.send('GET', '/groups')).json()).toEqual({
      groups: [
        {
          group: 'web',
          type: 'counter',
          replicas: 2,
          strategy: 'least_loaded',
          capabilities: ['gpu'],
          constraints: { resources: { cpu: 1.5 } },
          holders: 3,
          topics: [],
          partition: 'fenced',
          together: false,
          priority: 5,
          preempt: false,
          agents: ['web-1', 'web-2'],
          active: 1,
          outdated: 0,
          reason: expect.stringMatching(/^web-2: no node can take it/),
          leaving: false,
          retires: false,
        },
      ],
    });
    const unknown = await served.send('GET', '/groups/x?consistency=leader');
    expect([unknown.statusCode, unknown.json().error.code]).toEqual([404, 'groupUnknown']);
    expect(served.node.asked.at(-1)).toMatchObject({ consistency: 'leader' });
  });

  it('a group is declared as a whole, with the code of a new type', async () => {
    const group = { type: 't', replicas: 3, constraints: { resources: { cpu: 0.5 } }, together: true };
    const defaults = { strategy: 'least_loaded', capabilities: [], holders: 3 };
    const answer = await served.json('PUT', '/groups/web', { ...group, source: counterSource });
    expect(answer).toMatchObject({ group: 'web', ...group, ...defaults });
    await served.send('PUT', '/groups/builtin', { type: 'counter', replicas: 0 });
    for (const type of ['t', 'counter'])
      expect(await served.json('POST', `/types/${type}/compare`, { source: counterSource })).toMatchObject({
        same: true,
      });
  });

  it('a group is scaled by "replicas" alone, and deleted', async () => {
    await counters(1, { holders: 1 });
    expect(await served.json('PUT', '/groups/web', { replicas: 7 })).toMatchObject({ replicas: 7, holders: 1 });
    expect(await served.json('DELETE', '/groups/web')).toEqual({ group: 'web' });
    await served.cluster.until(async () => (await served.json('GET', '/groups')).groups.length === 0);
  });

  it('a group is reduced only if it has the expected number of agents', async () => {
    await counters(2);
    const changed = [412, 'groupChanged'];
    expect(await served.refusal('PUT', '/groups/web?if-replicas=5', { replicas: 1 })).toEqual(changed);
    expect(await served.refusal('DELETE', '/groups/web?if-replicas=5')).toEqual(changed);
    expect(await served.json('PUT', '/groups/web?if-replicas=2', { replicas: 3 })).toMatchObject({ replicas: 3 });
    const answer = await served.send('PUT', '/groups/web?if-replicas=5', { type: 'counter', replicas: 1 });
    expect([answer.statusCode, answer.json().error]).toMatchObject([412, { details: { if_replicas: 5, replicas: 3 } }]);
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

  it('names of groups are short enough to get a number', async () => {
    const answer = await served.send('PUT', `/groups/${'g'.repeat(121)}`, { type: 't', replicas: 1 });
    expect(answer.json().error.message).toMatch(/at most 120 characters/);
  });
});

it('the code of a type is compared with what its agents run', async () => {
  await served.cluster.deploy('a');
  const compare = (type: string, source: string) => served.json('POST', `/types/${type}/compare`, { source });
  expect(await compare('counter', counterSource)).toEqual({ type: 'counter', known: true, same: true });
  expect(await compare('counter', 'x')).toMatchObject({ known: true, same: false });
  expect(await compare('t', 'x')).toMatchObject({ known: false });
  expect((await served.send('POST', '/types/t/compare', {})).statusCode).toBe(400);
});
