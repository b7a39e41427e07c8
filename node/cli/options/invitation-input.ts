import { createReadStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { fileText } from '../../lib/file-text.ts';
import { InvitationUnreadable, invitationLengthMax } from '../../lib/invitation-text.ts';
import { UsageError } from '../output/command-error.ts';

/**
 * Reads an invitation from the arguments, standard input or a file; undefined if none is given. A shell makes several
 * words of one that was pasted with spaces. `maker`: the command that prints such invitations. Throws `UsageError`.
 */
export async function readInvitation<T>(
  words: string[],
  file: string | undefined,
  parse: (pasted: string) => T,
  maker: string,
): Promise<T | undefined> {
  if (words.length > 0 && file !== undefined)
    throw new UsageError('Both an invitation and "--file" were given. Nothing was changed. Give one of them.');
  if (words.length === 0 && file === undefined) return undefined;
  const pasted = words.join(' ');
  try {
    if (file !== undefined) return parse(await readAll(createReadStream(file)));
    return parse(pasted === '-' ? await readAll(process.stdin) : pasted);
  } catch (error) {
    const { message } = error as Error;
    const problem = error instanceof InvitationUnreadable ? message : `cannot be read (${message})`;
    throw new UsageError(
      `The invitation ${problem}. Nothing was changed. Copy all that "${maker}" printed, or name a file with "--file".`,
    );
  }
}

async function readAll(input: Readable): Promise<string> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of input) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.byteLength > 4 * invitationLengthMax) break;
  }
  return fileText(bytes);
}
