import { readFile } from 'node:fs/promises';
import type { Environment } from './environment.ts';
import { EnvironmentError } from './environment-error.ts';

/** Throws when a file is not of its kind. */
type Check = (bytes: Buffer) => unknown;

interface KeyFileKind {
  name: string;
  /** Description of the expected file, and how to get one. */
  kind: string;
  example: string;
}

const networkKeyKind: KeyFileKind = {
  name: 'CONCLAVE_NETWORK_KEY_FILE',
  kind: 'a network key, such as "conclave up" makes',
  example: '/secrets/network.key',
};
const tokenKeyKind: KeyFileKind = {
  name: 'CONCLAVE_TOKEN_PUBLIC_KEY_FILE',
  kind: 'an Ed25519 public key in PEM, such as "openssl pkey -pubout" writes',
  example: '/secrets/token-public.pem',
};

async function readKey(file: string, { name, kind, example }: KeyFileKind, check: Check): Promise<Buffer> {
  let bytes: Buffer;
  try {
    bytes = await readFile(file);
  } catch (error) {
    throw new EnvironmentError(name, `names a file that cannot be read (${(error as Error).message})`, example);
  }
  try {
    check(bytes);
  } catch {
    // The cause is left out, because it may repeat a part of the key.
    throw new EnvironmentError(name, `names a file, ${file}, that is not ${kind}`, example);
  }
  return bytes;
}

/** Reads the two key files of a node. Throws `EnvironmentError`. */
export async function readKeyFiles(
  { networkKeyFile: file, tokenPublicKeyFile }: Environment,
  checks: { networkKey: Check; publicKeys(pem: string): void },
): Promise<{ networkKey: Uint8Array | undefined; tokenPublicKeysPem: string }> {
  const networkKey = file === undefined ? undefined : await readKey(file, networkKeyKind, checks.networkKey);
  const pem = await readKey(tokenPublicKeyFile, tokenKeyKind, (bytes) => checks.publicKeys(bytes.toString('utf8')));
  return { networkKey, tokenPublicKeysPem: pem.toString('utf8') };
}
