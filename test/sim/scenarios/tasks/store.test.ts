import { expect, test } from 'vitest';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import { agentModule } from '../../../../sim/workloads/guests/agent-module.ts';
import { keeperScript } from '../../../host/store-agents.ts';
import { Cluster, deployment } from '../../cluster.ts';

test("a guest's rows are read through the node, and outlast its host", () => {
  const cluster = new Cluster('store', {}, { agents: 1 }, { keeper: agentModule(keeperScript, 'keeper') }).begin();
  cluster.ask(cluster.leader, deployment('keeper', { agentType: 'keeper', source: 'simulated' }));
  const give = (task: string, ...calls: unknown[][]): unknown => {
    const node = cluster.world.running[0] as string;
    const payload = toBytes(JSON.stringify(calls));
    const outcome = cluster.ask(node, {
      type: 'task',
      agent: 'keeper',
      task,
      payload,
      ttlMs: 20_000,
    }) as Outcome<'task'>;
    return outcome.ok ? JSON.parse(fromBytes(outcome.result.value)) : outcome.error.code;
  };
  expect(give('first', ['put', 'a', 1], ['get', 'a'], ['put', 'b', 2])).toEqual([1]);
  expect(give('refused', ['delete', 'a'], ['get', 'a'], ['throw', 'no'])).toBe('taskFailed');
  cluster.world.crash(cluster.hostOf('keeper'));
  expect(give('later', ['get', 'born'], ['get', 'a'], ['get', 'b'])).toEqual(['keeper', 1, 2]);
});
