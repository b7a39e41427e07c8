import { describe, expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { AgentsAsked, AgentView } from '../../../../node/kernel/interface/views.ts';
import { Cluster, deployment } from '../../cluster.ts';

const others = (cluster: Cluster, node: string): string[] => cluster.world.nodes.filter((other) => other !== node);

/** Except for the age of what is known of their replicas, and for their states, which grow with each task. */
function agentsIn(outcome: Outcome | undefined): unknown[] {
  const agents = outcome?.ok ? (outcome.result as AgentView[]) : [];
  return agents.map((view) => ({ ...view, failures: undefined, size: undefined }));
}

describe('operations under load', () => {
  test('an agent moves back and forth, and no task is lost, doubled or refused', () => {
    const cluster = new Cluster('migrate').begin();
    const agent = cluster.agents[0] ?? '';
    const refusals = cluster.refusals();
    for (let move = 0; move < 6; move++) {
      const host = cluster.hostOf(agent);
      const [target = ''] = others(cluster, host);
      const [asked = ''] = others(cluster, target);
      const outcome = cluster.ask(asked, { type: 'migrate', agent, target });
      expect(outcome).toMatchObject({ ok: true, result: { agent: { host: target, status: 'active' } } });
      cluster.progress(5, 10_000, agent);
    }
    expect(refusals).toEqual([]);
    cluster.finish();
  });

  test('a stopping node hands over its agents and is gone within 5 s', () => {
    const cluster = new Cluster('leave').begin();
    const { world } = cluster;
    for (const node of [cluster.hostOf(cluster.agents[0] ?? ''), cluster.leader]) {
      const askedMs = world.nowMs;
      world.stop(node);
      world.runUntil(() => world.host(node).state === 'off', 5_000, `${node} is gone`);
      expect(world.exits.at(-1)).toMatchObject({ node, code: 0 });
      expect(world.nowMs - askedMs).toBeLessThan(5_000);
      cluster.progress(20, 10_000);
      world.restart(node);
      cluster.settle();
    }
    cluster.finish();
  });

  test('a deleted agent is gone, and another one of its name begins anew', () => {
    const cluster = new Cluster('delete', {}, { agents: 1 }).begin();
    cluster.progress(10, 10_000);
    cluster.workload.stop();
    cluster.world.runUntil(() => cluster.workload.isDrained, 10_000, 'an answer to every task');
    const [node = '', other = ''] = cluster.world.nodes;
    expect(cluster.ask(node, { type: 'delete', agent: 'counter' })).toMatchObject({ ok: true });
    const state: Operation = { type: 'state', agent: 'counter', ttlMs: 5_000 };
    expect(cluster.ask(other, state)).toMatchObject({ ok: false, error: { code: 'agentUnknown' } });
    const deploy = deployment('counter');
    expect(cluster.ask(other, deploy)).toMatchObject({ ok: true });
    const read = cluster.ask(node, state);
    if (!read.ok) throw new Error(read.error.message);
    const bytes = (read.result as { state: Uint8Array }).state;
    expect(JSON.parse(new TextDecoder().decode(bytes))).toMatchObject({ total: 0 });
  });

  test('a repeated deployment with one id takes effect once', () => {
    const cluster = new Cluster('twice').begin();
    const deploy = deployment('extra', { request: 'the same', count: 2, strategy: 'round_robin', holders: 2 });
    const names = cluster.world.nodes.map((node) => {
      const outcome = cluster.ask(node, deploy);
      return outcome.ok ? (outcome.result as { agents: AgentView[] }).agents.map(({ id }) => id) : [];
    });
    expect(new Set(names.map((ids) => ids.join(' ')))).toEqual(new Set(['extra-1 extra-2']));
  });

  test('a deployment whose agent is slow to start is answered before a short time limit of the request ends', () => {
    const settings = { operationTimeoutMs: 2_000 };
    const cluster = new Cluster('slow start', { nodes: 3, settings }, { agents: 1, clients: 0 }).begin();
    const [host = '', asked = ''] = others(cluster, cluster.leader);
    const affinities = [{ kind: 'node' as const, to: host, weight: 100, required: true }];
    cluster.world.pause(host);
    const outcome = cluster.ask(asked, deployment('slow', { constraints: { affinities } }));
    expect(outcome).toMatchObject({ ok: true, result: { agents: [{ id: 'slow' }] } });
    expect(cluster.simulation.ledger.agents.get('slow')?.active).toBeUndefined();
  });

  test('the leader lists a page of the agents, or the subscribers of a topic', () => {
    const cluster = new Cluster('lists', {}, { agents: 4 }).begin();
    const follower = cluster.world.nodes.find((node) => node !== cluster.leader) ?? '';
    const list = (asked: AgentsAsked): string[] => {
      const outcome = cluster.ask(follower, { type: 'agents', consistency: 'leader', ...asked });
      return outcome.ok ? (outcome.result as AgentView[]).map(({ id }) => id) : [];
    };
    cluster.ask(follower, { type: 'setTopics', agent: 'counter-3', topics: ['news'] });
    expect(list({ after: 'counter-1', limit: 2 })).toEqual(['counter-2', 'counter-3']);
    expect(list({ topic: 'news' })).toEqual(['counter-3']);
  });

  test('an impossible deployment is refused with a reason for each node, and changes nothing', () => {
    const cluster = new Cluster('unplaceable').begin();
    const [node = ''] = cluster.world.nodes;
    const deploy = { type: 'deploy', agentType: 'counter', count: 1, holders: 3 } as const;
    const before = cluster.ask(node, { type: 'agents' });
    const picky = cluster.ask(node, { ...deploy, strategy: 'least_loaded', capabilities: ['gpu', 'tpu'] });
    expect(picky).toMatchObject({
      ok: false,
      error: { code: 'agentUnplaceable', details: { refusals: { length: 5 } } },
    });
    const magic = cluster.ask(node, { ...deploy, strategy: 'magic', capabilities: [] });
    expect(magic).toMatchObject({ ok: false, error: { code: 'strategyUnknown' } });
    const type = cluster.ask(node, { ...deploy, agentType: 'nobody', strategy: 'least_loaded', capabilities: [] });
    expect(type).toMatchObject({ ok: false, error: { code: 'typeUnknown' } });
    // Refusals are in the log, so a delayed copy of the refused request cannot take effect later.
    const after = cluster.ask(node, { type: 'agents' });
    expect(agentsIn(before)).not.toEqual([]);
    expect(agentsIn(after)).toEqual(agentsIn(before));
  });
});
