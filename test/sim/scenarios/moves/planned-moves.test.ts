import { describe, expect, test } from 'vitest';
import type { Plan, PlanAsked } from '../../../../node/agents/model/plan.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { Cluster } from '../../cluster.ts';

/** A calm cluster that does only what the test requests. */
class Planned {
  readonly cluster = new Cluster('planned', {}, { agents: 12 }).begin();

  ask(operation: Operation): Outcome {
    return this.cluster.ask(this.cluster.world.nodes[0] ?? '', operation);
  }

  plan(asked: PlanAsked): Plan {
    const outcome = this.ask({ type: 'plan', consistency: 'leader', asked });
    if (!outcome.ok) throw this.cluster.world.failure(outcome.error.message);
    return outcome.result as Plan;
  }

  untilThere(wanted: Record<string, string>): void {
    const { world } = this.cluster;
    const isThere = (): boolean =>
      Object.entries(wanted).every(([agent, node]) => {
        const instances = world.instances().filter((one) => one.agent === agent);
        return instances.length === 1 && instances[0]?.node === node;
      });
    world.runUntil(isThere, 30_000, 'agents where they were planned');
  }
}

const placesOf = ({ moves }: Plan): Record<string, string> =>
  Object.fromEntries(moves.map(({ agent, to }) => [agent, to]));

describe('plans on an idle cluster', () => {
  test('a drain makes exactly the planned moves, and so does an applied plan', () => {
    const planned = new Planned();
    const { cluster } = planned;
    const node = cluster.hostOf(cluster.agents[0] ?? '');
    const plan = planned.plan({ kind: 'drain', node });
    const places = placesOf(plan);
    expect(plan.moves.length).toBeGreaterThan(1);
    expect(plan.unplaced).toEqual([]);
    expect(plan.moves.every(({ bytes = 0 }) => bytes > 0)).toBe(true);
    expect(planned.ask({ type: 'drain', node })).toMatchObject({ ok: true });
    planned.untilThere(places);

    expect(planned.ask({ type: 'undrain', node })).toMatchObject({ ok: true });
    cluster.world.runFor(3_000);
    const evened = planned.plan({ kind: 'rebalance' });
    const moves = evened.moves.map(({ agent, to }) => ({ agent, to }));
    expect(moves.length).toBeGreaterThan(0);
    expect(planned.ask({ type: 'applyPlan', version: evened.version, moves })).toMatchObject({ ok: true });
    planned.untilThere(placesOf(evened));
    const outdated = planned.ask({ type: 'applyPlan', version: evened.version, moves });
    expect(outdated).toMatchObject({ ok: false, error: { code: 'planOutdated' } });

    cluster.world.runFor(3_000);
    const next = planned.plan({ kind: 'drain', node: cluster.leader });
    // Targets other than the leader's own choice, so that the plan's effect shows.
    const others = cluster.world.nodes.filter((one) => one !== cluster.leader);
    const wanted = next.moves.map(({ agent }, n) => ({ agent, to: others[n % 2] ?? '' }));
    const applied = { type: 'applyPlan' as const, version: next.version, drain: cluster.leader, moves: wanted };
    expect(planned.ask(applied)).toMatchObject({ ok: true, result: { moves: wanted.length } });
    planned.untilThere(Object.fromEntries(wanted.map(({ agent, to }) => [agent, to])));
    cluster.finish();
  });
});

describe('a drain plan that is sent again with its request id', () => {
  function begin() {
    const cluster = new Cluster('resent', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { leader, world, simulation } = cluster;
    const node = world.nodes.find((one) => one !== leader) ?? '';
    const version = simulation.ledger.index;
    const plan: Operation = { type: 'applyPlan', request: 'key', contentHash: 1, version, drain: node, moves: [] };
    const undrain: Operation = { type: 'undrain', node };
    const drains = () => world.reports.get(leader)?.filter(({ kind }) => kind === 'drainBegun').length;
    return { cluster, leader, plan, undrain, drains };
  }

  test.each(['applied', 'proposed'])('the node is not drained again after an undrain that is %s', (stage) => {
    const { cluster, leader, plan, undrain, drains } = begin();
    for (const operation of [plan, undrain]) {
      if (stage === 'applied') cluster.ask(leader, operation);
      else cluster.world.request(leader, operation);
    }
    expect(cluster.ask(leader, plan)).toMatchObject({ ok: true });
    expect(drains()).toBe(1);
    expect(cluster.ask(leader, { ...plan, contentHash: 2 })).toMatchObject({ error: { code: 'idReused' } });
  });

  test('the repeat is refused if the log refuses the first request', () => {
    const { cluster, leader, plan } = begin();
    cluster.world.request(leader, { ...plan, version: 1 });
    expect(cluster.ask(leader, { ...plan, version: 1 })).toMatchObject({ error: { code: 'planOutdated' } });
  });
});

test('the rebalancer does not take over the agents of a plan that is proposed', () => {
  const parts = { nodes: 3, settings: { rebalanceCalmMs: 1_000, rebalanceCoolDownMs: 2_000, rebalanceEveryMs: 0 } };
  const cluster = new Cluster('plan beside rebalance', parts, { agents: 6, clients: 0 }).begin();
  const { world, leader, simulation, agents } = cluster;
  const [full = '', to = ''] = world.nodes;
  for (const agent of agents) cluster.ask(leader, { type: 'migrate', agent, target: full });
  world.runFor(10_000);
  const plan = { version: simulation.ledger.index, moves: agents.map((agent) => ({ agent, to })) };
  for (const node of world.nodes) world.host(node).disk.syncMsLeast = 20;
  world.request(leader, { type: 'orderRebalance', wish: 'now' });
  world.runFor(10);
  expect(cluster.ask(leader, { type: 'applyPlan', ...plan })).toMatchObject({ ok: true, result: { moves: 6 } });
  cluster.ask(leader, { type: 'orderRebalance', wish: 'suspend' });
  world.runFor(10_000);
  cluster.finish();
  expect(agents.map((agent) => cluster.hostOf(agent))).toEqual(agents.map(() => to));
});

test('an applied plan moves no agent to a node that is degraded by now, and its drain ends', () => {
  const parts = { nodes: 3, settings: { degradedAfterMs: 500 } };
  const cluster = new Cluster('degraded target', parts, { agents: 1, clients: 1, thinkMsMin: 500, thinkMsMax: 1_000 });
  const { world, leader, simulation } = cluster.begin();
  const [agent = ''] = cluster.agents;
  const drain = cluster.hostOf(agent);
  const slow = world.nodes.find((node) => node !== leader && node !== drain) ?? '';
  const told = (kind: string) => [...world.reports.values()].flat().filter((report) => report.kind === kind);
  world.host(slow).disk.slowness = 400;
  world.runUntil(() => told('nodeDegraded').length > 0, 60_000, 'that the node is degraded');
  world.host(slow).disk.slowness = 1;
  const plan = { version: simulation.ledger.index, drain, moves: [{ agent, to: slow }] };
  expect(cluster.ask(leader, { type: 'applyPlan', ...plan }).ok).toBe(true);
  world.runUntil(() => told('drainDone').length > 0, 10_000, 'the end of the drain');
  expect(told('migrationBegun').map(({ details }) => details['target'])).not.toContain(slow);
});
