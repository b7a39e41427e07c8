import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { type Readable, Writable } from 'node:stream';
import { FleetError } from '../../../docker/fleet.ts';
import { fileText, isGarbled } from '../../lib/file-text.ts';
import { InvitationUnreadable, invitationLengthMax } from '../../lib/invitation-text.ts';
import { UsageError } from '../output/command-error.ts';
import { type Console, exitCodes } from '../output/output.ts';

type Input = NodeJS.ReadableStream & { isTTY?: boolean };

/** Far above the limit of a secret, which the cluster checks. */
const inputBytesMax = 1024 * 1024;

async function askHidden(name: string, input: Input, { err }: Pick<Console, 'err'>): Promise<string> {
  const output = new Writable({ write: (_echo, _encoding, done) => done() });
  const terminal = createInterface({ input, output, terminal: true, historySize: 0 });
  err.write(`Value of ${name} (not shown): `);
  try {
    return await new Promise((resolve, reject) => {
      terminal.once('line', resolve).once('close', () => resolve(''));
      terminal.once('SIGINT', () => reject(new FleetError('Interrupted. Nothing was changed.', exitCodes.interrupted)));
    });
  } finally {
    terminal.close();
    err.write('\n');
  }
}

async function readAll(input: Input): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of input) {
    chunks.push(Buffer.from(chunk));
    bytes += chunk.length;
    if (bytes > inputBytesMax) throw new UsageError('The input is too long for a secret. Nothing was changed.');
  }
  return fileText(Buffer.concat(chunks)).replace(/\r?\n$/, '');
}

/** Reads a value that must be in neither the list of processes nor a shell's history. Throws `UsageError`. */
export async function readSecret(name: string, console: Pick<Console, 'err'>, input: Input = process.stdin) {
  const value = input.isTTY ? await askHidden(name, input, console) : await readAll(input);
  if (value !== '' && !isGarbled(value)) return value;
  const problem = value === '' ? 'is empty' : 'is not UTF-8';
  throw new UsageError(
    `The value ${problem}. Nothing was changed. Type it at the prompt, or give it as standard input.`,
  );
}

/** Reads a password as an editor or a shell saved it. Throws `UsageError`, which has nothing of the file's content. */
export async function readPassword(file: string): Promise<string> {
  const wrong = (problem: string): UsageError =>
    new UsageError(`The password file ${file} ${problem}. Nothing was changed. Give a file with one line in UTF-8.`);
  const bytes = await readFile(file).catch((error: NodeJS.ErrnoException) => {
    throw wrong(`cannot be read (${error.code})`);
  });
  const [password, second] = fileText(bytes)
    .split(/[\r\n]/)
    .filter((line) => line.trim() !== '');
  if (password === undefined) throw wrong('is empty');
  if (second !== undefined) throw wrong('has more than one line');
  if (isGarbled(password)) throw wrong('is in another encoding');
  return password;
}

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
    if (file !== undefined) return parse(await readPasted(createReadStream(file)));
    return parse(pasted === '-' ? await readPasted(process.stdin) : pasted);
  } catch (error) {
    const { message } = error as Error;
    const problem = error instanceof InvitationUnreadable ? message : `cannot be read (${message})`;
    throw new UsageError(
      `The invitation ${problem}. Nothing was changed. Copy all that "${maker}" printed, or name a file with "--file".`,
    );
  }
}

async function readPasted(input: Readable): Promise<string> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of input) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.byteLength > 4 * invitationLengthMax) break;
  }
  return fileText(bytes);
}
