import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Bytes } from './frames.ts';

export interface StoredFile {
  name: string;
  bytes: number;
}

/** A place with files. The messages of its errors have no credentials, so they may stand in logs and events. */
export interface Store {
  list(): Promise<StoredFile[]>;
  /** The file appears, or replaces one of its name, only when all bytes are stored. Resolves with their number. */
  write(name: string, bytes: Bytes): Promise<number>;
  read(name: string): AsyncIterable<Uint8Array>;
  remove(name: string): Promise<void>;
}

/** Variables with the credentials and the region for S3, named as the tools of AWS name them, the proxy, and the passphrase. */
export type BackupSecrets = Readonly<Record<string, string | undefined>>;

export const passphraseName = 'CONCLAVE_BACKUP_PASSPHRASE';

/** Writes a file that only its owner can read. It gets its name when it is complete and durable. Resolves with its size. */
export async function writeWhole(path: string, bytes: Bytes): Promise<number> {
  const unfinished = `${path}.${randomBytes(4).toString('hex')}.unfinished`;
  const file = await open(unfinished, 'wx', 0o600);
  let size = 0;
  try {
    for await (const piece of bytes) {
      await file.appendFile(piece);
      size += piece.byteLength;
    }
    await file.sync();
    await rename(unfinished, path);
  } finally {
    await file.close();
    await rm(unfinished, { force: true });
  }
  await using folder = await open(dirname(path));
  await folder.sync();
  return size;
}

const unlessMissing = (error: NodeJS.ErrnoException): undefined => {
  if (error.code !== 'ENOENT') throw error;
};

export const folderStore = (folder: string): Store => ({
  async list() {
    const files = [];
    for (const name of (await readdir(folder).catch(unlessMissing)) ?? []) {
      const found = await stat(join(folder, name)).catch(unlessMissing);
      if (found?.isFile()) files.push({ name, bytes: found.size });
    }
    return files;
  },
  async write(name, bytes) {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    return writeWhole(join(folder, name), bytes);
  },
  read: (name) => createReadStream(join(folder, name)),
  remove: (name) => rm(join(folder, name), { force: true }),
});

/** A scheduled backup, as its name describes it. */
export interface ListedBackup extends StoredFile {
  cluster: string;
  /** When it was due, ms since 1970. */
  dueMs: number;
  isPartial: boolean;
}

const pattern = /^conclave-(.+)-(\d{4}-\d\d-\d\dT\d\d)(\d\d)(\d\d)Z(\.partial)?\.backup(\.\w+\.unfinished)?$/;

const inName = (cluster: string): string => cluster.replaceAll(/[^\w.]/g, '_');

export function backupName(cluster: string, dueMs: number, isPartial: boolean): string {
  const time = new Date(dueMs).toISOString().slice(0, 19).replaceAll(':', '');
  return `conclave-${inName(cluster)}-${time}Z${isPartial ? '.partial' : ''}.backup`;
}

/** The files that schedules wrote, newest first. */
function named(files: readonly StoredFile[]): (ListedBackup & { isUnfinished: boolean })[] {
  const all = files.flatMap((file) => {
    const [, cluster, hour, minute, second, partial, unfinished] = pattern.exec(file.name) ?? [];
    const dueMs = Date.parse(`${hour}:${minute}:${second}Z`);
    if (cluster === undefined || Number.isNaN(dueMs)) return [];
    return [{ ...file, cluster, dueMs, isPartial: partial !== undefined, isUnfinished: unfinished !== undefined }];
  });
  return all.sort((a, b) => b.dueMs - a.dueMs);
}

/** The backups of all clusters among the files of a store, newest first. */
export const backupsIn = (files: readonly StoredFile[]): ListedBackup[] =>
  named(files).flatMap(({ isUnfinished, ...backup }) => (isUnfinished ? [] : [backup]));

/**
 * The files that a cluster removes once `stored` is there: all but the newest `keep` backups, and what a node left that
 * died while it wrote. Partial backups are counted apart, so that they displace no complete one. Files of later times, of
 * other clusters and of other programs stay.
 */
export function outdated(files: readonly StoredFile[], stored: string, keep: number): string[] {
  const all = named(files);
  const newest = all.find(({ name }) => name === stored);
  const own = all.filter(({ cluster, dueMs }) => cluster === newest?.cluster && dueMs <= newest.dueMs);
  const kept = [false, true].flatMap((kind) =>
    own.filter(({ isPartial, isUnfinished }) => isPartial === kind && !isUnfinished).slice(0, keep),
  );
  return own.filter((file) => !kept.includes(file)).map(({ name }) => name);
}
