import { StoreBusy } from '../../../../host/store/store-errors.ts';
import { adviseOn, type Inspected, type Inspection } from './advice.ts';
import { openSurvivor } from './data-directory.ts';

/**
 * Inspects data directories of stopped nodes and finds the best one to recover from. Changes no stored data, although
 * LevelDB may rewrite its files.
 */
export async function inspect(directories: readonly string[]): Promise<Inspection> {
  const found: Inspected[] = [];
  for (const directory of directories) found.push(await look(directory));
  return adviseOn(found);
}

async function look(directory: string): Promise<Inspected> {
  try {
    const { survivor, store } = await openSurvivor(directory);
    await store.close();
    return { directory: survivor.directory, survivor, problem: undefined };
  } catch (error) {
    return { directory, survivor: undefined, problem: (error as Error).message, isInUse: error instanceof StoreBusy };
  }
}
