import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { unreachedKeptMs } from '../../../../node/kernel/membership/dialing.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Breaks the link between two nodes for good. Their connection is closed, so each suspects the other from then on. */
function breakLink({ world }: Cluster, one: string, other: string): void {
  world.cut(one, other);
  world.cut(other, one);
  world.network.reset(one, other);
  world.runFor(8_000);
}

function withSpares(nodes: number) {
  const cluster = new Cluster('broken link', { nodes }, { agents: 2 }).begin();
  cluster.world.runFor(3_000);
  const voters = () => cluster.simulation.ledger.voters;
  const [leaving = '', staying = '', third = ''] = voters().filter((node) => node !== cluster.leader);
  const spares = cluster.world.nodes.filter((node) => !voters().includes(node));
  const untilReplaced = () => cluster.world.runUntil(() => !voters().includes(leaving), 15_000, 'another voter');
  return { cluster, voters, leaving, staying, third, spares, untilReplaced };
}

describe('a learner with a broken link', () => {
  test('takes the vote of a dead voter', () => {
    const { cluster, voters, leaving, staying, spares, untilReplaced } = withSpares(6);
    breakLink(cluster, staying, spares[0] ?? '');
    cluster.world.crash(leaving);
    untilReplaced();
    expect(voters()).toContain(spares[0]);
  });

  test('takes the vote of a drained voter at the other end of that link', () => {
    const { cluster, voters, leaving, spares, untilReplaced } = withSpares(6);
    breakLink(cluster, leaving, spares[0] ?? '');
    cluster.ask(cluster.leader, { type: 'drain', node: leaving });
    untilReplaced();
    expect(voters()).toContain(spares[0]);
  });

  test.each([0, 1])('is passed over for one whose links work (%i)', (at) => {
    const { cluster, voters, leaving, staying, spares, untilReplaced } = withSpares(7);
    breakLink(cluster, staying, spares[at] ?? '');
    cluster.world.crash(leaving);
    untilReplaced();
    expect(voters()).toContain(spares[1 - at]);
  });

  test('gets no vote if a second link is broken', () => {
    const { cluster, voters, leaving, staying, third, spares } = withSpares(6);
    for (const voter of [staying, third]) breakLink(cluster, voter, spares[0] ?? '');
    cluster.world.crash(leaving);
    cluster.world.runFor(15_000);
    expect(voters()).not.toContain(spares[0]);
  });
});

/** Nodes without load, of which `one` and `other` do not lead. */
function withFollowers(parts: Partial<Plan> = {}) {
  const cluster = new Cluster('broken link', parts, { agents: 1 }).begin();
  const { world, leader, simulation } = cluster;
  world.runFor(3_000);
  cluster.workload.stop();
  const [one = '', other = '', third = ''] = world.nodes.filter((node) => node !== leader);
  const activeOf = (agent: string) => simulation.ledger.agents.get(agent)?.active;
  /** Fails unless the operation succeeds before any timeout could have passed. */
  const expectSoon = (node: string, operation: Operation): void => {
    const asked = world.request(node, operation);
    world.runUntil(() => asked.state !== 'waiting', 450, `the answer to ${operation.type}`);
    expect(asked.outcome).toMatchObject({ ok: true });
  };
  const read = (agent: string, node = leader): void => expectSoon(node, { type: 'state', agent, ttlMs: 30_000 });
  /** Some simulated preparations fail, so a move may take several attempts. */
  const move = (agent: string, target: string): void => {
    for (let attempt = 0; attempt < 5 && activeOf(agent)?.host !== target; attempt++)
      cluster.ask(leader, { type: 'migrate', agent, target });
    expect(activeOf(agent)?.host).toBe(target);
  };
  const deployOn = (host: string, agents: string[]): void => {
    for (const agent of agents) {
      cluster.ask(leader, deployment(agent));
      read(agent);
      move(agent, host);
    }
    world.runFor(500);
  };
  return { cluster, world, leader, one, other, third, activeOf, expectSoon, read, move, deployOn };
}

