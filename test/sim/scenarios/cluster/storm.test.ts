import { expect, test } from 'vitest';
import type { AgentView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agentsMax = 6;
/** Pairs of nodes on three sites: four of the eight nodes are on the first one, with one replica of every agent. */
const doomed = ['n1', 'n2', 'n7', 'n8'];

const deploy = (name: string, count: number, priority: number, preempts: boolean) =>
  deployment(name, { count, priority, preempts });

const agentsOf = (cluster: Cluster): AgentView[] => {
  const outcome = cluster.ask('n3', { type: 'status', consistency: 'leader' });
  return outcome.ok ? (outcome.result as StatusView).agents : [];
};

/** The reports of the log after an index, once each, in order. */
function saidAfter(cluster: Cluster, after: number, kind: string): { index: number; agent: string; host: string }[] {
  const reports = [...cluster.world.reports.values()].flat().filter((one) => one.index > after && one.kind === kind);
  const byIndex = new Map(reports.map(({ index, details }) => [index, details]));
  return [...byIndex]
    .map(([index, { agent, host }]) => ({ index, agent: String(agent), host: String(host) }))
    .sort((a, b) => a.index - b.index);
}

const rank = (agent: string): number => ['high', 'mid', 'low'].findIndex((name) => agent.startsWith(name));

test('when half of the nodes die at once, important agents answer first, all that fit run, and none moves when the dead return', () => {
  const settings = { startsPerNodeMax: 1 };
  const cluster = new Cluster(
    'storm',
    { nodes: 8, sites: 3, agentsMax, settings },
    { agents: 1, clients: 1, thinkMsMin: 500 },
  ).begin();
  const { world, simulation } = cluster;
  for (const each of [deploy('low', 17, 1, false), deploy('mid', 8, 5, false), deploy('high', 8, 9, true)])
    expect(cluster.ask('n3', each)).toMatchObject({ ok: true });
  const everybody = agentsOf(cluster).map(({ id }) => id);
  awaitSettled(world, everybody, 30_000);

  let lostLast: string[] = [];
  for (const node of doomed) {
    lostLast = agentsOf(cluster).flatMap(({ id, host }) => (host === node ? id : []));
    world.crash(node);
    world.runFor(250);
  }
  const active = (): AgentView[] => agentsOf(cluster).filter(({ status }) => status === 'active');
  const isUp = (): boolean => active().filter(({ id }) => id.startsWith('high')).length === 8;
  for (const startMs = world.nowMs; !isUp(); world.runFor(50)) expect(world.nowMs - startMs).toBeLessThan(3_000);
  world.runFor(5_000);
  const running = active();
  expect(running).toHaveLength(4 * agentsMax);
  const [lastDeath] = saidAfter(cluster, 0, 'memberDead').slice(-1);
  const again = saidAfter(cluster, lastDeath?.index ?? 0, 'agentActive').map(({ agent }) => agent);
  const answered = [...new Set(again)].filter((agent) => lostLast.includes(agent)).map(rank);
  expect(answered).toContain(0);
  expect(answered).toEqual([...answered].sort());

  const { index } = simulation.ledger;
  for (const node of doomed) world.restart(node);
  awaitSettled(world, everybody, 30_000);
  const hosts = new Map(agentsOf(cluster).map(({ id, host }) => [id, host]));
  for (const { id, host } of running) expect(hosts.get(id), id).toBe(host);
  const stayed = new Set(running.map(({ id }) => id));
  const moved = saidAfter(cluster, index, 'agentPlaced').filter(({ agent }) => !stayed.has(agent));
  for (const id of everybody) {
    const places = new Set(moved.filter(({ agent }) => agent === id).map(({ host }) => host));
    expect(places.size, id).toBe(stayed.has(id) ? 0 : 1);
  }
  cluster.finish();
});
