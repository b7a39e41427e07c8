import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Option } from 'commander';
import { readPassword } from '../../../cli/options/secret-input.ts';
import { CommandRefused, UsageError } from '../../../cli/output/command-error.ts';
import { bytesText, plural, tableOf } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { Bytes } from '../host/file/frames.ts';
import { isS3, readStored } from '../host/file/location.ts';
import type { BackupSummary } from '../host/file/records.ts';
import { passphraseName } from '../host/file/store.ts';

export const passphraseOption = (): Option =>
  new Option('--passphrase-file <file>', `file with the passphrase (default: ${passphraseName})`);

/** The passphrase from the file or the environment; undefined if the user gave none. Throws `UsageError`. */
export async function readPassphrase({
  passphraseFile,
}: {
  passphraseFile?: string | undefined;
}): Promise<string | undefined> {
  if (passphraseFile !== undefined) return readPassword(passphraseFile);
  const passphrase = process.env[passphraseName];
  // A script whose secret is missing must not get a backup in the clear.
  if (passphrase === '') throw new UsageError(`${passphraseName} is empty. Nothing was changed. Set it, or unset it.`);
  return passphrase;
}

const readBytes = 1024 * 1024;

/** The bytes of a backup. `read` begins at the first byte each time, unless the input was opened for one reading. */
export interface BackupInput {
  read(): Bytes;
  close(): Promise<void>;
}

const unreadable = (what: string, error: unknown): CommandRefused =>
  new CommandRefused(`${what}: ${(error as Error).message}. Nothing was changed.`);

async function* from(file: FileHandle): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(readBytes), 0, readBytes, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

const inputOf = (file: FileHandle): BackupInput => ({ read: () => from(file), close: () => file.close() });

/** A restore reads its file twice, to verify all of it before the first change. So a stream is kept in a file. */
async function openStream(bytes: Bytes, isReadTwice: boolean): Promise<BackupInput> {
  if (!isReadTwice) return { read: () => bytes, close: async () => {} };
  let file: FileHandle | undefined;
  try {
    const directory = await mkdtemp(join(tmpdir(), 'conclave-restore-'));
    // The copy has the cluster's secrets. Without a name, it ends with this process, however that ends.
    file = await open(join(directory, 'backup'), 'w+', 0o600).finally(() => rm(directory, { recursive: true }));
    for await (const piece of bytes) await file.appendFile(piece);
    return inputOf(file);
  } catch (error) {
    await file?.close();
    if (error instanceof CommandRefused) throw error;
    throw unreadable(`The backup cannot be copied to ${tmpdir()} (TMPDIR)`, error);
  }
}

/** Opens a file or a named pipe. */
async function openFile(path: string, isReadTwice: boolean): Promise<BackupInput> {
  const file = await open(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw unreadable('The backup cannot be read', error);
    throw new CommandRefused(`There is no file ${resolve(path)}. Nothing was changed. Check the name of the backup.`);
  });
  const kind = await file.stat();
  if (kind.isFile()) return inputOf(file);
  if (!kind.isDirectory()) return openStream(file.createReadStream(), isReadTwice);
  await file.close();
  throw new CommandRefused(`${path} is a folder. Nothing was changed. Name a backup in it.`);
}

async function* fromS3(location: string): AsyncGenerator<Uint8Array> {
  try {
    yield* readStored(location, process.env);
  } catch (error) {
    throw unreadable('The backup cannot be read', error);
  }
}

/** Opens a path, `-` for standard input, or a location in an S3 store with the credentials of the environment. */
export function openBackup(location: string, isReadTwice: boolean): Promise<BackupInput> {
  if (isS3(location)) return openStream(fromS3(location), isReadTwice);
  return location === '-' ? openStream(process.stdin, isReadTwice) : openFile(location, isReadTwice);
}

const namedMax = 10;

function named(names: readonly string[]): string {
  const more = names.length > namedMax ? ` and ${names.length - namedMax} more` : '';
  return printable(names.slice(0, namedMax).join(', ')) + more;
}

/** What a backup does not have; no lines for most backups. */
export function backupWarnings({ missing, contents: { branched } }: BackupSummary): string[] {
  const lacking = missing.map(({ name, reason }) => `${name} (${reason})`);
  return [
    ...(missing.length > 0 ? [`The backup is PARTIAL. It lacks the state of ${named(lacking)}.`] : []),
    ...(branched.length > 0
      ? [`The backup has no forks and branches, only the main history of ${named(branched)}.`]
      : []),
  ];
}

/** What is in a backup, for people. */
export function backupText(summary: BackupSummary): string {
  const { cluster, index, takenMs, release, contents, agents, missing } = summary;
  const unstarted = contents.agents - agents.length - missing.length;
  const types = contents.types.map(({ name, version, agents }) => [printable(name), `${version}`, `${agents}`]);
  const { groups, values = 0, tokens = 0, accounts = 0 } = contents;
  const others = [plural(groups, 'group'), plural(values, 'key'), plural(tokens, 'token'), plural(accounts, 'account')];
  return [
    printable(`Backup of cluster ${cluster} at log index ${index}, written by Conclave ${release}`),
    `Taken      ${new Date(takenMs).toISOString()}`,
    `Encrypted  ${summary.isEncrypted ? 'yes' : "no: the file has the cluster's data in the clear"}`,
    `Cluster    ${others.join(', ')}; ${bytesText(summary.clusterBytes)} with the code of the types`,
    `Agents     ${agents.length} with a state, ${bytesText(summary.agentBytes)}` +
      (unstarted > 0 ? `; ${unstarted} that had never run` : ''),
    ...(types.length > 0 ? [tableOf(['Type', 'Version', 'Agents'], types)] : []),
    ...backupWarnings(summary),
  ].join('\n');
}
