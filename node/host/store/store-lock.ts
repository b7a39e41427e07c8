import { access, mkdtempDisposable, symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { Level } from 'level';
import { isLockHeld } from './store-errors.ts';

/**
 * Runs `use` while no other process can open the store of a directory, without opening the store itself. Returns
 * undefined and does not run `use` if another process has the store open.
 *
 * LevelDB locks the file `LOCK`, and Node has no function for such locks. So this opens an empty temporary database
 * whose own `LOCK` is a symbolic link to that file.
 */
export async function withStoreLocked<T>(directory: string, use: () => Promise<T>): Promise<T | undefined> {
  const lock = resolve(directory, 'LOCK');
  const isThere = await access(lock).then(
    () => true,
    () => false,
  );
  // Without a lock file, LevelDB has never opened this directory.
  if (!isThere) return use();
  await using beside = await mkdtempDisposable(`${resolve(directory)}.lock-`);
  await symlink(lock, join(beside.path, 'LOCK'));
  await using database = new Level(beside.path);
  try {
    await database.open();
  } catch (error) {
    const { message, cause } = error as Error;
    if (isLockHeld(`${message} ${cause instanceof Error ? cause.message : ''}`)) return undefined;
    throw error;
  }
  return await use();
}
