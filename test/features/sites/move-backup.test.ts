import { expect, test } from 'vitest';
import type { AgentRecord } from '../../../node/agents/registry/agent-table.ts';
import { declarationsOf } from '../../../node/features/backup/restore/restore-plan.ts';
import { needs, Pair, type Side } from './pair.ts';

const step = { epoch: 5, sequence: 1 };

function create(side: Side, changes: Partial<AgentRecord>): void {
  const { state } = side;
  side.apply({ kind: 'agentsCreate', ...needs, agentType: 't', source: 'code', name: 'a', base: 'a', count: 1 });
  state.changeAgent(state.agents.get('a') as AgentRecord, changes);
}

/** For each agent that a restore would create, the move for which it would be sealed. */
function restored({ state }: Side): (number | undefined)[] {
  const source = { id: 'b', cluster: 'c', index: state.index, takenMs: 0 };
  const declarations = declarationsOf({
    source,
    state,
    steps: new Map([['a', { ...step, version: 1 }]]),
    missing: new Set(),
  });
  return declarations.flatMap(({ agents }) => agents.map(({ marks }) => marks?.sealedFor));
}

test('a restored home runs an agent whose move was not committed, and leaves out its copy of one that was', () => {
  const pair = new Pair();
  const { home } = pair;
  pair.run();
  create(home, { active: { epoch: 5, host: 'n1', boot: 1, holders: ['n1'] } });
  home.apply({ kind: 'siteMoveBegin', agent: 'a', site: 'eu-1' });
  const move = home.state.index;
  home.apply({ kind: 'siteMoveSeal', move });
  home.apply({ kind: 'siteMoveCopy', move, source: { step, version: 1, homeVersion: 1 } });
  expect([home.state.agents.get('a')?.sealedFor, restored(home)]).toEqual([move, [undefined]]);
  home.apply({ kind: 'siteMoveCommit', move });
  expect(restored(home)).toEqual([]);
});

test('a restored site keeps a copy sealed, since home may have committed its move', () => {
  const { site } = new Pair();
  create(site, { sealedFor: 7 });
  expect(restored(site)).toEqual([7]);
});
