import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { NodeView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { Cluster, deployment } from '../../cluster.ts';

const statusOf = (cluster: Cluster, at: string): StatusView => {
  const outcome = cluster.ask(at, { type: 'status', consistency: 'leader' });
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return outcome.result as StatusView;
};

const viewOf = (cluster: Cluster, node: string): NodeView =>
  statusOf(cluster, cluster.world.running.find((one) => one !== node) ?? '').nodes.find(
    ({ id }) => id === node,
  ) as NodeView;

function until(cluster: Cluster, what: string, isTrue: () => boolean, withinMs = 20_000): void {
  const { world } = cluster;
  const endMs = world.nowMs + withinMs;
  while (!isTrue()) {
    if (world.nowMs > endMs) throw world.failure(`not within ${withinMs} ms: ${what}`);
    world.runFor(100);
  }
}

const untilDone = (cluster: Cluster, node: string): void =>
  until(cluster, `${node} is drained`, () => viewOf(cluster, node).drain?.done === true);

const told = (cluster: Cluster, kind: string): string[] => {
  const reports = [...cluster.world.reports.values()].flat().filter((report) => report.kind === kind);
  return [...new Set(reports.map(({ text }) => text))];
};

const picky = deployment('picky', { capabilities: ['gpu>=2'] });

/** An agent that needs what all other nodes have, and the only node that may take it. */
function withPicky(seed: string): { cluster: Cluster; host: string; asked: string } {
  const cluster = new Cluster(seed).begin();
  const [gpu1 = '', without = '', gpu2 = '', , gpu3 = ''] = cluster.world.nodes;
  expect(cluster.ask(without, picky)).toMatchObject({ ok: true });
  for (const node of [gpu2, gpu3]) expect(cluster.ask(without, { type: 'drain', node })).toMatchObject({ ok: true });
  until(cluster, 'the agent is on the first', () => cluster.hostOf('picky') === gpu1);
  return { cluster, host: gpu1, asked: without };
}

describe('a node that an operator drains', () => {
  test('a drained node hands over agents, states and leadership under load, and gets agents again after the undo', () => {
    const cluster = new Cluster('drain').begin();
    const { world, leader } = cluster;
    const [other = ''] = world.nodes.filter((node) => node !== leader);
    expect(cluster.ask(other, { type: 'migrate', agent: cluster.agents[0] ?? '', target: leader }).ok).toBe(true);
    const refusals = cluster.refusals();
    const drained = cluster.ask(other, { type: 'drain', node: leader });
    expect(drained).toMatchObject({
      ok: true,
      result: { node: { id: leader, status: 'draining', drain: { done: false } } },
    });
    untilDone(cluster, leader);
    expect(refusals).toEqual([]);
    const view = viewOf(cluster, leader);
    expect(view).toMatchObject({ leader: false, agents: 0, drain: { agents: 0, states: 0, waitsFor: [] } });
    expect(world.instances().filter(({ node }) => node === leader)).toEqual([]);
    for (const { holders } of statusOf(cluster, other).agents) expect(holders).not.toContain(leader);
    // All five vote, and there is no sixth node.
    expect(view.drain?.kept.join()).toMatch(/its vote, because no other node can take it; 4 others/);
    const refused = cluster.ask(other, { type: 'migrate', agent: cluster.agents[0] ?? '', target: leader });
    expect(refused).toMatchObject({
      ok: false,
      error: { code: 'nodeNotEligible', message: expect.stringMatching(/draining/) },
    });
    cluster.progress(20, 10_000);

    // Switching the node off makes no difference to any agent.
    world.crash(leader);
    world.restart(leader);
    until(cluster, 'it is back, and drains', () =>
      told(cluster, 'memberJoined').includes(`${leader} joined, and is drained as before`),
    );
    until(cluster, 'it is reached again', () => viewOf(cluster, leader).status === 'draining');
    expect(cluster.ask(other, { type: 'undrain', node: leader })).toMatchObject({ ok: true });
    const { status, drain } = viewOf(cluster, leader);
    expect([status, drain]).toEqual(['active', undefined]);
    expect(cluster.ask(other, { type: 'migrate', agent: cluster.agents[0] ?? '', target: leader }).ok).toBe(true);
    expect(cluster.ask(other, { type: 'undrain', node: leader })).toMatchObject({ ok: true });
    cluster.finish();
  });

  test('other agents leave a drained node while one is at a long task', () => {
    const cluster = new Cluster(
      'a long task',
      { settings: { drainMovesMax: 1 } },
      { agents: 3, ttlMs: 10_000 },
    ).begin();
    const { world, leader } = cluster;
    const [node = '', other = ''] = world.nodes.filter((one) => one !== leader);
    for (const agent of cluster.agents) cluster.ask(other, { type: 'migrate', agent, target: node });
    const [first = ''] = cluster.agents;
    const instance = () => world.instances().find((one) => one.agent === first && one.node === node);
    // A task that has begun already would be a short one.
    until(cluster, 'it has arrived, and is idle', () => instance() !== undefined && instance()?.task === undefined);
    const epoch = instance()?.epoch ?? 0;
    world.host(node).runner?.slow(first, epoch, 1e9);
    until(cluster, 'it is at a long task', () => instance()?.task !== undefined);
    expect(cluster.ask(other, { type: 'drain', node })).toMatchObject({ ok: true });
    const there = (): string[] => world.instances().flatMap((one) => (one.node === node ? [one.agent] : []));
    until(cluster, 'the others have gone', () => there().length === 1, 5_000);
    expect(there()).toEqual([first]);
    expect(viewOf(cluster, node).drain?.waitsFor.join()).toMatch(/waits for task "task-\d+" to end/);
    world.host(node).failAgent(first, epoch, 'it is enough');
    untilDone(cluster, node);
    cluster.ask(other, { type: 'undrain', node });
    cluster.finish();
  });

  test('a drained node is replaced as a voter before it stops voting', () => {
    const cluster = new Cluster('votes', { nodes: 6 }).begin();
    const { world } = cluster;
    until(cluster, 'five vote', () => statusOf(cluster, 'n1').nodes.filter(({ voter }) => voter).length === 5);
    const voter = statusOf(cluster, 'n1').nodes.find((node) => node.voter && !node.leader)?.id ?? '';
    expect(cluster.ask('n1', { type: 'drain', node: voter })).toMatchObject({ ok: true });
    const counts = new Set<number>();
    until(cluster, 'it is done', () => {
      counts.add(cluster.simulation.ledger.voters.length);
      return viewOf(cluster, voter).drain?.done === true;
    });
    expect([...counts].every((count) => count >= 5)).toBe(true);
    expect(viewOf(cluster, voter)).toMatchObject({ voter: false, drain: { kept: [] } });
    expect(world.nodes.filter((node) => cluster.simulation.ledger.voters.includes(node))).toHaveLength(5);
    cluster.ask('n1', { type: 'undrain', node: voter });
    cluster.finish();
  });

  test('a drain can be undone before the log has it', () => {
    const cluster = new Cluster('undone at once').begin();
    const { world, leader } = cluster;
    const [node = '', other = ''] = world.nodes.filter((one) => one !== leader);
    const asked = [world.request(other, { type: 'drain', node }), world.request(other, { type: 'undrain', node })];
    world.runUntil(() => asked.every(({ outcome }) => outcome?.ok === true), 5_000, 'both answers');
    expect(told(cluster, 'drainBegun')).toHaveLength(1);
    expect(viewOf(cluster, node)).toMatchObject({ status: 'active', drain: undefined });
    // Nothing is left to undo, which is the desired state.
    expect(cluster.ask(other, { type: 'undrain', node })).toMatchObject({ ok: true });
    cluster.finish();
  });

  test('the next leader continues a drain when the leader dies', () => {
    const cluster = new Cluster('leader dies', {}, { agents: 4 }).begin();
    const { world, leader } = cluster;
    const node = world.nodes.find((one) => one !== leader) ?? '';
    cluster.ask(node, { type: 'drain', node });
    world.crash(leader);
    untilDone(cluster, node);
    expect(world.instances().filter((one) => one.node === node)).toEqual([]);
    world.restart(leader);
    cluster.ask(node, { type: 'undrain', node });
    cluster.finish();
  });

  test('a drain says what it waits for, also after its deadline; the agent continues where it is', () => {
    const { cluster, host, asked } = withPicky('stuck');
    cluster.ask(asked, { type: 'drain', node: host, deadlineMs: 2_000 });
    until(cluster, 'it is overdue', () => viewOf(cluster, host).drain?.overdue === true);
    const { drain } = viewOf(cluster, host);
    expect(drain).toMatchObject({ done: false, agents: 1 });
    const why = drain?.waitsFor.find((one) => one.startsWith('agent picky')) ?? '';
    expect(why).toMatch(/^agent picky: no other node can take it: /);
    expect(why).toMatch(/n2 lacks capability gpu>=2/);
    expect(why).toMatch(/n3 is draining/);
    expect(told(cluster, 'drainOverdue').join()).toMatch(/n1 was not drained in time: .*agent picky/);
    expect(cluster.hostOf('picky')).toBe(host);
    cluster.ask(asked, { type: 'undrain', node: 'n3' });
    untilDone(cluster, host);
    expect(cluster.hostOf('picky')).toBe('n3');
    for (const node of [host, 'n5']) cluster.ask(asked, { type: 'undrain', node });
    expect(cluster.ask(asked, { type: 'delete', agent: 'picky' }).ok).toBe(true);
    cluster.finish();
  });

  test('the drain of a replica ends although the agent cannot leave its drained host', () => {
    const cluster = new Cluster('stuck host').begin();
    expect(cluster.ask('n1', deployment('bound', { capabilities: ['npu'] }))).toMatchObject({ ok: true });
    const holders = () => statusOf(cluster, 'n1').agents.find(({ id }) => id === 'bound')?.holders ?? [];
    const [host = '', replica = ''] = holders();
    for (const node of [host, replica]) cluster.ask('n1', { type: 'drain', node });
    untilDone(cluster, replica);
    expect(holders()).toHaveLength(3);
    expect(holders()).not.toContain(replica);
    expect(cluster.hostOf('bound')).toBe(host);
  });
});

describe('a drain beside a member that the leader does not hear, and the others do', () => {
  /** Cuts the link between the leader and a node until the leader counts that node as silent. */
  function silence({ world, leader }: Cluster, node: string): void {
    world.cut(node, leader);
    world.cut(leader, node);
    world.runFor(12_000);
  }

  test('the drain does not wait for that member to take its vote', () => {
    const cluster = new Cluster('silent 6', { nodes: 6 }, { agents: 3 }).begin();
    const { world, leader } = cluster;
    world.runFor(3_000);
    const { voters } = cluster.simulation.ledger;
    const node = voters.find((one) => one !== leader) ?? '';
    silence(cluster, world.nodes.find((one) => !voters.includes(one)) ?? '');
    cluster.ask(leader, { type: 'drain', node });
    until(cluster, 'the drain is done', () => told(cluster, 'drainDone').length > 0);
    expect(told(cluster, 'memberDead')).toEqual([]);
  });

  test('the drain leaves a state in place whose other replicas are a majority without that member', () => {
    const cluster = new Cluster('silent among five', {}, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    cluster.ask(leader, deployment('wide', { holders: 5 }));
    world.runFor(4_000);
    const [node = '', silent = ''] = world.nodes.filter((one) => one !== leader && one !== cluster.hostOf('wide'));
    silence(cluster, silent);
    cluster.ask(leader, { type: 'drain', node });
    until(cluster, 'the drain is done', () => told(cluster, 'drainDone').length > 0);
  });

  test('the next leader does not count a member that has not answered it yet', () => {
    const cluster = new Cluster('lead', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const [next = '', silent = ''] = world.nodes.filter((one) => one !== leader);
    cluster.ask(leader, { type: 'migrate', agent: cluster.agents[0] ?? '', target: next });
    world.runFor(3_000);
    world.setDiskTrouble(silent, 'hung');
    cluster.ask(leader, { type: 'kvPut', key: 'any', value: new Uint8Array(1) });
    world.runFor(12_000);
    cluster.ask(leader, { type: 'drain', node: leader });
    world.runFor(10_000);
    expect([cluster.leader, told(cluster, 'drainDone')]).toEqual([next, []]);
  });

  test('a stopping leader leaves at its deadline, although the next one does not know by then who is silent', () => {
    const cluster = new Cluster('lead', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const [next = '', silent = ''] = world.nodes.filter((one) => one !== leader);
    cluster.ask(leader, { type: 'setTimeouts', profile: 'wan' });
    cluster.ask(leader, { type: 'migrate', agent: cluster.agents[0] ?? '', target: next });
    world.runFor(3_000);
    world.setDiskTrouble(silent, 'hung');
    cluster.ask(leader, { type: 'kvPut', key: 'any', value: new Uint8Array(1) });
    world.runFor(12_000);
    world.stop(leader);
    world.runUntil(() => world.host(leader).state === 'off', 9_000, `${leader} is gone`);
    expect(world.exits.at(-1)?.reason).toBe('it left');
    expect(told(cluster, 'drainOverdue')).toEqual([expect.stringContaining('only 1 other voters remain')]);
  });

  test('the drain does not count that member towards the majority without the node', () => {
    const cluster = new Cluster('silent voter', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const [node = '', silent = ''] = world.nodes.filter((one) => one !== leader);
    cluster.ask(leader, { type: 'migrate', agent: cluster.agents[0] ?? '', target: leader });
    silence(cluster, silent);
    cluster.ask(leader, { type: 'drain', node });
    world.runFor(2_000);
    expect(statusOf(cluster, leader).nodes.find(({ id }) => id === node)?.drain).toMatchObject({
      done: false,
      waitsFor: [
        expect.stringMatching(/^the state of .*: no other node can take it, and its other holders are no majority/),
        expect.stringMatching(/^its vote: only 1 other voters remain/),
      ],
    });
  });
});

describe('the agents of a draining node', () => {
  test('agents go to any node once their group no longer needs what only the draining node has', () => {
    const cluster = new Cluster('loosened').begin();
    const [gpu1 = '', asked = '', gpu2 = '', other = '', gpu3 = ''] = cluster.world.nodes;
    const web = (capabilities: string[]): Operation => ({
      type: 'setGroup',
      group: 'web',
      agentType: 'counter',
      replicas: 1,
      strategy: 'least_loaded',
      capabilities,
      holders: 3,
    });
    for (const node of [gpu2, gpu3]) expect(cluster.ask(asked, { type: 'drain', node }).ok).toBe(true);
    expect(cluster.ask(asked, web(['gpu>=2'])).ok).toBe(true);
    const answersOn = (nodes: string[]) => (): boolean =>
      statusOf(cluster, asked).agents.some(
        ({ id, host = '', status }) => id === 'web-1' && nodes.includes(host) && status === 'active',
      );
    until(cluster, 'the agent answers', answersOn([gpu1]));
    cluster.ask(asked, { type: 'drain', node: gpu1 });
    cluster.world.runFor(5_000);
    expect(viewOf(cluster, gpu1).drain?.waitsFor.join()).toMatch(/agent web-1: no other node can take it/);
    expect(cluster.ask(asked, web([])).ok).toBe(true);
    until(cluster, 'the agent has left', answersOn([asked, other]));
    for (const node of [gpu1, gpu2, gpu3]) cluster.ask(asked, { type: 'undrain', node });
    expect(cluster.ask(asked, { type: 'deleteGroup', group: 'web' }).ok).toBe(true);
    cluster.finish();
  });

  test('agents are spread over equal nodes, and each decision has a reason', () => {
    const cluster = new Cluster('spread', { nodes: 3 }, { agents: 12 }).begin();
    const { world, leader } = cluster;
    const [node = '', other = ''] = world.nodes.filter((one) => one !== leader);
    cluster.ask(other, { type: 'drain', node });
    untilDone(cluster, node);
    const { agents } = statusOf(cluster, other);
    const moved = agents.filter(({ reason }) => reason === `its host ${node} is drained`);
    expect(moved.length).toBeGreaterThan(1);
    const counts = [leader, other].map((host) => agents.filter((agent) => agent.host === host).length);
    expect(counts).toEqual([6, 6]);
    for (const { host, decision } of moved) expect(decision?.ranked[0]?.node).toBe(host);
    cluster.ask(other, { type: 'undrain', node });
    cluster.finish();
  });

  test.each([3, 5])('agents do not wait for one among them that never runs, of %i nodes', (nodes) => {
    const cluster = new Cluster(`bad ${nodes}`, { nodes }, { agents: 3 }).begin();
    const { world, leader } = cluster;
    const bad = deployment('bad');
    const fail = (): void => {
      for (const { node, agent, epoch } of world.instances()) {
        if (agent === 'bad') world.host(node).failAgent('bad', epoch, 'it cannot start');
      }
      if (!isOver) world.timeline.after(1, fail);
    };
    let isOver = false;
    fail();
    expect(cluster.ask(leader, bad)).toMatchObject({ ok: true });
    const { agents } = cluster.simulation.ledger;
    const holds = (one: string): boolean => agents.get('bad')?.placement?.holders.includes(one) === true;
    until(cluster, 'it waits long', () => (told(cluster, 'agentCrashLooping').at(-1) ?? '').includes('6 times'));
    const node = world.nodes.find((one) => one !== leader && holds(one)) ?? '';
    const asked = world.nodes.find((one) => one !== node) ?? '';
    cluster.ask(asked, { type: 'drain', node });
    until(cluster, `${node} is drained`, () => viewOf(cluster, node).drain?.done === true, 4_000);
    expect(agents.get('bad')?.active).toBeUndefined();
    expect(agents.get('bad')?.placement?.host).not.toBe(node);
    isOver = true;
    cluster.ask(asked, { type: 'undrain', node });
    expect(cluster.ask(asked, { type: 'delete', agent: 'bad' }).ok).toBe(true);
    cluster.finish();
  });
});

describe('a node that is asked to stop', () => {
  test('a stopping node is drained first, and leaves with nothing left', () => {
    const cluster = new Cluster('stops').begin();
    const { world } = cluster;
    const node = cluster.hostOf(cluster.agents[0] ?? '');
    world.stop(node);
    world.runUntil(() => world.host(node).state === 'off', 5_000, `${node} is gone`);
    expect(world.exits.at(-1)).toMatchObject({ node, code: 0, reason: 'it left' });
    expect(told(cluster, 'drainDone')).toEqual([expect.stringMatching(`^${node} is drained`)]);
    expect(told(cluster, 'memberDead')).toEqual([]);
    world.restart(node);
    cluster.settle();
    // The request to stop ended with that start.
    const { status, drain } = viewOf(cluster, node);
    expect([status, drain]).toEqual(['active', undefined]);
    cluster.finish();
  });

  test('a stopping node stays when the stop is undone, and reports what it waits for and that it stays', () => {
    const { cluster, host, asked } = withPicky('stop undone');
    cluster.world.stop(host);
    until(
      cluster,
      'it says what it waits for',
      () => told(cluster, 'stopWaits').some((text) => /agent picky/.test(text)),
      4_000,
    );
    expect(cluster.ask(asked, { type: 'undrain', node: host })).toMatchObject({ ok: true });
    cluster.world.runFor(15_000);
    expect(cluster.world.host(host).state).toBe('running');
    expect(told(cluster, 'stopUndone')).toHaveLength(1);
    expect(cluster.hostOf('picky')).toBe(host);
    for (const node of ['n3', 'n5']) cluster.ask(asked, { type: 'undrain', node });
    expect(cluster.ask(asked, { type: 'delete', agent: 'picky' }).ok).toBe(true);
    cluster.finish();
  });

  test('the next leader activates at once the agents that lose a stopping leader as a replica', () => {
    // The report of a host would be repeated only after this time.
    const cluster = new Cluster('handover', { nodes: 5, settings: { holderRetryMs: 3_000 } }, { agents: 5 }).begin();
    const { world, leader } = cluster;
    world.runFor(3_000);
    const { agents } = cluster.simulation.ledger;
    world.stop(leader);
    world.runUntil(() => cluster.leader !== leader, 2_000, 'another leader');
    const isActive = () => agents.values().every(({ placement, active }) => placement?.epoch === active?.epoch);
    world.runUntil(isActive, 300, 'every agent is active');
  });

  test.each([4, 7])('a stopping node among %i learns that it has left, although it no longer votes', (nodes) => {
    const cluster = new Cluster('left learner', { nodes }, { agents: 2 }).begin();
    const { world, leader } = cluster;
    world.runFor(3_000);
    for (const node of [world.nodes.findLast((one) => one !== leader) ?? '', leader]) {
      world.stop(node);
      world.runUntil(() => world.host(node).state === 'off', 9_000, `${node} is gone`);
      expect(world.exits.at(-1)?.reason).toBe('it left');
      expect(world.reports.get(node)?.map(({ kind }) => kind)).not.toContain('quorumLost');
      world.restart(node);
      cluster.settle();
    }
    cluster.finish();
  });

  test('a stopping node stays when it applies the stop and its undo together', () => {
    const cluster = new Cluster('undone in one step').begin();
    const { world, leader } = cluster;
    const node = world.nodes.find((one) => one !== leader) ?? '';
    cluster.ask(leader, { type: 'migrate', agent: cluster.agents[0] ?? '', target: node });
    const held = world.network.cut([[leader, node]], true);
    world.stop(node);
    world.runUntil(() => told(cluster, 'drainBegun').length > 0, 1_000, 'the drain');
    expect(cluster.ask(leader, { type: 'undrain', node })).toMatchObject({ ok: true });
    world.mend(held);
    world.runFor(2_000);
    expect(told(cluster, 'stopUndone')).toHaveLength(1);
    expect(viewOf(cluster, node)).toMatchObject({ status: 'active', drain: undefined });
    cluster.finish();
  });

  test('a stopping node leaves after its deadline, and at once when it is asked a second time', () => {
    const { cluster, host } = withPicky('stop overdue');
    const { world } = cluster;
    const stop = (): number => {
      const askedMs = world.nowMs;
      world.stop(host);
      world.runUntil(() => world.host(host).state === 'off', 9_000, `${host} is gone`);
      return world.nowMs - askedMs;
    };
    expect(stop()).toBeGreaterThan(5_900);
    world.restart(host);
    until(cluster, 'it is back', () => viewOf(cluster, host).status === 'active');
    world.stop(host);
    world.runFor(300);
    expect(stop()).toBeLessThan(10);
    expect(world.exits.at(-1)?.reason).toMatch(/a second time/);
  });

  test('a stopping node leaves at the deadline of its stop when an operator drains it meanwhile', () => {
    const { cluster, host, asked } = withPicky('stop drained');
    const { world } = cluster;
    world.stop(host);
    world.runFor(3_000);
    expect(cluster.ask(asked, { type: 'drain', node: host })).toMatchObject({ ok: true });
    until(cluster, 'it has left', () => told(cluster, 'memberLeft').length > 0, 4_000);
  });

  test('a node that is asked to stop before its restart is admitted hands over its agents, and does not wait for its time limit', () => {
    const cluster = new Cluster('stop at the start', { settings: { leaveTimeoutMs: 60_000 } }).begin();
    const { world, leader } = cluster;
    const [agent = ''] = cluster.agents;
    const node = world.nodes.find((one) => one !== leader) ?? '';
    cluster.ask(leader, { type: 'migrate', agent, target: node });
    // Without a majority the log can neither declare the earlier start dead nor admit this one.
    for (const one of world.nodes) world.crash(one);
    for (const one of [node, leader]) world.restart(one);
    world.runFor(2_000);
    world.stop(node);
    for (const one of world.nodes) if (one !== node && one !== leader) world.restart(one);
    cluster.progress(5, 15_000, agent);
    world.runUntil(() => world.host(node).state === 'off', 15_000, `${node} is gone`);
    expect(world.exits.at(-1)?.reason).toBe('it left');
    world.restart(node);
    cluster.finish();
  });

  test.each(['dead', 'new'])('a %s node that is asked to stop while it is being admitted leaves', (kind) => {
    const cluster = new Cluster('stop at the admission', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const { members } = cluster.simulation.ledger;
    const node = kind === 'new' ? world.addNode() : (world.nodes.findLast((one) => one !== leader) ?? '');
    if (kind === 'dead') {
      world.crash(node);
      world.runFor(4_000);
      world.restart(node);
    }
    // The node reads its admission only after the stop.
    const held: ReturnType<typeof world.cut>[] = [];
    world.watch({
      sent(from, _cluster, { type }) {
        if (from === node && type === 'join' && held.length === 0) held.push(world.network.cut([[leader, node]], true));
      },
    });
    world.runUntil(() => members.get(node)?.membership === 'alive', 5_000, 'the admission');
    world.stop(node);
    world.runFor(20);
    for (const cut of held) world.mend(cut);
    world.runFor(4_000);
    expect([world.host(node).state, members.get(node)?.membership]).toEqual(['off', 'left']);
  });

  test('no node waits for others when all are asked to stop', () => {
    const cluster = new Cluster('all stop').begin();
    const { world } = cluster;
    for (const node of world.nodes) world.stop(node);
    world.runUntil(() => world.nodes.every((node) => world.host(node).state === 'off'), 3_000, 'all are gone');
    for (const node of world.nodes) world.restart(node);
    cluster.finish();
  });
});

const noMajority = [/^the state of counter: no other node can take it/, /^its vote: only \d other voters remain/];

test.for([
  { nodes: 1, dead: 0, obstacles: [/^agent counter: no node can take it/, ...noMajority] },
  { nodes: 2, dead: 0, obstacles: [] },
  { nodes: 3, dead: 0, obstacles: [] },
  { nodes: 3, dead: 1, obstacles: noMajority },
  { nodes: 4, dead: 1, obstacles: [] },
])(
  'the plan of a drain among $nodes nodes, $dead of them dead, says whether it can finish',
  ({ nodes, dead, obstacles }) => {
    const cluster = new Cluster('plan of a drain', { nodes }, { agents: 1, clients: 0 }).begin();
    const { world } = cluster;
    const [node = ''] = world.nodes;
    for (const lost of world.nodes.slice(nodes - dead)) world.crash(lost);
    world.runFor(8_000);
    const planned = cluster.ask(node, { type: 'plan', consistency: 'leader', asked: { kind: 'drain', node } });
    expect(planned).toMatchObject({ result: { obstacles: obstacles.map((text) => expect.stringMatching(text)) } });
    cluster.ask(node, { type: 'drain', node });
    world.runFor(20_000);
    expect(statusOf(cluster, node).nodes.find(({ id }) => id === node)?.drain?.done).toBe(obstacles.length === 0);
  },
);
