import { describe, expect, test } from 'vitest';
import type { Plan } from '../../../../node/agents/model/plan.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { StatusView } from '../../../../node/kernel/interface/views.ts';
import { Cluster, deployment } from '../../cluster.ts';

const quiet = { agents: 1, clients: 1, thinkMsMin: 500, thinkMsMax: 1_000 };

const deploy = (name: string, count: number, more: Partial<Extract<Operation, { type: 'deploy' }>>) =>
  deployment(name, { count, ...more });

function ask(cluster: Cluster, operation: Operation): unknown {
  const outcome = cluster.ask(cluster.leader, operation);
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return outcome.result;
}

const status = (cluster: Cluster): StatusView => ask(cluster, { type: 'status', consistency: 'leader' }) as StatusView;

describe('preempted agents', () => {
  test('preempted agents wait without further events while what they need is taken everywhere', () => {
    const cluster = new Cluster('port', { nodes: 3, agentsMax: 20 }, quiet).begin();
    const { world } = cluster;
    const constraints = { ports: [80] };
    ask(cluster, deploy('high', 1, { priority: 9, preempts: true, constraints }));
    ask(cluster, deploy('low', 2, { priority: 3, constraints }));
    const host = status(cluster).agents.find(({ id }) => id === 'high')?.host ?? '';
    world.crash(host);
    world.runFor(15_000);
    const { agents, index } = status(cluster);
    expect(agents.find(({ id }) => id === 'high')?.status).toBe('active');
    expect(agents.filter(({ reason }) => /was preempted by high, and no node can take it/.test(reason))).toHaveLength(
      1,
    );
    world.runFor(10_000);
    expect(status(cluster).index).toBe(index);
    world.restart(host);
    cluster.finish();
  });

  test('preempted agents do not delay the drain of their former node', () => {
    const settings = { drainMovesMax: 2 };
    const cluster = new Cluster('drain', { nodes: 3, agentsMax: 6, settings }, quiet).begin();
    const { world } = cluster;
    const node = world.nodes.find((one) => one !== cluster.leader) ?? '';
    const constraints = { affinities: [{ kind: 'node', to: node, weight: 100, required: true } as const] };
    ask(cluster, deploy('low', 2, { priority: 1, constraints }));
    ask(cluster, deploy('fill', 18 - status(cluster).agents.length, { priority: 9 }));
    world.runFor(3_000);
    ask(cluster, deploy('high', 2, { priority: 7, preempts: true }));
    world.runFor(3_000);
    const elsewhere = status(cluster).agents.filter(({ id, host }) => id.startsWith('fill') && host !== node);
    for (const { id } of elsewhere.slice(0, 8)) ask(cluster, { type: 'delete', agent: id });
    ask(cluster, { type: 'drain', node });
    world.runFor(20_000);
    expect(status(cluster).nodes.find(({ id }) => id === node)?.drain).toMatchObject({ done: true, agents: 0 });
    ask(cluster, { type: 'undrain', node });
    cluster.finish();
  });
});

test('an important agent can leave a draining node by preempting others', () => {
  const cluster = new Cluster('drained', { nodes: 3, agentsMax: 3 }, quiet).begin();
  const { world } = cluster;
  ask(cluster, deploy('high', 1, { priority: 9, preempts: true }));
  ask(cluster, deploy('fill', 9 - status(cluster).agents.length, {}));
  world.runFor(3_000);
  // There is no capacity at all: these agents wait, where a single one would be refused.
  expect(cluster.ask(cluster.leader, deploy('one', 1, {}))).toMatchObject({ error: { code: 'agentUnplaceable' } });
  ask(cluster, deploy('pair', 2, { together: true }));
  const never = deploy('never', 2, { together: true, capabilities: ['tape-drive'] });
  expect(cluster.ask(cluster.leader, never)).toMatchObject({ error: { code: 'agentUnplaceable' } });
  const host = (): string => status(cluster).agents.find(({ id }) => id === 'high')?.host ?? '';
  const node = host();
  ask(cluster, { type: 'drain', node });
  world.runUntil(() => host() !== node, 10_000, 'the important agent leaves');
  world.runFor(3_000);
  expect(status(cluster).agents.find(({ id }) => id === 'high')?.status).toBe('active');
  ask(cluster, { type: 'undrain', node });
  ask(cluster, { type: 'delete', agent: 'pair-1' });
  ask(cluster, { type: 'delete', agent: 'pair-2' });
  cluster.finish();
});

