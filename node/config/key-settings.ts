import type { KeyObject } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { quoted } from './environment-error.ts';
import { readInvitationSettings } from './invitation-settings.ts';
import { readSection, type Setting, type Variables } from './setting.ts';
import { keySettings } from './settings.ts';

/** Reads where the keys of a node are. A node that joins by invitation writes the files itself. Throws `EnvironmentError`. */
export function readKeySettings(variables: Variables) {
  const given = readSection(keySettings, variables);
  const invitation = readInvitationSettings(variables);
  const { networkKey: networkKeyFile = given.networkKeyFile, tokenPublicKey = given.tokenPublicKeyFile } =
    invitation?.files ?? {};
  if (tokenPublicKey === undefined) throw keySettings.tokenPublicKeyFile.invalid('is missing');
  return { invitation, networkKeyFile, joinKeyFile: given.joinKeyFile, tokenPublicKeyFile: tokenPublicKey };
}

type KeyEnvironment = ReturnType<typeof readKeySettings> & { listen: string[]; expect: number; dataDirectory: string };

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
  setting: Setting<unknown>;
  /** Description of the expected file, and how to get one. */
  kind: string;
}

const networkKeyKind: KeyFileKind = {
  setting: keySettings.networkKeyFile,
  kind: 'a network key, such as "conclave up" makes',
};
const tokenKeyKind: KeyFileKind = {
  setting: keySettings.tokenPublicKeyFile,
  kind: 'an Ed25519 public key in PEM, such as "openssl pkey -pubout" writes',
};
const joinKeyKind: KeyFileKind = {
  setting: keySettings.joinKeyFile,
  kind: 'a join key, such as "conclave keys make" writes',
};

async function readKey(file: string, { setting, kind }: KeyFileKind, check: Check): Promise<Buffer> {
  let bytes: Buffer;
  try {
    bytes = await readFile(file);
  } catch (error) {
    throw setting.invalid(`names a file that cannot be read (${(error as Error).message})`);
  }
  try {
    check(bytes);
  } catch {
    // The cause is left out, because it may repeat a part of the key.
    throw setting.invalid(`names a file, ${file}, that is not ${kind}`);
  }
  return bytes;
}

/** Refuses the settings with which strangers could become members. Throws `EnvironmentError`. */
function checkGuarded(
  { networkKeyFile, joinKeyFile, listen, expect, dataDirectory }: KeyEnvironment,
  { isLoopback }: Checks,
): void {
  const exposed = listen.find((address) => !isLoopback(address));
  if (networkKeyFile === undefined && exposed !== undefined) {
    throw keySettings.networkKeyFile.invalid(
      `is missing, and anybody could connect to ${quoted(exposed)}`,
      'Set the variables that "conclave keys make" prints, or CONCLAVE_LISTEN=/ip4/127.0.0.1/tcp/7000.',
    );
  }
  const founds = expect > 0 && !existsSync(join(dataDirectory, 'store'));
  if (founds && networkKeyFile !== undefined && joinKeyFile === undefined) {
    throw keySettings.joinKeyFile.invalid(
      'is missing, and the founders of a cluster need a join key',
      'Set it to the join.key of "conclave keys make".',
    );
  }
}

/** Reads the key files of a node. Throws `EnvironmentError`. */
export async function readKeyFiles(
  environment: KeyEnvironment,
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
