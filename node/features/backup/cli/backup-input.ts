import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { CommandRefused } from '../../../cli/output/command-error.ts';
import type { Bytes } from '../host/file/byte-source.ts';
import { isS3, readStored } from '../host/stores/location.ts';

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

/** A whole restore reads its file twice, to verify all of it before the first change. So a stream is kept in a file. */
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
