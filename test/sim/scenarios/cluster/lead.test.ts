import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { sourceOf } from '../../../../sim/world/counter.ts';
import { Cluster, deployment } from '../../cluster.ts';

const lead = (node: string): Operation => ({ type: 'lead', node });
const cannot = (reason: RegExp): object => ({
  ok: false,
  error: { code: 'cannotLead', message: expect.stringMatching(reason) },
});

test('an operator transfers the leadership through any node without losing a task, and a repeated request does nothing', () => {
  const cluster = new Cluster('lead').begin();
  const { world, leader: first } = cluster;
  const [heir = '', entryNode = ''] = world.nodes.filter((node) => node !== first);
  const beganMs = world.nowMs;
  expect(cluster.ask(entryNode, lead(heir))).toEqual({ ok: true, result: { node: heir, from: first } });
  world.runUntil(() => cluster.leader === heir, 5_000, 'the heir leads');
  // No node waits for an election timeout while the leader is alive.
  expect(world.nowMs - beganMs).toBeLessThan(500);
  expect(cluster.term).toBe(3);
  expect(cluster.ask(entryNode, lead(heir))).toEqual({ ok: true, result: { node: heir, from: heir } });
  cluster.progress(20, 20_000);
  cluster.finish();
});

test('a transfer to an unsuitable node is refused with the reason, and the leader stays', () => {
  const cluster = new Cluster('cannot lead', { nodes: 7 }).begin();
  const { world, leader } = cluster;
  const read = cluster.ask(leader, { type: 'nodes', consistency: 'leader' });
  const voters = (read.ok ? (read.result as { id: string; voter: boolean }[]) : []).filter(({ voter }) => voter);
  const [draining = '', silent = ''] = voters.map(({ id }) => id).filter((id) => id !== leader);
  // All other nodes vote.
  const learner = world.addNode();
  world.runFor(3_000);
  expect(cluster.ask(leader, lead('n9'))).toMatchObject({ ok: false, error: { code: 'nodeUnknown' } });
  expect(cluster.ask(leader, lead(learner))).toMatchObject(cannot(/does not vote/));
  cluster.ask(leader, { type: 'drain', node: draining });
  expect(cluster.ask(leader, lead(draining))).toMatchObject(cannot(/is being drained/));
  world.crash(silent, 'silent');
  world.runFor(1_500);
  expect(cluster.ask(leader, lead(silent))).toMatchObject(cannot(/does not answer|is dead/));
  expect(cluster.leader).toBe(leader);
  cluster.ask(leader, { type: 'undrain', node: draining });
  world.restart(silent);
  cluster.finish();
});

test('a request that the former leader refuses goes to the new one at once', () => {
  const cluster = new Cluster(
    'redirect',
    { nodes: 3, network: { tailChance: 0.3 } },
    { agents: 1, clients: 0 },
  ).begin();
  const { world } = cluster;
  world.timeline.hardwareFactor = 0.001;
  const timesMs = Array.from({ length: 20 }, () => {
    world.runFor(1_000);
    const [node = '', entryNode = ''] = world.nodes.filter((one) => one !== cluster.leader);
    const startMs = world.nowMs;
    expect(cluster.ask(entryNode, { type: 'lead', node }).ok).toBe(true);
    expect(cluster.ask(entryNode, { type: 'kvPut', key: 'k', value: Uint8Array.of(1) }).ok).toBe(true);
    return Math.round(world.nowMs - startMs);
  });
  expect(timesMs.filter((ms) => ms > 10)).toEqual([]);
});

test('a command that was sent to a leader without power goes to its successor at once', () => {
  const cluster = new Cluster('successor', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  world.crash(leader, 'silent');
  const asked = world.running.map((node) => world.request(node, { type: 'kvPut', key: node, value: Uint8Array.of(1) }));
  world.runUntil(() => cluster.leader !== leader, 5_000);
  expect(world.runUntil(() => asked.every(({ outcome }) => outcome?.ok), 5_000)).toBeLessThan(100);
});

describe('a transfer that times out after 600 ms, in which the leader takes no proposals,', () => {
  function begin() {
    const cluster = new Cluster('failed transfer', {}, { agents: 1 }).begin();
    const { world, leader, simulation } = cluster;
    world.runFor(3_000);
    cluster.workload.stop();
    const activeOf = (agent: string) => simulation.ledger.agents.get(agent)?.active;
    const holders = activeOf(cluster.agents[0] ?? '')?.holders ?? [];
    const heir = world.nodes.find((node) => node !== leader && !holders.includes(node)) ?? '';
    const hasReported = (kind: string) => () => world.reports.get(leader)?.some((one) => one.kind === kind) === true;
    return { cluster, world, leader, heir, activeOf, hasReported };
  }

  test('delays a placement only until the next pass', () => {
    const { world, leader, heir, activeOf } = begin();
    const affinities = [{ kind: 'node', to: leader, weight: 100, required: true } as const];
    world.host(heir).disk.syncMsLeast = 900;
    world.request(leader, deployment('a', { holders: 1, constraints: { affinities } }));
    world.request(leader, lead(heir));
    expect(world.runUntil(() => activeOf('a') !== undefined, 950, 'the placement')).toBeGreaterThan(500);
  });

  test('does not make a new version settle twice', () => {
    const { cluster, world, leader, heir, activeOf, hasReported } = begin();
    const source = sourceOf({ serial: 1, migrates: true, reverses: true, breaks: undefined });
    cluster.ask(leader, { type: 'upgrade', agentType: 'counter', source, settleMs: 3_000, maxFailures: 2 });
    world.runUntil(() => activeOf(cluster.agents[0] ?? '')?.version === 2, 10_000, 'the new version');
    world.runFor(2_900);
    world.crash(heir, 'silent');
    expect(cluster.ask(leader, lead(heir)).ok).toBe(true);
    expect(world.runUntil(hasReported('rolloutEnded'), 1_000, 'the end of the rollout')).toBeGreaterThan(500);
  });
});

describe('a leader that steps down', () => {
  test.each<[string, (node: string) => Operation]>([
    ['drained', (node) => ({ type: 'drain', node })],
    ['removed', (node) => ({ type: 'removeNode', node, removedBy: 'operator', force: true })],
  ])('does not wait for a voter that has just been cut off, when it is %s', (_how, operation) => {
    const cluster = new Cluster('cut-off successor', { nodes: 5 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    // Of equally fit voters, the first one is chosen.
    world.crash(world.nodes.find((node) => node !== leader) ?? '', 'silent');
    world.request(leader, operation(leader));
    expect(world.runUntil(() => cluster.leader !== leader, 5_000, 'the successor')).toBeLessThan(300);
  });

  test('prefers a fit voter to an overloaded one that answers sooner', () => {
    const cluster = new Cluster('fit successor', { nodes: 3 }, { agents: 1, clients: 0 });
    let overloaded = '';
    cluster.loseEvents((event, node) => {
      if (event.type === 'load' && node === overloaded) event.sample.cpu = 1.6;
      return false;
    });
    const { world, leader } = cluster.begin();
    const [quick = '', fit = ''] = world.nodes.filter((node) => node !== leader);
    overloaded = quick;
    world.host(fit).disk.syncMsLeast = 100;
    world.runFor(6_000);
    world.request(leader, { type: 'drain', node: leader });
    world.runUntil(() => cluster.leader !== leader, 5_000, 'the successor');
    expect(cluster.leader).toBe(fit);
  });
});
