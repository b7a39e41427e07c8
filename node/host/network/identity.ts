import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { names } from '../../store/quarantine.ts';

/** The identity file is damaged. It was not changed. */
export class IdentityDamaged extends Error {
  override readonly name = 'IdentityDamaged';
}

/** Name of the key file in the data directory. */
export const identityFileName = names.identity;

/** Undefined for a damaged key. No error tells the cause, which may contain key material. */
export function parseIdentity(bytes: Uint8Array): Ed25519PrivateKey | undefined {
  try {
    const key = privateKeyFromProtobuf(bytes);
    return key.type === 'Ed25519' ? key : undefined;
  } catch {
    return undefined;
  }
}

/** Loads the node's Ed25519 key from the data directory. The first start generates it, readable by its owner only. */
export async function loadIdentity(directory: string): Promise<Ed25519PrivateKey> {
  const file = join(directory, identityFileName);
  let bytes: Buffer;
  try {
    bytes = await readFile(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    const key = await generateKeyPair('Ed25519');
    const fresh = `${file}.new`;
    await writeFile(fresh, privateKeyToProtobuf(key), { mode: 0o600, flush: true });
    await rename(fresh, file);
    return key;
  }
  const key = parseIdentity(bytes);
  if (key !== undefined) return key;
  throw new IdentityDamaged(
    `The identity of this node, ${file}, is damaged. Nothing was changed. Restore it, or start with an empty data ` +
      'directory: the node joins as a new member and gets its state from the others.',
  );
}
