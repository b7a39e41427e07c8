import { expect, test } from 'vitest';
import type { agentJson } from '../../node/http/json/views.ts';
import { settled } from './harness/storm.ts';
import { Testbed } from './harness/testbed.ts';

type AgentJson = ReturnType<typeof agentJson>;

const source = `
export default {
  init: () => ({ done: [] }),
  handle(state, { id }) {
    state.done.push(id);
    return { state, result: state.done.length };
  },
};`;

const agent = 'ledger';

async function story(testbed: Testbed): Promise<void> {
  await testbed.up(5);
  await testbed.ask('POST', '/agents/deploy', { agent_type: agent, name: agent, source });
  const give = (id: string) => testbed.ask('POST', `/agents/${agent}/tasks`, { id, payload: { id }, ttl_ms: 5_000 });
  for (const id of ['a', 'b', 'c']) await give(id);

  const { nodes, agents } = await settled(testbed, 1);
  const nameOf = (id: string): string => nodes.find((node) => node.id === id)?.name ?? '';
  const { holders = [], host } = agents.find(({ id }) => id === agent) ?? {};
  expect(holders).toHaveLength(3);
  // The agent's host is one of the two.
  const lost = [host ?? '', holders.find((node) => node !== host) ?? ''].map(nameOf);
  const [survivor = ''] = holders.map(nameOf).filter((name) => !lost.includes(name));
  const { admin = '' } = testbed.nodes.find(({ name }) => name === survivor) ?? {};
  const view = async (): Promise<AgentJson | undefined> => {
    const got = await testbed.call(admin, `/agents/${agent}?consistency=leader`).catch(() => undefined);
    return got?.status === 200 ? (got.body as AgentJson) : undefined;
  };

  await testbed.until('the survivor has a step', async () => (await view())?.failures?.caught_up === 3);
  await Promise.all(lost.map((name) => testbed.fleet.kill(name)));
  let stuck: AgentJson['stuck'] = null;
  await testbed.until('the agent says that it is stuck, and what the survivor has', async () => {
    stuck = (await view())?.stuck ?? null;
    return stuck !== null && stuck.survivors.length > 0;
  });
  const { missing = [], survivors = [] } = (stuck as AgentJson['stuck']) ?? {};
  expect(missing).toHaveLength(2);
  const [best] = survivors;
  // The agent does not continue automatically, nor from a checkpoint other than the one shown.
  const recover = (step: { epoch: number; sequence: number }) =>
    testbed.call(admin, `/agents/${agent}/recover`, { accept_loss: true, ...step }, 10_000);
  const { epoch = 0, sequence = 0 } = best ?? {};
  expect((await recover({ epoch, sequence: sequence + 1 })).status).toBe(409);
  const recovered = await recover({ epoch, sequence });
  expect(recovered).toMatchObject({ status: 200, body: { agent, epoch, sequence } });
  expect((await recover({ epoch, sequence })).status).toBe(409);

  // The agent answers again with the survivor's state, and returning nodes do not change that.
  await testbed.until('it answers', () =>
    give('d').then(
      () => true,
      () => false,
    ),
  );
  await Promise.all(lost.map((name) => testbed.fleet.start(name)));
  await testbed.until('all five are members', async () => (await testbed.status()).nodes.length === 5);
  await testbed.until('three nodes keep it', async () => (await view())?.failures?.caught_up === 3);
  await give('e');
  const { body } = await testbed.call(admin, `/agents/${agent}/state`);
  const { done } = (body as { state: { done: string[] } }).state;
  // A step waits only for a majority, so the survivor may lack any number of them. Each task was one step.
  expect(done).toEqual([...['a', 'b', 'c'].slice(0, sequence), 'd', 'e']);
}

test('an agent that lost most of its replicas continues once an operator accepts the loss, on five processes', {
  timeout: 300_000,
}, async () => {
  await Testbed.with('processes', story);
});
