import { expect, test } from 'vitest';
import type { RebalanceView } from '../../../../node/agents/model/migration.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { ExplanationView } from '../../../../node/kernel/interface/views.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agentType = 'researcher';
const idle = { ok: true, value: toBytes('null'), state: toBytes('0') };
const researcher: Program = { start: () => ({ state: idle.state, handle: () => idle }) };
const settings = { rebalanceEveryMs: 0, rebalanceCalmMs: 1_000, rebalanceCoolDownMs: 1_000 };

/** Four nodes, of which one has just restarted: the counters are on the other three, and no rebalance moves them. */
class Restarted extends Cluster {
  readonly empty: string;

  constructor(seed: string) {
    super(seed, { nodes: 4, settings }, { strategy: 'affinity_based', agents: 12, clients: 1 }, { researcher });
    const { world } = this.begin();
    this.empty = world.nodes.find((node) => node !== this.leader) ?? '';
    this.lose(this.empty);
    world.restart(this.empty);
    this.settle();
    const used = new Set(world.instances().map(({ node }) => node));
    if (used.size !== 3 || used.has(this.empty)) throw world.failure('the restarted node is not the only empty one');
  }

  /** Crashes a node, and waits until its agents run on other nodes. */
  lose(lost: string): void {
    const { length } = this.world.instances();
    this.world.crash(lost);
    this.world.runUntil(() => this.world.instances().length === length, 30_000, 'that all agents run again');
  }

  order(operation: Operation): unknown {
    const outcome = this.ask(this.leader, operation);
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return outcome.result;
  }

  /** The hosts of the three researchers, as soon as all run. */
  hosts(): string[] {
    const running = () => this.world.instances().filter(({ agent }) => agent.startsWith(agentType));
    this.world.runUntil(() => running().length === 3, 30_000, 'three researchers');
    return running().map(({ node }) => node);
  }
}

const researchers = (name: string, count: number) => deployment(name, { agentType, count, source: 'simulated' });
const group = { type: 'setGroup', group: agentType, agentType, source: 'simulated', replicas: 3, holders: 3 } as const;
const ways: Record<string, Operation[]> = {
  'one by one': [1, 2, 3].map((i) => researchers(`${agentType}-${i}`, 1)),
  'at once': [researchers(agentType, 3)],
  'as a group': [{ ...group, capabilities: [], strategy: 'least_loaded' }],
  'all or none': [{ ...group, capabilities: [], strategy: 'least_loaded', together: true }],
};

test.each(Object.entries(ways))('three agents deployed %s do not all go to a restarted node', (way, operations) => {
  const cluster = new Restarted(`spread ${way}`);
  for (const operation of operations) cluster.order(operation);
  expect(new Set(cluster.hosts()).size).toBe(3);
  expect(cluster.hosts()).toContain(cluster.empty);
});

test.each(['crash', 'drain'] as const)('after a %s an agent goes to the full node that has none of its type', (how) => {
  const cluster = new Restarted(`spread ${how}`);
  const { world } = cluster;
  cluster.order(researchers(agentType, 3));
  const hosts = cluster.hosts();
  const free = world.nodes.find((node) => !hosts.includes(node)) ?? '';
  const affinities = [{ kind: 'node', to: free, weight: 100, required: true }] as const;
  cluster.order(deployment('ballast', { count: 6, constraints: { affinities } }));
  world.runUntil(() => world.instances().length === 21, 30_000, 'the ballast');
  const left = hosts.find((node) => node !== cluster.leader && node !== cluster.empty) ?? '';
  if (how === 'crash') cluster.lose(left);
  else cluster.order({ type: 'drain', node: left });
  world.runUntil(() => world.instances().every(({ node }) => node !== left), 30_000, 'that the node is empty');
  expect(cluster.hosts().sort()).toEqual(world.nodes.filter((node) => node !== left).sort());
});

test('the explanation names the spread, and a rebalance does not gather the agents on the empty node', () => {
  const cluster = new Restarted('spread stays');
  for (const operation of ways['one by one'] ?? []) cluster.order(operation);
  const hosts = cluster.hosts();
  const explained = cluster.order({ type: 'explain', agent: 'researcher-2', consistency: 'leader' }) as ExplanationView;
  expect(explained.decision?.ranked[0]?.why).toMatch(/^spreads type researcher: 0 on this node, 1 on n\d; /);
  cluster.order({ type: 'orderRebalance', wish: 'now' });
  const view = () => cluster.order({ type: 'rebalance', consistency: 'leader' }) as RebalanceView;
  for (let i = 0; i < 100 && view().phase !== 'idle'; i++) cluster.world.runFor(200);
  expect(view().text).toContain('2 would come closer to others of their type');
  expect(cluster.hosts()).toEqual(hosts);
});
