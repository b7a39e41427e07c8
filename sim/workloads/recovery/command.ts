import { adviseOn, type Inspection } from '../../../node/features/backup/host/recover/advice.ts';
import { planRecovery, type Recovery } from '../../../node/features/backup/host/recover/recovery-plan.ts';
import { readSurvivor, type StoredSurvivor } from '../../../node/features/backup/host/recover/survivor.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { World } from '../../world/world.ts';

/** The id of a node serves as the name of its data directory. */
function open(world: World, node: NodeId): StoredSurvivor {
  const records = world.host(node).disk.load();
  return { survivor: readSurvivor(node, node, records), records };
}

/** `conclave recover --inspect` on the disks of stopped nodes. */
export const inspect = (world: World, nodes: readonly NodeId[]): Inspection =>
  adviseOn(nodes.map((node) => ({ directory: node, survivor: open(world, node).survivor, problem: undefined })));

/** Runs the command that an inspection printed. The process dies after it has written `storesMax` stores. */
export function recover(
  world: World,
  command: readonly string[],
  acceptOlderState: boolean,
  storesMax = Infinity,
): Recovery {
  const valuesOf = (option: string): string[] => command.filter((_, at) => command[at - 1] === option);
  const nodes = [...valuesOf('--force-new-cluster'), ...valuesOf('--and')];
  const [confirm] = valuesOf('--confirm');
  const [redeployed] = valuesOf('--redeployed') as ('keep' | 'delete')[];
  const atMs = Math.round(world.host(nodes[0] ?? '').clock.wallMs(world.nowMs));
  const { recovery, batches } = planRecovery(
    nodes.map((node) => open(world, node)),
    { confirm, forceThisOne: false, acceptOlderState, redeployed, atMs, nonce: '0123abcd' },
  );
  for (const [at, node] of nodes.slice(0, storesMax).entries()) {
    const { disk } = world.host(node);
    disk.begin(batches[at] ?? []);
    disk.sync();
  }
  return recovery;
}
