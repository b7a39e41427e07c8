import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { KeyRing } from '../../kernel/model/keys.ts';
import { writeDurably } from '../store/durable-file.ts';
import { isDiskFull, StoreFull, StoreWriteFailed } from '../store/store-errors.ts';

/** The key ring of a data directory is damaged. It was not changed. */
export class KeyRingDamaged extends Error {
  override readonly name = 'KeyRingDamaged';
}

const ringFileName = 'keys';

const seal = (json: string): string => `conclave keys 1 ${crc32(json).toString(16).padStart(8, '0')}\n${json}\n`;

/** Undefined while the cluster has never changed a key. Throws `KeyRingDamaged`. */
export async function readRing(directory: string): Promise<KeyRing | undefined> {
  const file = join(directory, ringFileName);
  const text = await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
  if (text === undefined) return undefined;
  const json = text.split('\n')[1] ?? '';
  if (text === seal(json)) return JSON.parse(json) as KeyRing;
  // Going on with the key files alone would bring retired signing keys back.
  throw new KeyRingDamaged(
    `The key ring of this node, ${file}, is damaged. Nothing was changed. Remove it, and start the node with the key ` +
      'files that "conclave keys export" writes.',
  );
}

/** Rejects with `StoreFull` or `StoreWriteFailed`. */
export const writeRing = (directory: string, ring: KeyRing): Promise<void> =>
  writeDurably(join(directory, ringFileName), seal(JSON.stringify(ring))).catch((error: Error) => {
    throw isDiskFull(error) ? new StoreFull(directory) : new StoreWriteFailed(directory, error.message);
  });