test('an important agent finds capacity among ordinary ones, and an equally important one does not', () => {
  const cluster = new Cluster('ordinary', { nodes: 3, agentsMax: 3 }, quiet).begin();
  ask(cluster, deploy('fill', 9 - status(cluster).agents.length, {}));
  cluster.world.runFor(3_000);
  ask(cluster, deploy('high', 1, { priority: 9, preempts: true }));
  const refused = cluster.ask(cluster.leader, deploy('same', 1, { priority: 5, preempts: true }));
  expect(refused).toMatchObject({ ok: false, error: { code: 'agentUnplaceable' } });
  const planned = (more: object) =>
    ask(cluster, {
      type: 'plan',
      consistency: 'leader',
      asked: { kind: 'deploy', deploy: { ...deploy('x', 2, more), builtin: undefined } },
    } as unknown as Operation) as Plan;
  const { moves, unplaced } = planned({ priority: 9, preempts: true });
  expect(moves.map(({ agent, reason }) => [agent, /would be preempted/.test(reason)])).toEqual([
    ['x-1', true],
    ['x-2', true],
  ]);
  expect(unplaced).toHaveLength(2);
  ask(cluster, { type: 'delete', agent: 'fill-1' });
  expect(planned({ together: true })).toMatchObject({ moves: [], unplaced: [{ agent: 'x-1' }, { agent: 'x-2' }] });
  cluster.world.runFor(3_000);
  expect(status(cluster).agents.find(({ id }) => id === 'high')?.status).toBe('active');
  cluster.finish();
});

test('a container agent preempts only on a node whose container engine answers', () => {
  const cluster = new Cluster('engines', { nodes: 3, perMachine: 1 }, { agents: 1, clients: 0 });
  const { world } = cluster;
  const image = 'container:talk:1';
  for (const node of ['n1', 'n2']) world.host(node).profile.capabilities.push(image, 'edge');
  cluster.begin();
  const constraints = { ports: [80] };
  ask(cluster, deploy('boxed', 1, { capabilities: [image], priority: 9, preempts: true, constraints }));
  ask(cluster, deploy('low', 1, { capabilities: ['edge'], priority: 0, constraints }));
  const other = cluster.hostOf('low');
  world.host(other).stopEngine();
  world.runFor(2_000);
  const preempted: string[] = [];
  world.watch({ reported: (_node, { details }) => void preempted.push(...((details['gaveWay'] as string[]) ?? [])) });
  world.host(cluster.hostOf('boxed')).stopEngine();
  world.runFor(2_000);
  expect(preempted).toEqual([]);
  world.host(other).startEngine();
  const boxed = () => status(cluster).agents.find(({ id }) => id === 'boxed');
  world.runFor(4_000);
  expect(boxed()).toMatchObject({ host: other, status: 'active' });
  expect(preempted).toContain('low');
});

test('the second of two important agents preempts after the first has taken the last capacity', () => {
  const cluster = new Cluster('last room', { nodes: 1, agentsMax: 3 }, { agents: 1, clients: 0 }).begin();
  cluster.ask('n1', deploy('low', 1, { priority: 0 }));
  cluster.world.request('n1', deploy('high', 2, { priority: 9, preempts: true }));
  const running = () => cluster.world.instances().filter(({ agent }) => agent.startsWith('high'));
  cluster.world.runUntil(() => running().length === 2, 3_000, 'both important agents run');
});

describe('a port that passes from one agent to another', () => {
  /** A follower runs the agent `low`. Notes the starts and stops on that node from then on. */
  function withTakenPort() {
    const settings = { compactEntries: 4, keptEntries: 0 };
    const cluster = new Cluster('order', { nodes: 3, settings }, { agents: 1, clients: 0 }).begin();
    const node = cluster.world.nodes.find((one) => one !== cluster.leader) ?? '';
    const constraints = { ports: [80], affinities: [{ kind: 'node', to: node, weight: 1, required: true } as const] };
    ask(cluster, deploy('low', 1, { priority: 1, constraints }));
    const effects: string[] = [];
    cluster.world.watch({
      did(at, effect) {
        if (at === node && (effect.type === 'startAgent' || effect.type === 'stopAgent'))
          effects.push(`${effect.type} ${effect.agent}`);
      },
    });
    return { cluster, node, effects, high: deploy('high', 1, { priority: 9, preempts: true, constraints }) };
  }

  test('a node stops a preempted agent before it starts the other one', () => {
    const { cluster, effects, high } = withTakenPort();
    ask(cluster, high);
    expect(effects).toEqual(['stopAgent low', 'startAgent high']);
  });

  test('a node that installs a snapshot stops agents before it starts others', () => {
    const { cluster, node, effects, high } = withTakenPort();
    const { world, leader } = cluster;
    const cut = world.partition([[node]]);
    world.request(leader, { type: 'delete', agent: 'low' });
    world.runFor(20);
    world.request(leader, high);
    for (let i = 0; i < 12; i++) ask(cluster, { type: 'kvPut', key: `k${i}`, value: new Uint8Array() });
    world.mend(cut);
    world.runUntil(() => effects.length >= 2, 5_000);
    expect(effects).toEqual(['stopAgent low', 'startAgent high']);
  });
});
