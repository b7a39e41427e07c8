import { existsSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { loadIdentity } from '../../../../host/network/identity.ts';
import type { Store } from '../../../../host/runner/ports.ts';
import { isDatabaseDamaged, rowsFileName, SqlitePages } from '../../../../host/store/sqlite-pages.ts';
import { openStore } from '../../../../host/store/store.ts';
import { StoreDamaged } from '../../../../host/store/store-errors.ts';
import type { RowSnapshot } from '../../../../kernel/interface/row-store.ts';
import type { NodeId } from '../../../../kernel/wire/message.ts';
import { RowTables } from '../../../../store/row-tables.ts';
import { RecoverRefused, readSurvivor, type StoredSurvivor, type Survivor } from './survivor.ts';

const keepIt = 'Keep this directory as it is, and recover from another one.';

/** A survivor whose store is open, so that no node can start on it meanwhile. */
export interface OpenSurvivor extends StoredSurvivor {
  store: Store;
}

/**
 * Opens the data directory of a stopped node. Throws `RecoverRefused` when there is none, `StoreBusy` while a node runs
 * on it, and `StoreDamaged` or `IdentityDamaged` when its data is damaged.
 */
export async function openSurvivor(given: string): Promise<OpenSurvivor> {
  const directory = resolve(given);
  for (const part of ['identity.key', 'store']) {
    await access(join(directory, part)).catch(() => {
      throw new RecoverRefused(
        `${directory} is no data directory of a node: there is no "${part}" in it. Nothing was changed. ` +
          'Give the directory that CONCLAVE_DATA names.',
      );
    });
  }
  const node = peerIdFromPrivateKey(await loadIdentity(directory)).toString();
  const store = await open(join(directory, 'store'));
  try {
    const records = await store.load();
    return { survivor: read(directory, node, records), store, records };
  } catch (error) {
    await store.close();
    throw error;
  }
}

/**
 * Opens the store. For a damaged one, the usual advice to start again from the other nodes would destroy what is left
 * here.
 */
async function open(directory: string): Promise<Store> {
  try {
    return await openStore(directory);
  } catch (error) {
    if (error instanceof StoreDamaged) throw new StoreDamaged(directory, error.what, keepIt);
    throw error;
  }
}

/** The tables of rows of a survivor. A database that is missing or cannot be opened has none. */
export function openRows({ directory }: Survivor): RowSnapshot {
  const path = join(directory, 'store', rowsFileName);
  try {
    const pages = existsSync(path) ? new SqlitePages(path, 'reader') : undefined;
    if (pages !== undefined) return Object.assign(new RowTables(pages), { close: () => pages.close() });
  } catch (error) {
    if (!isDatabaseDamaged(error)) throw error;
  }
  return Object.assign(new RowTables({ before: () => undefined, keysIn: () => [] }), { close() {} });
}

function read(directory: string, node: NodeId, records: ReadonlyMap<string, Uint8Array>): Survivor {
  try {
    return readSurvivor(directory, node, records);
  } catch (error) {
    throw new StoreDamaged(join(directory, 'store'), (error as Error).message, keepIt);
  }
}
