import { gunzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', { agents: ['a-1', 'a-7'] });

it('summaries of agents come in pages, and have a reason only for agents that do not answer', async () => {
  await served.cluster.call('PUT', '/groups/a-2', { type: 'counter', replicas: 1, capabilities: ['gpu'] });
  await served.cluster.pass(1_000);
  const shared = { type: 'counter', stuck: false, moving: false };
  expect((await served.send('GET', '/agent-summaries?limit=2')).json()).toEqual({
    agents: [
      { ...shared, id: 'a-1', status: 'active', host: served.node.id, reason: null },
      { ...shared, id: 'a-2-1', status: 'pending', host: null, reason: expect.stringMatching(/^no node can take it/) },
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
