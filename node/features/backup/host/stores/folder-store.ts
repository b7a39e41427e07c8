import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Bytes } from '../file/byte-source.ts';
import type { Store } from './store.ts';

/** Writes a file that only its owner can read. It gets its name when it is whole and durable. Resolves with its size. */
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
