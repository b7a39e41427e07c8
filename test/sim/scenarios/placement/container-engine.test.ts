import { expect, test } from 'vitest';
import type { AgentView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { Cluster } from '../../cluster.ts';

const image = 'container:talk:1';
/** Few tasks, because the events of these tests take long. */
const quiet = { agents: 1, clients: 1, thinkMsMin: 500, thinkMsMax: 1_000 };

const settings = { rebalanceEveryMs: 1_000, rebalanceCalmMs: 2_000, rebalanceCoolDownMs: 2_000 };

/** Agents in containers, on the first two of five nodes. */
function clusterWithContainers(count: number, perMachine = 1): Cluster {
  const cluster = new Cluster('container engine', { perMachine, settings }, quiet);
  const { world } = cluster;
  for (const node of ['n1', 'n2']) world.host(node).profile.capabilities.push(image);
  cluster.begin();
  const deploy = { type: 'deploy', agentType: 'counter', name: 'boxed', strategy: 'least_loaded', holders: 3 } as const;
  expect(cluster.ask('n1', { ...deploy, capabilities: [image], count })).toMatchObject({ ok: true });
  const areActive = (): boolean => views(cluster).every(({ status }) => status === 'active');
  world.runUntil(areActive, 30_000, 'that the agents are active');
  return cluster;
}

function views(cluster: Cluster): AgentView[] {
  const outcome = cluster.ask('n3', { type: 'status', consistency: 'leader' });
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return (outcome.result as StatusView).agents.filter(({ id }) => id.startsWith('boxed'));
}

const viewOf = (cluster: Cluster): AgentView => views(cluster)[0] as AgentView;

test('agents in containers leave a node whose container engine is down, and do not return before it answers', () => {
  const cluster = clusterWithContainers(4);
  const { world } = cluster;
  const hosts = () => new Set(views(cluster).map(({ host }) => host));
  expect(hosts()).toEqual(new Set(['n1', 'n2']));
  world.host('n1').stopEngine();
  world.runUntil(() => !hosts().has('n1'), 10_000, 'that the agents move');
  expect(views(cluster).map(({ reason }) => reason)).toContain('the container engine of n1 does not answer');
  // Long enough for a rebalance.
  for (let s = 0; s < 20; s++) {
    world.runFor(1_000);
    expect(hosts()).toEqual(new Set(['n2']));
  }
  world.host('n1').startEngine();
  world.runUntil(() => hosts().has('n1'), 60_000, 'that the nodes are evenly full again');
  cluster.finish();
});

test('an agent in a container waits on its node when no other container engine answers', () => {
  const cluster = clusterWithContainers(1);
  const { world } = cluster;
  const { host = '', epoch } = viewOf(cluster);
  for (const node of [host === 'n1' ? 'n2' : 'n1', host]) {
    world.host(node).stopEngine();
    world.runFor(5_000);
  }
  const reason = `the container engine of ${host} does not answer`;
  expect(viewOf(cluster)).toMatchObject({ host, epoch, status: 'recovering', reason });
  const explained = cluster.ask('n3', { type: 'explain', agent: viewOf(cluster).id, consistency: 'leader' });
  expect(explained).toMatchObject({ ok: true, result: { text: `it waits on ${host}: ${reason}` } });
  world.host(host).startEngine();
  world.runUntil(() => viewOf(cluster).status === 'active', 10_000, 'that the agent is active again');
  expect(viewOf(cluster)).toMatchObject({ host, epoch });
  cluster.finish();
});

test('an agent in a container does not move to another node of the same machine', () => {
  const cluster = clusterWithContainers(1, 2);
  const { world } = cluster;
  const { host = '', epoch } = viewOf(cluster);
  world.host(host).stopEngine();
  world.runFor(10_000);
  expect(viewOf(cluster)).toMatchObject({ host, epoch });
  cluster.finish();
});
