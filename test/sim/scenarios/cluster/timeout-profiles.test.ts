import { describe, expect, test } from 'vitest';
import type { TimeoutProfile } from '../../../../node/kernel/model/settings.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Cluster } from '../../cluster.ts';

function clusterWith(profile: TimeoutProfile, parts: Partial<Plan> = {}): Cluster {
  const cluster = new Cluster('timeout profiles', { nodes: 3, ...parts }, { agents: 1 }).begin();
  const outcome = cluster.ask(cluster.leader, { type: 'setTimeouts', profile });
  expect(outcome).toMatchObject({ ok: true, result: { profile } });
  cluster.world.runFor(1_000);
  return cluster;
}

/** The kinds of the events that any node reports from now on. */
function eventsOf({ world }: Cluster): string[] {
  const kinds: string[] = [];
  world.watch({ reported: (_node, { kind, isHistory }) => void (isHistory || kinds.push(kind)) });
  return kinds;
}

const disturbances = (kinds: readonly string[]): string[] =>
  kinds.filter((kind) => ['leaderElected', 'memberDead', 'agentPlaced'].includes(kind));

describe('timeout profiles', () => {
  test.each([
    ['lan', 5_000],
    ['wan', 10_000],
  ] as const)('under %s, a leader that reaches too few members stays for %i ms', (profile, forMs) => {
    const cluster = clusterWith(profile);
    const { world, leader } = cluster;
    const unreached = world.nodes.find((node) => node !== leader) ?? '';
    world.cut(leader, unreached);
    world.cut(unreached, leader);
    world.network.hangUp(leader, unreached);
    const tookMs = world.runUntil(() => cluster.leader !== leader, forMs + 2_000, 'another leader');
    expect(tookMs).toBeGreaterThanOrEqual(forMs);
  });

  test.each([
    ['lan', true],
    ['wan', false],
  ] as const)('under %s, a connection that is silent for 1.4 s disturbs the cluster: %s', (profile, isDisturbed) => {
    const cluster = clusterWith(profile);
    const { world, leader } = cluster;
    const kinds = eventsOf(cluster);
    const cut = world.partition([[leader], world.nodes.filter((node) => node !== leader)], 'held');
    world.runFor(1_400);
    world.mend(cut);
    world.runFor(5_000);
    expect(disturbances(kinds).length > 0).toBe(isDisturbed);
    cluster.finish();
  });

  test.each([
    ['lan', true],
    ['busy', false],
  ] as const)('under %s, nodes that stand still for 2.5 s disturb the cluster: %s', (profile, isDisturbed) => {
    const cluster = clusterWith(profile);
    const { world } = cluster;
    const kinds = eventsOf(cluster);
    for (const node of world.nodes) {
      world.pause(node);
      world.runFor(2_500);
      world.resume(node);
      world.runFor(2_000);
    }
    expect(disturbances(kinds).length > 0).toBe(isDisturbed);
    cluster.finish();
  });

  test('changes of the profile in both directions cause no election', () => {
    const cluster = clusterWith('busy');
    const kinds = eventsOf(cluster);
    for (const profile of ['lan', 'wan', 'busy', 'lan'] as const) {
      cluster.ask(cluster.world.nodes[0] ?? '', { type: 'setTimeouts', profile });
      cluster.world.runFor(3_000);
    }
    expect(disturbances(kinds)).toEqual([]);
  });

  test('the profile survives a restart of all nodes from their snapshots', () => {
    const cluster = clusterWith('wan', { settings: { compactEntries: 5, keptEntries: 0 } });
    const { world } = cluster;
    for (let key = 0; key < 12; key++)
      cluster.ask(cluster.leader, { type: 'kvPut', key: `${key}`, value: new Uint8Array(1) });
    for (const node of world.nodes) world.crash(node);
    for (const node of world.nodes) world.restart(node);
    cluster.settle();
    const outcome = cluster.ask(cluster.leader, { type: 'timeouts', consistency: 'leader' });
    expect(outcome).toMatchObject({ result: { profile: 'wan', electionMsMin: 1_800, hostSilentMs: 10_000 } });
  });

  test("the founders' setting becomes the cluster's profile, and yields to an operator's choice", () => {
    const cluster = new Cluster('founded slowly', { nodes: 3, settings: { timeoutProfile: 'busy' } }).begin();
    const { world } = cluster;
    const view = () => cluster.ask(cluster.leader, { type: 'timeouts', consistency: 'leader' });
    expect(view()).toMatchObject({ result: { profile: 'busy', isInLog: true } });
    cluster.ask(cluster.leader, { type: 'setTimeouts', profile: 'lan' });
    const kinds = eventsOf(cluster);
    const { leader } = cluster;
    world.crash(leader);
    world.restart(leader);
    cluster.settle();
    expect(view()).toMatchObject({ result: { profile: 'lan' } });
    expect(kinds).toContain('timeoutsOverridden');
  });

  test('a request for lan in a cluster without a profile changes nothing', () => {
    const cluster = new Cluster('default profile', { nodes: 3 }).begin();
    const kinds = eventsOf(cluster);
    expect(cluster.ask(cluster.leader, { type: 'setTimeouts', profile: 'lan' }).ok).toBe(true);
    expect(kinds).not.toContain('timeoutsChanged');
  });
});
