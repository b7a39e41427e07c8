import { readFile } from 'node:fs/promises';
import { fileText, isGarbled } from '../../lib/file-text.ts';
import { UsageError } from '../output/command-error.ts';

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