describe('a broken link between two followers', () => {
  const agents = ['a', 'b', 'c', 'd', 'e', 'f'];

  test.each(['state', 'history', 'output', 'mailbox', 'tasks'] as const)('is bypassed by a request for %s', (type) => {
    const { cluster, one, other, expectSoon, deployOn } = withFollowers();
    deployOn(other, ['a']);
    breakLink(cluster, one, other);
    expectSoon(one, { type, agent: 'a', ttlMs: 30_000 });
  });

  test("is bypassed by a call to a node's API, which ends when that node dies", () => {
    const { cluster, world, one, other, expectSoon } = withFollowers();
    breakLink(cluster, one, other);
    const call = { method: 'GET', url: '/', headers: {}, body: toBytes(''), address: '' } as const;
    const operation: Operation = { type: 'nodeCall', node: other, call, ttlMs: 30_000 };
    expectSoon(one, operation);
    const lost = world.request(one, operation);
    world.crash(other);
    world.runUntil(() => lost.state !== 'waiting', 1_000, 'the end of the call');
    expect(lost.outcome).toMatchObject({ error: { code: 'outcomeUnknown' } });
  });

  test('is bypassed by a backup', () => {
    const { cluster, one, other, deployOn } = withFollowers();
    deployOn(other, ['a']);
    breakLink(cluster, one, other);
    const outcome = cluster.ask(one, { type: 'backupBegin', partial: false, ttlMs: 5_000 });
    expect(outcome).toMatchObject({ result: { missing: [] } });
    const { backup } = (outcome as { result: { backup: string } }).result;
    expect(cluster.ask(one, { type: 'backupPiece', node: other, backup, agent: 'a', from: '' }).ok).toBe(true);
  });

  test('is bypassed by the cancellation of a task that waits for its key at the other end', () => {
    const { cluster, world, leader, one, other, deployOn } = withFollowers();
    deployOn(other, ['a']);
    breakLink(cluster, one, other);
    const tasks = Array.from({ length: 200 }, (_, serial) => {
      const payload = toBytes(JSON.stringify({ serial }));
      return world.request(one, { type: 'task', agent: 'a', task: `t${serial}`, key: 'k', payload, ttlMs: 30_000 });
    });
    const outcome = cluster.ask(leader, { type: 'taskCancel', agent: 'a', task: 't199', ttlMs: 5_000 });
    expect(outcome).toMatchObject({ result: { was: 'waiting' } });
    expect(tasks[199]?.outcome).toMatchObject({ error: { code: 'taskCancelled' } });
  });

  test('is no way for a drain', () => {
    const { cluster, world, leader, one, other, activeOf, deployOn } = withFollowers();
    deployOn(one, agents);
    breakLink(cluster, one, other);
    cluster.ask(leader, { type: 'drain', node: one });
    world.runUntil(() => agents.every((agent) => activeOf(agent)?.host !== one), 20_000, 'the moves');
  });

  test('does not hold up the drain of a replica when it keeps the agent on a drained host', () => {
    const { cluster, world, leader, one, other, activeOf, read } = withFollowers({ nodes: 6 });
    const barred = world.nodes.filter((node) => node !== one && node !== other);
    const affinities = barred.map((to) => ({ kind: 'node', to, weight: -100, required: true }) as const);
    cluster.ask(leader, deployment('a', { constraints: { affinities } }));
    read('a');
    breakLink(cluster, one, other);
    const { host = '', holders = [] } = activeOf('a') ?? {};
    const replica = holders.find((node) => node !== host && node !== leader) ?? '';
    for (const node of [host, replica]) cluster.ask(leader, { type: 'drain', node });
    world.runUntil(() => activeOf('a')?.holders.includes(replica) === false, 2_000, 'another holder');
    expect(activeOf('a')).toMatchObject({ host, holders: { length: 3 } });
  });

  test("makes an operator's move fail at once, and no longer than it is broken", () => {
    const { cluster, world, leader, one, other, move, deployOn } = withFollowers();
    deployOn(one, ['a']);
    breakLink(cluster, one, other);
    expect(cluster.ask(leader, { type: 'migrate', agent: 'a', target: other })).toMatchObject({
      error: { code: 'nodeNotEligible', message: expect.stringContaining('no connection') },
    });
    world.heal();
    world.runUntil(() => world.network.isConnected(one, other), 30_000, 'a new connection');
    world.runFor(5_000);
    move('a', other);
  });

  test('does not stay between a host and its replica', () => {
    const { cluster, world, leader, one, activeOf, deployOn } = withFollowers();
    deployOn(one, ['a']);
    const replica = activeOf('a')?.holders.find((node) => node !== one && node !== leader) ?? '';
    breakLink(cluster, one, replica);
    world.runFor(1_000);
    expect(activeOf('a')).toMatchObject({ host: one, holders: { length: 3 } });
    expect(activeOf('a')?.holders).not.toContain(replica);
  });

  test('delays no failover', () => {
    const { cluster, world, one, other, third, read, deployOn } = withFollowers();
    deployOn(third, agents);
    breakLink(cluster, one, other);
    world.crash(third);
    for (const agent of agents) read(agent);
  });

  test('delays no failover whose best node has just returned, and takes only few agents', () => {
    const { cluster, world, leader, one, other, third, activeOf } = withFollowers();
    const returning = world.nodes.at(-1) ?? '';
    const affinities = [third, returning].map((to, at) => ({ kind: 'node', to, weight: 100 - 40 * at }) as const);
    const many = Array.from({ length: 12 }, (_, at) => `a${at}`);
    for (const agent of many)
      cluster.ask(leader, deployment(agent, { strategy: 'affinity_based', constraints: { affinities } }));
    breakLink(cluster, one, other);
    world.crash(returning);
    world.runFor(500);
    world.restart(returning);
    world.runFor(3_000);
    expect(many.map((agent) => activeOf(agent)?.host)).toEqual(many.map(() => third));
    world.crash(third);
    world.runUntil(() => many.every((agent) => activeOf(agent)?.host !== third), 1_000, 'the failover');
  });

  test.each([true, false])(
    'delays no read that the leader passed on to a host that has died (broken: %s)',
    (isBroken) => {
      const { cluster, world, leader, one, other, read, deployOn } = withFollowers();
      deployOn(other, ['a']);
      if (isBroken) breakLink(cluster, one, other);
      world.network.slow(leader, other, 30);
      world.crash(other);
      world.runUntil(() => !world.network.isConnected(one, other), 100, 'the end of the connection');
      world.runFor(1);
      read('a', one);
    },
  );

  test('is known in a large cluster whose leader watches both ends', () => {
    const { cluster, world, leader, one, other, deployOn } = withFollowers({ nodes: 9 });
    expect([leader, one, other]).toEqual(['n1', 'n2', 'n3']);
    deployOn(one, ['a']);
    breakLink(cluster, one, other);
    for (let round = 0; round < 5; round++) {
      const outcome = cluster.ask(leader, { type: 'migrate', agent: 'a', target: other });
      expect(outcome).toMatchObject({ error: { code: 'nodeNotEligible' } });
      world.runFor(4_000);
    }
  });

  test("leaves the leader capacity for its own clients' requests", () => {
    const { cluster, world, leader, one, other, expectSoon, deployOn } = withFollowers();
    const many = Array.from({ length: limits.forwardsPendingMax / 256 }, (_, at) => `a${at}`);
    deployOn(other, many);
    breakLink(cluster, one, other);
    for (const agent of many)
      for (let count = 0; count < 256; count++)
        world.request(one, { type: 'query', agent, question: '', ttlMs: 30_000 });
    world.runFor(200);
    expectSoon(leader, { type: 'status' });
  });
});

