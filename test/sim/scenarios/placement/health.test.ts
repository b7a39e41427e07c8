import { expect, test } from 'vitest';
import type { NodeView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { breakLink } from '../../../../sim/workloads/outages/broken-link.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Few tasks, because the events of this test take long. */
const quiet = { agents: 1, clients: 1, thinkMsMin: 500, thinkMsMax: 1_000 };

const deploy = (name: string, count: number) => deployment(name, { count });

function statusOf(cluster: Cluster): StatusView {
  const outcome = cluster.ask(cluster.world.running[0] ?? '', { type: 'status', consistency: 'leader' });
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return outcome.result as StatusView;
}

const viewOf = (cluster: Cluster, node: string): NodeView | undefined =>
  statusOf(cluster).nodes.find(({ id }) => id === node);

function until(cluster: Cluster, what: string, isTrue: () => boolean, withinMs: number): void {
  const { world } = cluster;
  for (const endMs = world.nowMs + withinMs; !isTrue(); world.runFor(200))
    if (world.nowMs > endMs) throw world.failure(`not within ${withinMs} ms: ${what}`);
}

/** What nodes saw themselves; the log then reports it to all of them. */
const told = (cluster: Cluster, kind: string): string[] =>
  [...cluster.world.reports.values()]
    .flat()
    .flatMap((report) => (report.kind === kind && report.index === 0 ? report.text : []));

/** Every agent that starts on the node ends before it is ready; returns the repair. */
function breakStarts({ world }: Cluster, node: string): () => void {
  let isBroken = true;
  const look = (): void => {
    if (!isBroken) return;
    for (const { agent, epoch } of world.host(node).runner?.instances() ?? [])
      world.host(node).failAgent(agent, epoch, 'no such program');
    world.timeline.after(2, look);
  };
  world.timeline.after(0, look);
  return () => {
    isBroken = false;
  };
}

test('a node with a very slow disk is degraded, loses its agents one by one, and gets agents again when it is healthy', () => {
  const cluster = new Cluster(
    'slow disk',
    { disk: { stallChance: 0 }, settings: { wellAfterMs: 5_000 } },
    quiet,
  ).begin();
  const { world, leader } = cluster;
  expect(cluster.ask('n1', deploy('more', 12))).toMatchObject({ ok: true });
  const everybody = statusOf(cluster).agents.map(({ id }) => id);
  awaitSettled(world, everybody, 30_000);
  const [ill = ''] = world.nodes.filter((node) => node !== leader && (viewOf(cluster, node)?.agents ?? 0) > 1);
  world.host(ill).disk.slowness = 400;
  until(cluster, 'it is degraded', () => (viewOf(cluster, ill)?.health?.degradedSinceMs ?? 0) > 0, 60_000);
  expect(told(cluster, 'nodeDegraded')).toEqual([expect.stringMatching(`^${ill} is degraded.*its disk takes`)]);
  until(cluster, 'it has no agents', () => viewOf(cluster, ill)?.agents === 0, 120_000);
  const { emptyPauseMs } = defaultSettings;
  const begun = [...(cluster.world.reports.get(leader) ?? [])].filter(({ kind }) => kind === 'migrationBegun');
  expect(begun.length).toBeGreaterThan(1);
  for (const [i, { atMs }] of begun.slice(1).entries())
    expect(atMs - (begun[i]?.atMs ?? 0)).toBeGreaterThanOrEqual(emptyPauseMs);
  expect(cluster.ask('n1', deploy('late', 4))).toMatchObject({ ok: true });
  expect(viewOf(cluster, ill)?.agents).toBe(0);

  world.host(ill).disk.slowness = 1;
  until(cluster, 'it is well', () => told(cluster, 'nodeWell').length > 0, 120_000);
  world.runFor(5_000);
  expect(viewOf(cluster, ill)?.agents).toBe(0);
  expect(cluster.ask('n1', deploy('last', 4))).toMatchObject({ ok: true });
  expect(viewOf(cluster, ill)?.agents).toBeGreaterThan(0);
  awaitSettled(
    world,
    statusOf(cluster).agents.map(({ id }) => id),
    30_000,
  );
  cluster.finish();
});

test('agents that are placed together run on a degraded node if the others have no capacity for all', () => {
  const cluster = new Cluster('gang', { nodes: 3, settings: { degradedAfterMs: 500 } }, quiet).begin();
  const { world, leader } = cluster;
  const [slow = ''] = world.nodes.filter((node) => node !== leader);
  world.host(slow).disk.slowness = 400;
  until(cluster, 'it is degraded', () => told(cluster, 'nodeDegraded').length > 0, 60_000);
  world.host(slow).disk.slowness = 1;
  cluster.ask(leader, deployment('gang', { count: 3, together: true, constraints: { ports: [9_000] } }));
  const running = () => world.instances().filter(({ agent }) => agent.startsWith('gang-'));
  world.runUntil(() => running().length === 3, 10_000, 'that the whole gang runs');
  expect(told(cluster, 'nodeWell')).toEqual([]);
});

test('an agent leaves a drained node for a degraded one if no other can take it', () => {
  const cluster = new Cluster('drained', { nodes: 3, settings: { degradedAfterMs: 500 } }, quiet).begin();
  const { world, leader } = cluster;
  const [slow = '', drained = ''] = world.nodes.filter((node) => node !== leader);
  world.host(slow).disk.slowness = 400;
  until(cluster, 'it is degraded', () => told(cluster, 'nodeDegraded').length > 0, 60_000);
  world.host(slow).disk.slowness = 1;
  // One agent takes the port on the leader, and one on the node that is then drained.
  cluster.ask(leader, deployment('port', { count: 2, constraints: { ports: [9_000] } }));
  const hosts = () => ['port-1', 'port-2'].map((agent) => cluster.simulation.ledger.agents.get(agent)?.active?.host);
  expect(hosts().sort()).toEqual([leader, drained].sort());
  expect(cluster.ask(leader, { type: 'drain', node: drained })).toMatchObject({ ok: true });
  world.runUntil(() => hosts().includes(slow), 10_000, 'that the agent runs on the degraded node');
  expect(told(cluster, 'nodeWell')).toEqual([]);
});

test('an agent leaves a drained node for a degraded one if its host cannot reach the healthy one with capacity', () => {
  const settings = { degradedAfterMs: 500, wellAfterMs: 600_000 };
  const cluster = new Cluster('drained apart', { nodes: 4, settings }, quiet).begin();
  const { world, leader } = cluster;
  const [slow = '', drained = '', apart = ''] = world.nodes.filter((node) => node !== leader);
  world.host(slow).disk.slowness = 400;
  until(cluster, 'it is degraded', () => told(cluster, 'nodeDegraded').length > 0, 60_000);
  world.host(slow).disk.slowness = 1;
  cluster.ask(leader, deployment('port', { count: 3, constraints: { ports: [9_000] } }));
  const agentOn = (node: string) =>
    ['port-1', 'port-2', 'port-3'].find((agent) => cluster.simulation.ledger.agents.get(agent)?.active?.host === node);
  expect(cluster.ask(leader, { type: 'delete', agent: agentOn(apart) ?? '' })).toMatchObject({ ok: true });
  const moving = agentOn(drained);
  breakLink(world, drained, apart);
  expect(cluster.ask(leader, { type: 'drain', node: drained })).toMatchObject({ ok: true });
  world.runUntil(() => agentOn(slow) === moving, 60_000, 'that the agent runs on the degraded node');
  expect(told(cluster, 'nodeWell')).toEqual([]);
});

test('a node on which agents fail to start gets none for a while, then one, and all again once that one has started', () => {
  const cluster = new Cluster('broken runner', {}, quiet).begin();
  const { world, leader } = cluster;
  const [broken = ''] = world.nodes.filter((node) => node !== leader && (viewOf(cluster, node)?.agents ?? 0) === 0);
  const repair = breakStarts(cluster, broken);
  for (let i = 1; i <= 3; i++) expect(cluster.ask(leader, deploy(`early-${i}`, 5))).toMatchObject({ ok: true });
  until(cluster, 'it gets no agents', () => told(cluster, 'nodeDegraded').length > 0, 60_000);
  expect(told(cluster, 'nodeDegraded')[0]).toMatch(new RegExp(`^${broken} is degraded.*did not start there`));
  repair();
  until(cluster, 'the pause is over', () => told(cluster, 'nodeWell').length > 0, 60_000);
  expect(cluster.ask(leader, deploy('late', 5))).toMatchObject({ ok: true });
  awaitSettled(
    world,
    statusOf(cluster).agents.map(({ id }) => id),
    30_000,
  );
  expect(viewOf(cluster, broken)?.agents).toBeGreaterThan(0);
  cluster.finish();
});

test('a late start counts once against its host, however long the agent then waits for another node', () => {
  const settings = { startFailuresMax: 1, startPauseMsMin: 500, startPauseMsMax: 1_000 };
  const cluster = new Cluster('late start', { settings }, quiet);
  cluster.loseEvents((event) => event.type === 'agentStarted' && event.agent === 'pinned');
  const { world, leader, simulation } = cluster.begin();
  const [host = ''] = world.nodes.filter((node) => node !== leader);
  const affinities = [{ kind: 'node', to: host, weight: 100, required: true } as const];
  world.request(leader, deployment('pinned', { count: 1, constraints: { affinities } }));
  until(cluster, 'it is placed', () => simulation.ledger.agents.get('pinned')?.placement !== undefined, 5_000);
  expect(cluster.ask(leader, { type: 'drain', node: host })).toMatchObject({ ok: true });
  until(cluster, 'the pause of its host is over', () => told(cluster, 'nodeWell').length > 0, 60_000);
  world.runFor(5_000);
  expect(told(cluster, 'nodeDegraded')).toHaveLength(1);
});

test('an agent whose move times out delays the evacuation of a degraded node only once', () => {
  const plan = { disk: { stallChance: 0 }, settings: { migrationTimeoutMs: 10_000 } };
  const cluster = new Cluster('late move', plan, quiet);
  let stuck = '';
  cluster.loseEvents((event) => event.type === 'agentPrepared' && (stuck ||= event.agent) === event.agent);
  const { world, leader } = cluster.begin();
  cluster.ask(leader, deploy('more', 30));
  const everybody = statusOf(cluster).agents.map(({ id }) => id);
  awaitSettled(world, everybody, 30_000);
  const slow = world.nodes.find((node) => node !== leader) ?? '';
  world.host(slow).disk.slowness = 400;
  until(cluster, 'the first move', () => stuck !== '', 60_000);
  const fromMs = world.nowMs;
  until(cluster, 'the others have left', () => viewOf(cluster, slow)?.agents === 1, 200_000);
  expect(world.nowMs - fromMs).toBeLessThan(25_000);
});
