import { readFile } from 'node:fs/promises';
import type { Logger } from 'pino';
import { checkPublicKeys } from './api/bearer.ts';
import type { Environment } from './environment.ts';
import { EnvironmentError } from './environment-error.ts';
import type { KeyStore } from './runtime/keys/key-store.ts';
import { type KeyFiles, readNetworkKey } from './runtime/network/key-files.ts';

const refusalLogMs = 10_000;
/** Connections are reset for other reasons, too, but not again and again. */
const refusalsMin = 5;

interface KeyFileKind {
  name: string;
  /** Description of the expected file, and how to get one. */
  kind: string;
  example: string;
  /** Throws, or rejects, when the file is not of this kind. */
  check(bytes: Buffer): unknown;
}

const networkKeyKind: KeyFileKind = {
  name: 'CONCLAVE_NETWORK_KEY_FILE',
  kind: 'a network key, such as "conclave up" makes',
  example: '/secrets/network.key',
  check: readNetworkKey,
};
const tokenKeyKind: KeyFileKind = {
  name: 'CONCLAVE_TOKEN_PUBLIC_KEY_FILE',
  kind: 'an Ed25519 public key in PEM, such as "openssl pkey -pubout" writes',
  example: '/secrets/token-public.pem',
  check: (bytes) => checkPublicKeys(bytes.toString('utf8')),
};

async function readKey(file: string, { name, kind, example, check }: KeyFileKind): Promise<Buffer> {
  let bytes: Buffer;
  try {
    bytes = await readFile(file);
  } catch (error) {
    throw new EnvironmentError(name, `names a file that cannot be read (${(error as Error).message})`, example);
  }
  try {
    await check(bytes);
  } catch {
    // The cause is left out, because it may repeat a part of the key.
    throw new EnvironmentError(name, `names a file, ${file}, that is not ${kind}`, example);
  }
  return bytes;
}

/** Reads the two key files of a node. Throws `EnvironmentError`. */
export async function readKeyFiles({ networkKeyFile, tokenPublicKeyFile }: Environment): Promise<KeyFiles> {
  const networkKey = networkKeyFile === undefined ? undefined : await readKey(networkKeyFile, networkKeyKind);
  return { networkKey, tokenPublicKeysPem: (await readKey(tokenPublicKeyFile, tokenKeyKind)).toString('utf8') };
}

/** Tells the operator what to do while other nodes refuse this one and it cannot serve. */
export function warnOfRefusedKey(
  { networkKeyFile }: Environment,
  keys: KeyStore,
  isReady: () => boolean,
  log: Logger,
): void {
  let warnedMs = Number.NEGATIVE_INFINITY;
  let refusals = 0;
  keys.guard.onRefused = (address) => {
    refusals = isReady() ? 0 : refusals + 1;
    if (refusals < refusalsMin || performance.now() - warnedMs < refusalLogMs) return;
    warnedMs = performance.now();
    log.warn(
      { address, generation: keys.networkGeneration },
      `the node at ${address} refuses this node's network key; it is tried again. If the key was changed while this ` +
        `node was away, replace ${networkKeyFile} by the file that "conclave keys export" writes, and start the node ` +
        'again. A node that was removed cannot come back',
    );
  };
}