describe('a broken link between two nodes of a large cluster that do not watch each other', () => {
  /** Agent `a` runs on `host`, and prefers `far` to all other nodes but that one. */
  function withFarNodes() {
    const parts = withFollowers({ nodes: 10 });
    const { cluster, leader, activeOf, read } = parts;
    const [host, far] = ['n3', 'n8'];
    const affinities = [host, far].map((to, at) => ({ kind: 'node', to, weight: 100 - 40 * at }) as const);
    cluster.ask(leader, deployment('a', { strategy: 'affinity_based', constraints: { affinities } }));
    read('a');
    expect([leader, activeOf('a')?.host]).toEqual(['n1', host]);
    return { ...parts, host, far };
  }

  test('is no way for a drain', () => {
    const { cluster, world, leader, host, far, activeOf } = withFarNodes();
    breakLink(cluster, host, far);
    cluster.ask(leader, { type: 'drain', node: host });
    world.runUntil(() => activeOf('a')?.host !== host, 20_000, 'the move');
    expect(activeOf('a')?.host).not.toBe(far);
  });

  test('is not assumed for a time in which the other end did not answer the leader either', () => {
    const { cluster, world, leader, host, far, move } = withFarNodes();
    const message = { type: 'unreached' as const, body: { nodes: [far] } };
    const { cluster: id } = (cluster.ask(leader, { type: 'status' }) as { result: { cluster: string } }).result;
    const cut = world.cut(far, leader);
    for (let second = 0; second < 7; second++) {
      if (second === 4) world.mend(cut);
      world.host(leader).feed({ type: 'message', from: host, cluster: id, message });
      world.runFor(1_000);
    }
    move('a', far);
  });

  test('is bypassed at once after two failed dials, until it is repaired', () => {
    const { cluster, world, host, far, read, move } = withFarNodes();
    breakLink(cluster, host, far);
    for (let count = 0; count < 2; count++) {
      expect(cluster.ask(far, { type: 'state', agent: 'a', ttlMs: 5_000 }).ok).toBe(true);
      world.runFor(3_000);
    }
    // The reads keep the link known for longer than an unused one is.
    for (let count = 0; count < 3; count++) {
      world.runFor(unreachedKeptMs / 2);
      read('a', far);
    }
    world.heal();
    world.runUntil(() => world.network.isConnected(host, far), 5_000, 'a new connection');
    world.runFor(4_000);
    move('a', far);
  });
});

