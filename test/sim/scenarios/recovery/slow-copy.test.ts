import { expect, test } from 'vitest';
import { keys } from '../../../../node/kernel/log/records.ts';
import { replicaRecordOf } from '../../../../sim/world/oracle/written.ts';
import { Cluster } from '../../cluster.ts';

// Found by seed 36810235, whose plan takes too long to be kept: its agent never answered again.
test('a new replica completes a copy whose results take longer to write than a copy may be idle', () => {
  // A repeated offer counts as progress, so the host must repeat it too seldom.
  const settings = {
    resultsChunk: 1,
    copyIdleMs: 1_500,
    holderRetryMs: 2_000,
    stateChunkBytes: 200,
    statePartBytes: 100,
  };
  const cluster = new Cluster('slow copy', { nodes: 4, settings }, { agents: 1, holders: 3 }).begin();
  const { world, simulation } = cluster;
  const [agent = ''] = cluster.agents;
  cluster.progress(150, 60_000);
  const holders = simulation.ledger.agents.get(agent)?.active?.holders ?? [];
  const [spare = ''] = world.nodes.filter((node) => !holders.includes(node));
  const [lost = ''] = holders.filter((node) => node !== cluster.hostOf(agent));
  cluster.workload.stop();
  world.host(spare).disk.syncMsLeast = 30;
  world.crash(lost);
  const copied = (): number => {
    const record = world.host(spare).disk.read(keys.replica(agent));
    return record === undefined ? 0 : replicaRecordOf(record).sequence;
  };
  world.runUntil(() => copied() > 0, 60_000, 'a copy on the new holder');
  expect(copied()).toBeGreaterThanOrEqual(150);
});
