import { expect, test } from 'vitest';
import { agentOn } from '../../../../sim/world/oracle/stored-agent.ts';
import { Cluster } from '../../cluster.ts';

test('a new replica completes a copy that takes longer to write than a copy may be idle', () => {
  const copies = { copyIdleMs: 1_500, copyPieceBytes: 200, stateChunkBytes: 200, foldBytes: 1, keptStepsMsMax: 300 };
  // The host repeats its offer too seldom for that to count as progress.
  const settings = { ...copies, holderRetryMs: 2_000 };
  const cluster = new Cluster('slow copy', { nodes: 4, settings }, { agents: 1, holders: 3 }).begin();
  const { world, simulation } = cluster;
  const [agent = ''] = cluster.agents;
  cluster.progress(150, 60_000);
  const holders = simulation.ledger.agents.get(agent)?.active?.holders ?? [];
  const [spare = ''] = world.nodes.filter((node) => !holders.includes(node));
  const [lost = ''] = holders.filter((node) => node !== cluster.hostOf(agent));
  cluster.workload.stop();
  world.host(spare).disk.slowness = 30;
  world.crash(lost);
  const { disk } = world.host(spare);
  world.runUntil(() => disk.replicas.get(agent)?.isComplete === false, 60_000, 'the beginning of the copy');
  const tookMs = world.runUntil(
    () => disk.replicas.get(agent)?.isComplete === true,
    60_000,
    'a copy on the new holder',
  );
  expect(tookMs).toBeGreaterThan(copies.copyIdleMs);
  expect(agentOn(disk, agent)?.sequence).toBeGreaterThanOrEqual(150);
});