test('a connection that carries nothing is closed, although other nodes reach its peer and TCP does not give up', () => {
  const network = { silenceMsMin: 900_000, silenceMsMax: 900_000 };
  const { world, leader } = new Cluster('black hole', { network }, { agents: 1 }).begin();
  world.runFor(3_000);
  const [one = '', other = ''] = world.nodes.filter((node) => node !== leader);
  const cuts = [world.cut(one, other), world.cut(other, one)];
  world.runFor(5_000);
  for (const cut of cuts) world.mend(cut);
  world.runFor(5_000);
  world.cut(one, other);
  world.cut(other, one);
  const isClosed = () => !world.network.isConnected(one, other) && !world.network.isConnected(other, one);
  expect(world.runUntil(isClosed, 12_000, 'the end of the connection')).toBeGreaterThan(6_000);
});

test('a connection is not closed again and again for a message that takes long on a slow connection', () => {
  const { world, one, other, deployOn } = withFollowers();
  deployOn(other, ['a']);
  world.network.throttle(one, { bytesPerMs: 20, backlogBytesMin: 65_536 });
  const payload = toBytes(JSON.stringify({ serial: 1 }).padEnd(250_000));
  const asked = world.request(one, { type: 'task', agent: 'a', task: 'large', payload, ttlMs: 60_000 });
  world.runUntil(() => asked.state !== 'waiting', 61_000, 'the answer');
  expect(asked.outcome).toMatchObject({ ok: true });
});

