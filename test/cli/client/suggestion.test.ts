import { expect, it } from 'vitest';
import { counterSource } from '../../fixtures/memory-runner.ts';
import { nodeView } from '../../fixtures/views.ts';
import { atNode } from '../run.ts';

const here = atNode();
const { conclave } = here;

it('a mistyped name gets a suggestion from the names in the cluster', async () => {
  await here.cluster.deploy('trading-1', { agent_type: 'trading', source: counterSource });
  await here.cluster.call('PUT', '/groups/web', { type: 'trading', replicas: 0 });
  for (const [argv, similar] of [
    [['agent', 'trading1'], 'trading-1'],
    [['agent', 'trading'], 'trading-1'],
    [['lead', 'nod-1'], 'node-1'],
    [['scale', 'wbe', '3'], 'web'],
    [['deploy', 'counter', '--strategy', 'least_load'], 'least_loaded'],
    [['deploy', 'tradign'], 'trading'],
  ] as const) {
    const { code, err } = await conclave(...argv);
    expect([code, err]).toEqual([1, expect.stringMatching(new RegExp(`Did you mean ${similar}\\?\\n$`))]);
  }
  const { json } = await conclave('agent', 'trading1', '--json');
  expect(json()).toMatchObject({ error: { code: 'agentUnknown', details: { agent: 'trading1' } } });
});

it('a suggestion does not cost the list of very many agents', async () => {
  here.node.intercepts.nodes = () => [nodeView(1, { agents: 600 }), nodeView(2, { agents: 600 })];
  await here.cluster.deploy('counter');
  expect((await conclave('agent', 'countr')).err).not.toContain('Did you mean');
  expect(here.node.asked.filter(({ type }) => type === 'agents')).toEqual([]);
});
