import { expect, test } from 'vitest';
import type { RebalanceView, RebalanceWish } from '../../../../node/agents/model/migration.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import type { CounterSettings } from '../../../../sim/workloads/counters/counters.ts';
import { Cluster } from '../../cluster.ts';

const settings = { rebalanceEveryMs: 10_000, rebalanceCalmMs: 2_000, rebalanceCoolDownMs: 60_000 };

/** Records the agents that a rebalance moved. */
class Watched extends Cluster {
  /** In the order of their moves. */
  readonly moved: string[] = [];
  #index = 0;

  constructor(seed: string, parts: Partial<Plan>, workload: Partial<CounterSettings>) {
    super(seed, { settings, ...parts }, { strategy: 'least_loaded', clients: 2, ...workload });
    const begun = new Set<number>();
    this.world.watch({
      reported: (_node, { index, kind, details }) => {
        if (index <= this.#index) return;
        this.#index = index;
        if (kind === 'migrationBegun' && details.rebalances === true) begun.add(index);
        if (kind === 'agentPlaced' && begun.has(Number(details.migration))) this.moved.push(String(details.agent));
      },
    });
  }

  get counts(): number[] {
    const hosts = [...this.simulation.ledger.agents.values()].map(({ placement }) => placement?.host);
    return this.world.nodes.map((node) => hosts.filter((host) => host === node).length);
  }

  /** Whether each node is within 10 % of the mean. */
  get isEven(): boolean {
    const mean = this.agents.length / this.world.nodes.length;
    return this.counts.every((count) => Math.abs(count - mean) <= 0.1 * mean);
  }

  untilEven(withinMs: number): void {
    this.world.runUntil(() => this.isEven, withinMs, 'that all nodes have equally many agents');
  }

  /** By a node that does not lead. */
  rebalance(wish?: RebalanceWish): RebalanceView {
    const entryNode = this.world.running.find((node) => node !== this.leader) ?? '';
    const asked = { type: 'rebalance', consistency: 'leader' } as const;
    const outcome = this.ask(entryNode, wish === undefined ? asked : { type: 'orderRebalance', wish });
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return outcome.result as RebalanceView;
  }
}

test('ten nodes that become fifteen share their agents with a minimum of moves', () => {
  const cluster = new Watched('ten and five', { nodes: 10 }, { agents: 60 });
  cluster.begin();
  const { world } = cluster;
  expect(cluster.counts).toEqual(Array(10).fill(6));
  expect(cluster.rebalance('suspend')).toMatchObject({ phase: 'suspended' });
  for (let i = 0; i < 5; i++) world.addNode(i * 100);
  world.runFor(2 * settings.rebalanceCalmMs);
  expect(cluster.moved).toEqual([]);
  cluster.rebalance('resume');
  cluster.untilEven(20_000);
  expect(cluster.counts).toEqual(Array(15).fill(4));
  expect(cluster.moved.length).toBeLessThanOrEqual(1.2 * 20);
  expect(new Set(cluster.moved).size).toBe(cluster.moved.length);
  cluster.settle();
  const { length } = cluster.moved;
  world.runFor(settings.rebalanceEveryMs + 2_000);
  expect(cluster.moved).toHaveLength(length);
  expect(cluster.rebalance()).toMatchObject({ phase: 'idle', text: expect.stringMatching(/: nothing to do$/) });
  cluster.finish();
});

test('a flapping node or a storm of faults moves no agents back and forth', () => {
  const cluster = new Watched('to and fro', { nodes: 7 }, { agents: 21 });
  cluster.begin();
  const { world } = cluster;
  const [flapping = '', ...others] = world.nodes;
  // A node that restarts again within five minutes is degraded, and stays empty for as long.
  for (let i = 0; i < 3; i++) {
    world.crash(flapping);
    world.runFor(3_000);
    world.restart(flapping);
    world.runFor(5_000);
  }
  const storm = others.slice(0, 3);
  for (const node of storm) world.crash(node);
  world.runFor(4_000);
  for (const node of storm) world.restart(node);
  // Moved agents stay for a minute, and so do those that would move to a node that died so often.
  cluster.untilEven(2 * settings.rebalanceCoolDownMs);
  expect(cluster.moved.length).toBeGreaterThan(0);
  const times = cluster.agents.map((agent) => cluster.moved.filter((one) => one === agent).length);
  expect(Math.max(...times)).toBeLessThanOrEqual(2);
  expect(cluster.moved.length).toBeLessThanOrEqual(cluster.agents.length);
  cluster.finish();
});

// This many times the default cool-down.
const proportional = { rebalanceCalmMs: 2_000, rebalanceEveryMs: 10_000, rebalanceCoolDownMs: 20_000 };

test.each(['stop', 'crash'] as const)('after a rolling restart by %s the last node soon has its share again', (how) => {
  const cluster = new Watched(`rolling ${how}`, { nodes: 3, settings: proportional }, { agents: 12 });
  cluster.begin();
  const { world } = cluster;
  for (const node of world.nodes) {
    world[how](node);
    world.runUntil(() => world.host(node).state === 'off', 30_000, 'it has ended');
    world.runFor(500);
    world.restart(node);
    world.runUntil(() => cluster.rebalance().text !== '', 10_000, 'it is back');
    world.runFor(1_000);
  }
  expect(Math.min(...cluster.counts)).toBe(0);
  cluster.untilEven(2.5 * proportional.rebalanceCalmMs);
  // No rebalance moves an agent a second time.
  const { length } = cluster.moved;
  world.runFor(proportional.rebalanceCoolDownMs);
  expect(cluster.moved).toHaveLength(length);
  expect(new Set(cluster.moved).size).toBe(length);
  cluster.finish();
});
