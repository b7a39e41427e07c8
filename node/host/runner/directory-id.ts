import { statSync } from 'node:fs';

/**
 * Identifies a directory on this machine by its file system and inode. A copy of the directory has another id; a renamed
 * directory keeps its id. Throws the file system's error.
 */
export function directoryId(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true });
  return `${dev}:${ino}`;
}
