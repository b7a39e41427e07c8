import { expect, it } from 'vitest';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
const settled = async () => {
  const answer = await served.server.inject('/health/settled');
  return [answer.statusCode, answer.json().reason];
};

it('an autoscaler reads the number of agents that wait for room', async () => {
  const { cluster } = served;
  await cluster.call('PUT', '/groups/web', { type: 'counter', replicas: 2, constraints: { resources: { cpu: 1.5 } } });
  await cluster.pass(2_000);
  const { index } = await cluster.call('GET', '/status');
  expect(await served.json('GET', '/demand')).toEqual({ agents_waiting_for_room: 1, agents_pending: 1, index });
});

it('a node has settled when the leader says so, and from then on whenever it is ready', async () => {
  const { node } = served;
  node.intercepts.settling = () => ({ waitsFor: 'an agent lacks a replica' });
  const refusals = await Promise.all([settled(), settled(), settled()]);
  expect(refusals).toEqual(Array(3).fill([503, 'an agent lacks a replica']));
  expect(node.asked).toEqual([{ type: 'settling', node: node.id, consistency: 'leader' }]);

  node.intercepts = {};
  await expect.poll(settled, { timeout: 60_000 }).toEqual([200, '']);
  node.asked.length = 0;
  node.readiness = { ready: false, reason: 'it was asked to stop' };
  expect(await settled()).toEqual([503, 'it was asked to stop']);
  node.readiness = undefined;
  expect([await settled(), node.asked]).toEqual([[200, ''], []]);
});

it('a node that stops closes each connection after its answer', async () => {
  let isStopping = false;
  const server = await served.node.serve({ isStopping: () => isStopping });
  expect((await server.inject('/health/live')).headers.connection).not.toBe('close');
  isStopping = true;
  expect((await server.inject('/health/live')).headers.connection).toBe('close');
  await server.close();
});
