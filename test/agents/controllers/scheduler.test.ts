import { expect, test } from 'vitest';
import type { MigrationController } from '../../../node/agents/controllers/migration-controller.ts';
import type { ReplicaBoard } from '../../../node/agents/controllers/replica-board.ts';
import { movesInProgress } from '../../../node/agents/controllers/scheduler.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';

test('agents that wait for lost replicas or for a node do not delay others on a draining node', () => {
  const agents = new AgentTable();
  const add = (id: string, epoch: number, decision?: object): void => {
    const active = { host: 'n1', epoch: 1, holders: ['n1'] };
    agents.set(id, { id, active, placement: { ...active, epoch }, decision } as AgentRecord);
  };
  add('stuck', 2);
  add('moving', 2);
  add('there', 1);
  add('nowhere', 2, {});
  const state = { members: { draining: () => [{ node: 'n1' }] }, agents, isDraining: () => true, stands: () => false };
  const holders = { isHeldUp: ({ id }: { id: string }) => id === 'stuck' };
  const migrations = { isProposed: () => false, moving: () => [] };
  const parts = [state as unknown as ClusterState, migrations as unknown as MigrationController] as const;
  expect(movesInProgress(...parts, holders as unknown as ReplicaBoard)).toBe(1);
});
