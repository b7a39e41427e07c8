import { expect, it } from 'vitest';
import { errors } from '../../../node/kernel/model/errors.ts';
import { agentView, groupViewOf, nodeView } from '../../http/fake-node.ts';
import { atNode } from '../run.ts';

const here = atNode();
const { conclave } = here;

it('a mistyped name gets a suggestion from the names in the cluster', async () => {
  const { answers } = here.node;
  answers.agents = () => [agentView('trading-1')];
  answers.agent = ({ agent }) => errors.agentUnknown({ agent });
  answers.groups = () => [groupViewOf('web')];
  answers.group = ({ group }) => errors.groupUnknown({ group });
  answers.deploy = ({ agentType: type, strategy }) =>
    type === 'x'
      ? errors.strategyUnknown({ strategy, known: ['round_robin', 'least_loaded'] })
      : errors.typeUnknown({ type });
  for (const [argv, similar] of [
    [['agent', 'trading1'], 'trading-1'],
    [['agent', 'trading'], 'trading-1'],
    [['lead', 'nod-1'], 'node-1'],
    [['scale', 'wbe', '3'], 'web'],
    [['deploy', 'x', '--strategy', 'least_load'], 'least_loaded'],
    [['deploy', 'tradign'], 'trading'],
  ] as const) {
    const { code, err } = await conclave(...argv);
    expect([code, err]).toEqual([1, expect.stringMatching(new RegExp(`Did you mean ${similar}\\?\\n$`))]);
  }
  const { json } = await conclave('agent', 'trading1', '--json');
  expect(json()).toMatchObject({ error: { code: 'agentUnknown', details: { agent: 'trading1' } } });
});

it('a suggestion does not cost the list of very many agents', async () => {
  here.node.answers.nodes = () => [nodeView(1, { agents: 600 }), nodeView(2, { agents: 600 })];
  here.node.answers.agent = ({ agent }) => errors.agentUnknown({ agent });
  expect((await conclave('agent', 'countr')).err).not.toContain('Did you mean');
  expect(here.node.asked.filter(({ type }) => type === 'agents')).toEqual([]);
});
