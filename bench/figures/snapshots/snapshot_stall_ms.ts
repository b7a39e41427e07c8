import { join } from 'node:path';
import { openStore } from '../../../node/host/store/store.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import type { Bench, Figure } from '../../figure.ts';
import { rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { fillState } from './full-state.ts';
import { Pair, startFollower } from './pair.ts';
import { Turns } from './turns.ts';

const agentsMin = 50_000;
const agentsDefault = sized(100_000, agentsMin);
/** The phases of a running node. `store`: the follower's writes to LevelDB. */
const phases = ['make', 'send', 'receive', 'install', 'store'];

function agentsWanted(): number {
  const agents = Number(process.env['BENCH_AGENTS'] ?? agentsDefault);
  if (Number.isInteger(agents) && agents >= agentsMin && agents <= limits.agentsMax) return agents;
  throw new Error(`BENCH_AGENTS is no number from ${agentsMin} to ${limits.agentsMax}. Correct it, or leave it out.`);
}

/** The leader makes a snapshot while the follower is cut off, and sends it when the follower is back. */
async function bringSnapshot(pair: Pair, entries: number): Promise<void> {
  const { raft } = pair.leader;
  const { snapshotIndex, lastIndex } = raft;
  pair.isConnected = false;
  await pair.append(entries);
  const isCompacted = (): boolean => raft.snapshotIndex - raft.base.index <= defaultSettings.keptEntries;
  await pair.runUntil(() => raft.snapshotIndex > snapshotIndex && raft.base.index > lastIndex && isCompacted());
  pair.isConnected = true;
  await pair.runUntil(() => pair.isFollowerCurrent);
}

/** An empty node gets a snapshot, and another one when it has a whole state and a long log. Returns their size. */
async function installTwice(bench: Bench, directory: string, agents: number, turns: Turns): Promise<number> {
  const store = await openStore(directory);
  const close = bench.scratch.defer(() => store.close());
  const pair = new Pair(store, turns);
  await pair.found();
  fillState(pair.leader.state, agents);
  await bringSnapshot(pair, agents / 4);
  bench.say('an empty node has installed a snapshot');
  // A node makes a snapshot of its own after a quarter as many entries as there are agents.
  await pair.append(agents / 5);
  await bringSnapshot(pair, agents / 20 + 1_000);
  if (pair.installs !== 2) throw new Error(`The follower installed ${pair.installs} snapshots instead of 2.`);
  await close();
  return pair.leader.raft.snapshotBytes;
}

/** Longest turn of the event loop, in processor time, while a large snapshot is made, sent and installed. */
export const snapshotStall: Figure = {
  name: 'snapshot_stall_ms',
  unit: 'ms',
  async measure(bench) {
    const agents = agentsWanted();
    const directory = join(bench.scratch.directory, 'snapshot-store');
    const turns = new Turns();
    const bytes = await installTwice(bench, directory, agents, turns);
    const { heapUsed, rss } = process.memoryUsage();
    const store = await turns.run('start', () => openStore(directory));
    await turns.run('start', async () => void startFollower(await store.load()));
    await store.close();
    const longest = turns.longest();
    const byPhase = (field: 'ms' | 'withoutFullGcMs') =>
      Object.fromEntries(phases.map((phase) => [phase, rounded(longest.get(phase)?.[field])]));
    const extra = {
      agents,
      phases_ms: byPhase('ms'),
      without_full_gc_ms: byPhase('withoutFullGcMs'),
      start_ms: rounded(longest.get('start')?.ms),
      snapshot_mb: rounded(bytes / 1e6),
      heap_mb: rounded(heapUsed / 1e6),
      rss_mb: rounded(rss / 1e6),
    };
    return { values: [Math.max(...phases.map((phase) => longest.get(phase)?.ms ?? 0))], extra };
  },
};
