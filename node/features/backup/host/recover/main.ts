// The entry of dist/recover.mjs: offline recovery of a cluster that lost its majority for good.
import type { Write } from '../../../../kernel/interface/effect.ts';
import { type OpenSurvivor, openSurvivor } from './data-directory.ts';
import { planRecovery, type Recovery, type RecoveryChoices } from './recovery-plan.ts';

export { IdentityDamaged } from '../../../../host/network/identity.ts';
export {
  StoreBusy,
  StoreDamaged,
  StoreFull,
  StoreOutdated,
  StoreUnavailable,
} from '../../../../host/store/store-errors.ts';
export type { Inspected, Inspection } from './advice.ts';
export { inspect } from './inspection.ts';
export type { Recovery } from './recovery-plan.ts';
export { type Salvage, type SalvagedAgent, salvage } from './snapshots.ts';
export { RecoverRefused, type Survivor } from './survivor.ts';

export interface RecoveryOptions extends RecoveryChoices {
  /** Data directory of the node whose log the new cluster starts from. */
  directory: string;
  /** Data directories of the other survivors, which follow that node. */
  others: readonly string[];
}

/** Thrown when the new cluster exists, but not every survivor is part of it yet. */
export class RecoverIncomplete extends Error {
  override readonly name = 'RecoverIncomplete';
}

/**
 * Creates a new cluster from what is left of one that lost its majority for good. All stores are opened and checked
 * before the first write. The store with the log is written first, in one batch; after an interruption, the same call
 * completes the recovery. Throws `RecoverRefused` or an error of the store; nothing was changed then, unless the error
 * says so.
 */
export async function recover(options: RecoveryOptions): Promise<Recovery> {
  const opened: OpenSurvivor[] = [];
  try {
    for (const directory of [options.directory, ...options.others]) opened.push(await openSurvivor(directory));
    const { recovery, batches } = planRecovery(opened, options);
    for (const [at, one] of opened.entries()) {
      const writes = batches[at] ?? [];
      if (writes.length > 0) await (at === 0 ? one.store.write(writes) : follow(one, writes, recovery));
    }
    return recovery;
  } finally {
    for (const { store } of opened) await store.close();
  }
}

async function follow({ survivor, store }: OpenSurvivor, writes: Write[], { cluster, from }: Recovery): Promise<void> {
  try {
    await store.write(writes);
  } catch (error) {
    throw new RecoverIncomplete(
      `Cluster ${from} is recovered as ${cluster}, but ${survivor.directory} is not part of it yet: ` +
        `${(error as Error).message} That directory holds what it held before, or is part of it. Run the same command again.`,
    );
  }
}
