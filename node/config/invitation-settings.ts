import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileText } from '../lib/file-text.ts';
import { type InvitationContent, InvitationUnreadable, parseInvitation } from '../lib/invitation-text.ts';
import type { Variables } from './setting.ts';
import { clusterSettings, keySettings, processSettings } from './settings.ts';

const wrong = keySettings.invitationFile.invalid;

export interface InvitationSettings {
  file: string;
  /** Where the node keeps what it receives for the invitation. */
  files: { directory: string; networkKey: string; tokenPublicKey: string };
}

/** Checks the settings of a node that joins by invitation; undefined for other nodes. Throws `EnvironmentError`. */
export function readInvitationSettings(variables: Variables): InvitationSettings | undefined {
  const { invitationFile, networkKeyFile, tokenPublicKeyFile, joinKeyFile } = keySettings;
  const file = invitationFile.read(variables);
  if (file === undefined) return undefined;
  const keyFile = [networkKeyFile, tokenPublicKeyFile, joinKeyFile].find((one) => one.read(variables)?.trim());
  if (keyFile !== undefined)
    throw wrong(`excludes ${keyFile.variable}: an invited node gets its keys from the cluster`);
  if (clusterSettings.expect.read(variables) > 0)
    throw wrong('excludes CONCLAVE_EXPECT: an invited node founds no cluster');
  if (clusterSettings.founders.read(variables).length > 0)
    throw wrong('excludes CONCLAVE_FOUNDERS: an invited node founds no cluster');
  const directory = join(processSettings.dataDirectory.read(variables).trim(), 'invited');
  const networkKey = join(directory, 'network.key');
  return { file, files: { directory, networkKey, tokenPublicKey: join(directory, 'token-public.pem') } };
}

/**
 * Reads the invitation. A node that has joined needs none, so that the operator can remove the file. Throws
 * `EnvironmentError`, whose message has nothing of the file's content.
 */
export async function readInvitation(file: string, isNeeded: boolean): Promise<InvitationContent | undefined> {
  try {
    return parseInvitation(fileText(await readFile(file)));
  } catch (error) {
    if (!isNeeded) return undefined;
    const { message } = error as Error;
    if (error instanceof InvitationUnreadable) throw wrong(`names a file whose invitation ${message}`);
    throw wrong(`names a file that cannot be read (${message})`);
  }
}