test('a request for an agent whose host is dead waits at its entry node', () => {
  const { cluster, world, leader, one, other, read } = withFollowers();
  const affinities = [{ kind: 'node', to: other, weight: 100, required: true } as const];
  cluster.ask(leader, deployment('bound', { constraints: { affinities } }));
  read('bound');
  world.crash(other);
  world.runFor(2_000);
  let forwards = 0;
  world.network.onFrame = (from, _to, type) => void (from === one && type === 'forward' && forwards++);
  const outcome = cluster.ask(one, { type: 'taskCancel', agent: 'bound', task: 'any', ttlMs: 5_000 });
  expect({ outcome, forwards }).toMatchObject({ outcome: { error: { code: 'agentNotReady' } }, forwards: 0 });
});

describe('a host that does not reach a majority of the replicas', () => {
  /** The agent runs on a follower, whose links to all other replicas have just broken. A task may wait for them. */
  function cutOffHost(nodes: number, holders: number, isBusy: boolean, apartMs = 0, required = false) {
    const { cluster, world, leader, one: host, activeOf, read } = withFollowers({ nodes });
    const affinities = [{ kind: 'node', to: host, weight: 100, required }] as const;
    cluster.ask(leader, { type: 'drain', node: leader });
    cluster.ask(leader, deployment('a', { holders, strategy: 'affinity_based', constraints: { affinities } }));
    read('a');
    cluster.ask(leader, { type: 'undrain', node: leader });
    const others = activeOf('a')?.holders.filter((node) => node !== host) ?? [];
    expect([cluster.leader, others.length, others.includes(leader)]).toEqual([leader, holders - 1, false]);
    for (const other of others) {
      world.runFor(apartMs);
      world.cut(host, other);
      world.cut(other, host);
      world.network.reset(host, other);
    }
    const payload = toBytes(JSON.stringify({ serial: 1 }));
    const task = isBusy
      ? world.request(host, { type: 'task', agent: 'a', task: 't', payload, ttlMs: 60_000 })
      : undefined;
    return { cluster, world, leader, host, task, active: () => activeOf('a') };
  }

  test('can be drained, although the move waits for a step that the other replica does not get', () => {
    const { cluster, world, leader, host, task, active } = cutOffHost(3, 2, true);
    cluster.ask(leader, { type: 'drain', node: host });
    world.runUntil(() => active()?.host === leader && task?.state !== 'waiting', 30_000, 'the move and the answer');
    expect(task?.outcome).toMatchObject({ ok: true });
  });

  test.each([true, false])('loses no replica when all nodes are drained (busy: %s)', (isBusy) => {
    const { world, leader, active } = cutOffHost(3, 2, isBusy);
    for (const node of world.nodes) world.request(leader, { type: 'drain', node });
    world.runFor(15_000);
    expect(active()?.holders).toHaveLength(2);
  });

  test('is drained by a planned move while its agent is idle', () => {
    const { cluster, world, leader, host, active } = cutOffHost(5, 3, false);
    cluster.ask(leader, { type: 'drain', node: host });
    world.runUntil(() => active()?.host !== host, 12_000, 'the move');
    const placed = world.reports.get(leader)?.findLast(({ kind }) => kind === 'agentPlaced');
    expect(placed?.text).toContain('is drained');
  });

  test.each([0, 1_500])(
    'loses its agent to a node that reaches them, also if the links break %i ms apart',
    (apartMs) => {
      const { world, host, task, active } = cutOffHost(5, 3, true, apartMs);
      world.runUntil(() => task?.state !== 'waiting', 10_000, 'the answer, before a recovery has timed out');
      expect([task?.outcome?.ok, active()?.host === host]).toEqual([true, false]);
    },
  );

  test('begins no series of epochs if no other node may take its agent', () => {
    const { world, leader, host } = cutOffHost(5, 3, true, 0, true);
    const placements = () => world.reports.get(leader)?.filter(({ kind }) => kind === 'agentPlaced').length ?? 0;
    const before = placements();
    world.runFor(20_000);
    expect(placements() - before).toBeLessThanOrEqual(2);
    expect(world.instances().filter(({ agent, node }) => agent === 'a' && node !== host)).toEqual([]);
  });
});
