import { expect, test } from 'vitest';
import type { Settings } from '../../../../node/kernel/model/settings.ts';
import { agentOn } from '../../../../sim/world/oracle/stored-agent.ts';
import { Cluster } from '../../cluster.ts';

/** Busy counters on three nodes, whose replicas fold every step and soon forget it. */
function stage(seed: string, more: Partial<Settings> = {}, agents = 1) {
  const settings = {
    foldBytes: 1,
    foldAfterMs: 50,
    keptStepsMsMax: 300,
    stateChunkBytes: 200,
    copyPieceBytes: 1_000,
    ...more,
  };
  const cluster = new Cluster(seed, { nodes: 3, settings }, { agents, holders: 3 }).begin();
  const { world } = cluster;
  const [agent = ''] = cluster.agents;
  cluster.progress(80, 60_000);
  const host = cluster.hostOf(agent);
  const [follower = ''] = world.nodes.filter((node) => node !== host && node !== cluster.leader);
  const pagesOn = (node: string) => world.host(node).disk.rows.pages;
  const isWhole = (node: string, name = agent): boolean => agentOn(world.host(node).disk, name) !== undefined;
  return {
    cluster,
    world,
    agent,
    host,
    follower,
    pagesOn,
    isWhole,
    /** Deletes a page in the middle of a table. */
    losePage(node: string, name = agent): void {
      const keys = pagesOn(node).keysIn({ from: `\x01${name}\0`, to: `\x01${name}\x01` });
      pagesOn(node).records.delete(keys[keys.length >> 1] ?? '');
      expect(isWhole(node, name)).toBe(false);
    },
    awaitRepair(node: string, name = agent): void {
      const isReported = (): boolean =>
        world.reports.get(node)?.some(({ kind, details }) => kind === 'replicaDamaged' && details['agent'] === name) ===
        true;
      world.runUntil(() => isReported() && isWhole(node, name), 30_000, `the repair of ${name} on ${node}`);
    },
  };
}

test.each(['host', 'follower'] as const)('a scrub finds a page that the %s of an idle agent has lost', (role) => {
  const { cluster, world, losePage, awaitRepair, ...nodes } = stage(`lost page ${role}`, { scrubEveryMs: 2_000 });
  cluster.workload.stop();
  world.runFor(3_000);
  losePage(nodes[role]);
  awaitRepair(nodes[role]);
  cluster.finish();
});

test('every agent of a node is scrubbed, even if some are always due', () => {
  const { cluster, world, losePage, awaitRepair } = stage('fair scrubs', { scrubEveryMs: 1 }, 9);
  cluster.workload.stop();
  world.runFor(3_000);
  const damaged = cluster.agents.map(
    (name) => [world.nodes.find((node) => node !== cluster.hostOf(name)) ?? '', name] as const,
  );
  for (const [node, name] of damaged) losePage(node, name);
  for (const [node, name] of damaged) awaitRepair(node, name);
});

test.each(['running', 'off'])('a node whose rows go back while it is %s repairs them', (state) => {
  const { cluster, world, follower, pagesOn, awaitRepair } = stage(`older rows ${state}`);
  const older = pagesOn(follower).copy();
  cluster.progress(20, 60_000);
  if (state === 'off') world.crash(follower);
  pagesOn(follower).deleteIn({ from: '', to: '\xff' });
  for (const [key, bytes] of older.records.entries()) pagesOn(follower).insert(key, bytes);
  if (state === 'off') world.restart(follower);
  awaitRepair(follower);
  cluster.finish();
});

test('a replica that crashes during its copy completes it after its start', () => {
  const { cluster, world, agent, follower, isWhole } = stage('crash during a copy');
  let pieces = 0;
  world.watch({
    sent: (_node, _cluster, { type }, to) => void (pieces += Number(type === 'statePiece' && to === follower)),
  });
  world.crash(follower);
  cluster.progress(100, 60_000);
  world.runFor(1_000);
  world.host(follower).disk.syncMsLeast = 20;
  world.restart(follower);
  const isCopying = (): boolean => pieces > 0 && world.host(follower).disk.replicas.get(agent)?.isComplete === false;
  world.runUntil(isCopying, 30_000, 'the first piece of a copy');
  world.crash(follower);
  expect(world.host(follower).disk.replicas.get(agent)?.isComplete).toBe(false);
  world.restart(follower);
  world.runUntil(() => isWhole(follower), 30_000, 'the end of the copy');
  cluster.finish();
});

test('a recovery waits for an intact replica if the only other one with the newest steps is damaged', () => {
  const { cluster, world, agent, host, follower, pagesOn } = stage('damaged survivor');
  const lagging = world.nodes.find((node) => node !== host && node !== follower) ?? '';
  world.crash(lagging);
  cluster.progress(20, 60_000);
  for (const node of [host, follower]) world.crash(node);
  pagesOn(follower).deleteIn({ from: '', to: '\xff' });
  for (const node of [lagging, follower]) world.restart(node);
  world.runFor(10_000);
  expect(world.instances().filter((instance) => instance.agent === agent)).toEqual([]);
  world.restart(host);
  cluster.progress(20, 60_000);
  cluster.finish();
});
