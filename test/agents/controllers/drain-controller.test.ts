import { expect, test } from 'vitest';
import {
  DegradedNodeEvacuation,
  DrainController,
  DrainStarts,
} from '../../../node/agents/controllers/drain-controller.ts';
import type { MigrationController } from '../../../node/agents/controllers/migration-controller.ts';
import type { ReplicaBoard } from '../../../node/agents/controllers/replica-board.ts';
import type { Health } from '../../../node/agents/placement/health.ts';
import { Placer } from '../../../node/agents/placement/placer.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { createAgent } from '../../kernel/create-agent.ts';
import { noLoads as loads } from '../../kernel/no-loads.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { proposals } from '../../kernel/proposals.ts';
import { ThreeReplicas } from '../../kernel/three-replicas.ts';

test.each([
  { ending: 'is applied', isApplied: true, proposed: [] },
  { ending: 'is refused', isApplied: false, proposed: ['drainDone'] },
])('a drain waits for the proposal that another replica is dead, which then $ending', ({ isApplied, proposed }) => {
  const cluster = new ThreeReplicas();
  const pending: { draft: Draft; done: () => void }[] = [];
  const raft = { configuration: () => ({ voters: ['n1'] }) };
  const proposing = proposals((draft, done: () => void) => void pending.push({ draft, done }));
  const log = { state: cluster.state, raft, leader: 'n1', ...proposing } as unknown as ReplicatedLog;
  const holders = { lacking: () => [] } as unknown as ReplicaBoard;
  const context = nodeContext();
  const drains = new DrainController(context, log, {
    starts: new DrainStarts(context, cluster.state),
    placer: {} as Placer,
    holders,
    branches: { branchesAt: () => [] },
    deadMembers: { isSilent: () => false, mayBeSilent: () => false },
    barredFor: () => new Set(),
    staysThroughStop: () => false,
  });
  const kindsAfterTick = (): string[] => {
    drains.tick();
    return pending.map(({ draft }) => draft.kind);
  };
  cluster.commit({ kind: 'drainBegin', node: 'n2', boot: undefined, deadlineMs: undefined });

  const death: Draft = { kind: 'memberDead', node: 'n3', boot: 1, accusers: ['n1'] };
  proposing.proposeOnce('memberDead', 'n3', death);
  expect(kindsAfterTick()).toEqual(['memberDead']);
  // Without n3, the drained node has one of the last two copies.
  if (isApplied) cluster.commit(death);
  pending.pop()?.done();
  expect(kindsAfterTick()).toEqual(proposed);
});

/**
 * The target of the only agent on the degraded node `n1`. The nodes are on these machines, and each further one is
 * fuller. `other`: how a second agent on `n1` differs from one that runs there.
 */
function targetOf(
  machines: readonly string[],
  isStarved: boolean,
  full: readonly string[] = [],
  other?: Partial<AgentRecord>,
): string | undefined {
  const state = new ClusterState();
  const log = (draft: Draft): void => {
    state.index += 1;
    const applied = apply(state, { ...draft, atMs: state.index }, state.index);
    if (!applied.ok) throw new Error(applied.error.message);
  };
  const place = (agent: string, host: string): void => {
    log(createAgent(agent));
    const decision = { strategy: 'least_loaded', node: host, ranked: [], rejected: [] };
    log({ kind: 'agentPlace', agent, after: 0, host, boot: 1, holders: [host], reason: 'why', decision });
    log({ kind: 'agentActive', agent, epoch: state.index });
  };
  for (const [at, machine] of machines.entries()) {
    const name = `n${at + 1}`;
    const profile = { name, addresses: [], site: 's', machine, capabilities: [], admin: '', agentsMax: 9 };
    log({ kind: 'memberJoin', node: name, boot: 1, start: name, profile });
    for (let count = 0; count < at; count += 1) place(`${name}-${count}`, name);
  }
  if (other !== undefined) {
    place('other', 'n1');
    state.changeAgent(state.agents.get('other') as AgentRecord, other);
  }
  place('moved', 'n1');
  const isFirst = (node: string): boolean => node === 'n1';
  const placer = new Placer(state, loads, { isSilent: () => false, isDegraded: isFirst, nodes: () => ['n1'] });
  placer.look();
  let target: string | undefined;
  const migrations = {
    isProposed: () => false,
    mayBegin: () => true,
    begin: (_agent: unknown, to: string) => {
      target = to;
    },
  };
  const emptying = new DegradedNodeEvacuation(
    { nowMs: 10_000, settings: defaultSettings } as Context,
    state,
    { avoided: new Set(['n1']), isEmptied: isFirst, isStarved: () => isStarved } as unknown as Health,
    placer,
    migrations as unknown as MigrationController,
  );
  emptying.tick(
    () => false,
    () => false,
    () => new Set(full),
  );
  return target;
}

test('agents leave an overloaded node only for another machine, and a faulty node for any other', () => {
  expect(targetOf(['laptop', 'laptop', 'server'], true)).toBe('n3');
  expect(targetOf(['laptop', 'laptop', 'laptop'], true)).toBeUndefined();
  expect(targetOf(['laptop', 'laptop', 'server'], false)).toBe('n2');
  // A node without a machine name counts as alone on its machine.
  expect(targetOf(['', '', ''], true)).toBe('n2');
});

test('agents leave a degraded node only for one with capacity for their state', () => {
  expect(targetOf(['', '', ''], false, ['n2'])).toBe('n3');
  expect(targetOf(['laptop', 'laptop', 'server'], true, ['n3'])).toBeUndefined();
});

const nowhere = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };
const placedOn = (host: string) => ({ host, boot: 1, epoch: 99, holders: [host] });

test.each([
  ['was restored and waits for a node', { placement: undefined, decision: nowhere }, 'n2'],
  ['lost its new host and waits for a node', { placement: placedOn('gone'), decision: nowhere }, 'n2'],
  ['is about to become active elsewhere', { placement: placedOn('n3') }, undefined],
])('only a move holds up an evacuation: beside an agent that %s', (_what, other, target) => {
  expect(targetOf(['', '', ''], false, [], other as Partial<AgentRecord>)).toBe(target);
});
