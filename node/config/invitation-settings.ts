import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileText } from '../lib/file-text.ts';
import { type InvitationContent, InvitationUnreadable, parseInvitation } from '../lib/invitation-text.ts';
import { EnvironmentError } from './environment-error.ts';

const variable = 'CONCLAVE_INVITATION_FILE';
const wrong = (problem: string): EnvironmentError => new EnvironmentError(variable, problem, '/run/secrets/invitation');

export interface InvitationSettings {
  file: string;
  /** Where the node keeps what it receives for the invitation. */
  files: { directory: string; networkKey: string; tokenPublicKey: string };
}

/** Checks the settings of a node that joins by invitation; undefined for other nodes. Throws `EnvironmentError`. */
export function readInvitationSettings(
  text: (name: string, otherwise: string) => string,
): InvitationSettings | undefined {
  const file = text(variable, '');
  if (file === '') return undefined;
  const keyFile = ['CONCLAVE_NETWORK_KEY_FILE', 'CONCLAVE_TOKEN_PUBLIC_KEY_FILE', 'CONCLAVE_JOIN_KEY_FILE'].find(
    (name) => text(name, '') !== '',
  );
  if (keyFile !== undefined) throw wrong(`excludes ${keyFile}: an invited node gets its keys from the cluster`);
  if (Number(text('CONCLAVE_EXPECT', '0')) > 0)
    throw wrong('excludes CONCLAVE_EXPECT: an invited node founds no cluster');
  if (text('CONCLAVE_FOUNDERS', '') !== '')
    throw wrong('excludes CONCLAVE_FOUNDERS: an invited node founds no cluster');
  const directory = join(text('CONCLAVE_DATA', ''), 'invited');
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
