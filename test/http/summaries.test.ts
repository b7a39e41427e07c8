import { gunzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { errors } from '../../node/kernel/model/errors.ts';
import { agentView, nodeView } from './fake-node.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');

it('summaries of agents come in pages, and have a reason only for agents that do not answer', async () => {
  const waiting = agentView('a-2', { status: 'pending', host: undefined, reason: 'no node can take it' });
  served.node.answers.agents = () => [agentView('a-1'), waiting, agentView('a-3')];
  const shared = { type: 'counter', stuck: false, moving: false };
  expect((await served.send('GET', '/agent-summaries?limit=2')).json()).toEqual({
    agents: [
      { ...shared, id: 'a-1', status: 'active', host: nodeView(2).id, reason: null },
      { ...shared, id: 'a-2', status: 'pending', host: null, reason: 'no node can take it' },
    ],
    next: 'a-2',
  });
});

it('summaries by id leave out unknown agents, and do not read the whole list', async () => {
  served.node.answers.agent = ({ agent }) => (agent === 'gone' ? errors.agentUnknown({ agent }) : agentView(agent));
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
