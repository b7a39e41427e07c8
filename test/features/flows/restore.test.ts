import { expect, test } from 'vitest';
import { nodeCodeSource } from '../../../node/agents/model/node-code.ts';
import { commandTaskId } from '../../../node/agents/model/task.ts';
import { nodeCodeTypes } from '../../../node/agents/operations/node-code.ts';
import { declarationsOf } from '../../../node/features/backup/restore/restore-plan.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command } from '../../../node/kernel/state/command.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

function commit(state: ClusterState, draft: object): void {
  state.index += 1;
  expect(apply(state, { ...draft, atMs: 0 } as Command, state.index)).toMatchObject({ ok: true });
}

/** The replicated state of a new cluster with the agents of a backup. */
function restored(old: ClusterState): ClusterState {
  const state = new ClusterState(modules);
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
  let state = new ClusterState(modules);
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

test('an agent that had retired is retired in the restored cluster', () => {
  const state = new ClusterState(modules);
  const source = nodeCodeSource('flows', {});
  const spec = { agentType: 'work', strategy: 'least_loaded', capabilities: [], holders: 3 };
  commit(state, { ...spec, source, kind: 'groupSet', group: 'work', replicas: 2 });
  commit(state, { ...spec, kind: 'agentsCreate', base: 'work', count: 2, group: { name: 'work', since: 1 } });
  commit(state, { kind: 'groupScale', group: 'work', replicas: 1, cleared: { index: 2, agents: [] } });
  const agents = restored(state).agents.ofType('work');
  expect(agents.map(({ group, retiredAt }) => [group?.name, retiredAt])).toEqual([
    ['work', undefined],
    [undefined, 3],
  ]);
});

/** A run makes 60 calls at once. The backup has 48 of them in flight, which is the limit, and the others wait. */
async function backUpAmidCalls() {
  const cluster = new SmallCluster();
  const done: number[] = [];
  const parent = flow('parent', (run, numbers: number[]) => Promise.all(numbers.map((n) => run.call('child', n))));
  cluster.deploy('child', [flow('child', (run, n: number) => run.step('work', () => done.push(n) && n))]);
  cluster.deploy('parent', [parent]);
  const numbers = Array.from({ length: 60 }, (_, n) => n);
  const child = cluster.agents.get('child-1')!;
  const stalled: (() => void)[] = [];
  child.undurable = Object.assign([], { push: (keep: () => void) => stalled.push(keep) });
  const run = await cluster.start('parent', numbers);
  await cluster.pass(1_000);
  const backup = cluster.backUp('parent-1');
  child.undurable = stalled;
  expect(await cluster.end(run)).toEqual(numbers);
  const restoreCopy = (): void => {
    cluster.deploy('parent', [parent], 2);
    cluster.restore('parent-2', backup);
  };
  return { cluster, done, restoreCopy };
}

test('a copy of an agent whose messages were in flight can call other flows', async () => {
  const { cluster, restoreCopy } = await backUpAmidCalls();
  restoreCopy();
  const start = { kind: 'start', run: 'new', flow: 'parent', input: '[100]', by: 'test' };
  const payload = toBytes(JSON.stringify(start));
  await cluster.settle(
    cluster.ask({ type: 'task', agent: 'parent-2', task: commandTaskId('new'), payload, ttlMs: 1_000 }),
  );
  await cluster.pass(60_000);
  expect(await cluster.detail({ agent: 'parent-2', run: 'new' })).toMatchObject({ result: '[100]' });
});

test('a copy fails the calls that were in flight or not yet sent, and starts none of them again', async () => {
  const { cluster, done, restoreCopy } = await backUpAmidCalls();
  // The agent that was called forgets its runs, so a start that came again would begin a second one.
  await cluster.pass(flowLimits.keepMsDefault + 60_000);
  restoreCopy();
  await cluster.pass(60_000);
  expect(done).toHaveLength(60);
  expect(await cluster.detail({ agent: 'parent-2', run: 'r' })).toMatchObject({ error: { name: 'RunLost' } });
});

test('a copy does not start the run of a call that the original was about to send again', async () => {
  const cluster = new SmallCluster();
  let times = 0;
  const parent = flow('parent', (run) => run.call('child'));
  cluster.deploy('child', [flow('child', (run) => run.step('work', () => ++times))]);
  cluster.deploy('parent', [parent]);
  cluster.loses = () => true;
  const run = await cluster.start('parent');
  await cluster.pass(500);
  const backup = cluster.backUp('parent-1');
  cluster.loses = () => false;
  expect(await cluster.end(run)).toBe(1);
  await cluster.pass(flowLimits.keepMsDefault + 60_000);
  cluster.deploy('parent', [parent], 2);
  cluster.restore('parent-2', backup);
  await cluster.pass(60_000);
  expect(times).toBe(1);
});
