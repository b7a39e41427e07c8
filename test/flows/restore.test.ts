import { expect, test } from 'vitest';
import type { Operation, Outcome } from '../../node/core/interface/operation.ts';
import { nodeCodeTypes } from '../../node/core/requests/flows/node-code-types.ts';
import { apply } from '../../node/core/state-machine/apply.ts';
import { declarationsOf } from '../../node/core/state-machine/backup/restore-plan.ts';
import { ClusterState } from '../../node/core/state-machine/cluster-state.ts';
import type { Command } from '../../node/core/state-machine/command.ts';
import { flow } from '../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

function commit(state: ClusterState, draft: object): void {
  state.index += 1;
  expect(apply(state, { ...draft, atMs: 0 } as Command, state.index)).toMatchObject({ ok: true });
}

/** The replicated state of a new cluster with the agents of a backup. */
function restored(old: ClusterState): ClusterState {
  const state = new ClusterState();
  const source = { id: `backup-${old.index}`, cluster: 'old', index: old.index, takenMs: 0 };
  commit(state, { kind: 'indexRaise', above: old.index + 1_000 });
  commit(state, { kind: 'restoreBegin', source });
  for (const declaration of declarationsOf({ source, state: old, steps: new Map(), missing: new Set() }))
    commit(state, { ...declaration, kind: 'agentsRestore' });
  return state;
}

test.each([1, 12])('an id starts one run after %i restores, although agents were added before', async (restores) => {
  const cluster = new SmallCluster();
  let runs = 0;
  const work = flow('work', (run) => run.step('count', () => ++runs));
  let state = new ClusterState();
  const ask = async (operation: Operation): Promise<Outcome> =>
    operation.type === 'nodeCodeTypes' ? { ok: true, result: nodeCodeTypes(state, 'flows') } : cluster.ask(operation);
  const service = cluster.service.forRequest(ask, undefined);
  const ids = Array.from({ length: 8 }, (_, number) => `id-${number}`);
  const startAll = async (): Promise<void> => {
    for (const id of ids) {
      const { run } = await cluster.settle(service.start('work', '1', { id, by: 'test' }));
      await cluster.end({ agent: run.agent, run: id });
    }
  };
  cluster.deploy('work', [work], 5);
  const listed = (await cluster.ask({ type: 'nodeCodeTypes', code: 'flows' })) as Outcome<'nodeCodeTypes'>;
  const source = listed.ok ? listed.result[0]?.source : undefined;
  const spec = { agentType: 'work', source, strategy: 'least_loaded', capabilities: [], holders: 3 };
  for (const count of [1, 4]) {
    commit(state, { ...spec, kind: 'agentsCreate', base: 'work', count });
    await startAll();
  }
  expect(runs).toBe(ids.length);
  for (let times = 0; times < restores; times++) state = restored(state);
  await startAll();
  expect(runs).toBe(ids.length);
});
