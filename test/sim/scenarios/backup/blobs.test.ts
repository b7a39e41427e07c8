import { expect, test } from 'vitest';
import { sourceIn } from '../../../../node/agents/model/blob-references.ts';
import { blobsType, putPrefix, shardName } from '../../../../node/features/blobs/protocol.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { type Taken, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { ownStateOf, type SavedAgent } from '../../../../sim/workloads/backup/saved-agent.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Only the order of the steps matters here, so an agent that keeps its last task stands in for shard and journal. */
const keeper: Program = {
  start: (_context, state = toBytes('null')) => ({
    state,
    handle: (payload) => ({ ok: true, value: toBytes('null'), state: payload }),
  }),
  version: () => keeper,
};
const shard = shardName(0);
const hash = 'ab'.repeat(32);
const task = (agent: string, id: string, text: string) =>
  ({ type: 'task', agent, task: id, payload: toBytes(JSON.stringify(text)), ttlMs: 10_000 }) as const;
const spec = { agentType: 'large', strategy: 'least_loaded', capabilities: [], holders: 3 };

test.each<{ what: string; reference: Operation }>([
  { what: 'the state of an agent', reference: task('journal', 'step', hash) },
  { what: 'a type', reference: { type: 'setGroup', ...spec, source: sourceIn(hash), group: 'large', replicas: 0 } },
])('a backup has the blob that $what in it refers to', ({ reference }) => {
  const plan = { nodes: 5, network: { latencyMsMin: 2, latencyMsMax: 2, tailChance: 0 }, disk: { stallChance: 0 } };
  const programs = { [blobsType]: keeper, journal: keeper, large: keeper };
  const cluster = new Cluster('backup-blobs', plan, { agents: 1, clients: 0 }, programs).begin();
  const { world, leader } = cluster;
  expect(cluster.ask(leader, task(shard, `${putPrefix}1`, 'first'))).toMatchObject({ ok: true });
  const [entry = '', late = ''] = world.nodes.filter((node) => node !== leader && node !== cluster.hostOf(shard));
  const constraints = { affinities: [{ kind: 'node' as const, to: late, weight: 100, required: true }] };
  cluster.ask(leader, deployment('journal', { agentType: 'journal', source: 'simulated', constraints }));

  // The shard is captured at 400 ms and the journal at 600 ms. The hold ends at 800 ms, and the cut at 1,200 ms.
  world.network.slow(entry, late, 100);
  let isReferred = false;
  const refer = () => world.request(leader, reference, ({ outcome }) => void (isReferred = outcome?.ok === true));
  const write = () => world.request(leader, task(shard, `${putPrefix}2`, hash), () => world.timeline.after(0, refer));
  world.timeline.after(450, write);
  const ends: Taken[] = [];
  takeBackup(world, entry, (taken) => ends.push(taken));
  world.runUntil(() => ends.length > 0 && isReferred, 30_000, 'the backup and the reference');

  const [taken] = ends;
  if (!taken?.ok) throw new Error(JSON.stringify(taken));
  const { checkpoints, cut } = taken.backup;
  const has = (agent: string): boolean => fromBytes(ownStateOf(checkpoints.get(agent) as SavedAgent)).includes(hash);
  const hasReference = has('journal') || cut.contents.types.some(({ name }) => name === 'large');
  expect({ hasReference, hasBlob: has(shard) }).not.toEqual({ hasReference: true, hasBlob: false });
});
