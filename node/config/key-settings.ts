import type { KeyObject } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Environment } from './environment.ts';
import { EnvironmentError, quoted } from './environment-error.ts';

/** Throws when a file is not of its kind. */
type Check = (bytes: Buffer) => unknown;

/** What only the runtime knows: the formats of the files, and of addresses. */
interface Checks {
  networkKey: Check;
  publicKeys(pem: string): void;
  joinKey(bytes: Buffer): KeyObject;
  isLoopback(address: string): boolean;
}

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

const joinKeyKind: KeyFileKind = {
  name: 'CONCLAVE_JOIN_KEY_FILE',
  kind: 'a join key, such as "conclave keys make" writes',
  example: '/secrets/join.key',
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

/** Refuses the settings with which strangers could become members. Throws `EnvironmentError`. */
function checkGuarded(
  { networkKeyFile, joinKeyFile, listen, expect, dataDirectory }: Environment,
  { isLoopback }: Checks,
): void {
  const exposed = listen.find((address) => !isLoopback(address));
  if (networkKeyFile === undefined && exposed !== undefined) {
    throw new EnvironmentError(networkKeyKind.name, `is missing, and anybody could connect to ${quoted(exposed)}`, {
      advice: 'Set the variables that "conclave keys make" prints, or CONCLAVE_LISTEN=/ip4/127.0.0.1/tcp/7000.',
    });
  }
  const founds = expect > 0 && !existsSync(join(dataDirectory, 'store'));
  if (founds && networkKeyFile !== undefined && joinKeyFile === undefined) {
    throw new EnvironmentError(joinKeyKind.name, 'is missing, and the founders of a cluster need a join key', {
      advice: 'Set it to the join.key of "conclave keys make".',
    });
  }
}

/** Reads the key files of a node. Throws `EnvironmentError`. */
export async function readKeyFiles(
  environment: Environment,
  checks: Checks,
): Promise<{ networkKey: Uint8Array | undefined; tokenPublicKeysPem: string; joinKey: KeyObject | undefined }> {
  checkGuarded(environment, checks);
  const { networkKeyFile: file, tokenPublicKeyFile, joinKeyFile } = environment;
  const networkKey = file === undefined ? undefined : await readKey(file, networkKeyKind, checks.networkKey);
  const pem = await readKey(tokenPublicKeyFile, tokenKeyKind, (bytes) => checks.publicKeys(bytes.toString('utf8')));
  const joinKey =
    joinKeyFile === undefined ? undefined : checks.joinKey(await readKey(joinKeyFile, joinKeyKind, checks.joinKey));
  return { networkKey, tokenPublicKeysPem: pem.toString('utf8'), joinKey };
}
