import { existsSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

function isInPackage(directory: string): boolean {
  const parent = dirname(directory);
  return parent !== directory && (existsSync(join(parent, 'package.json')) || isInPackage(parent));
}

/**
 * Gives a directory an empty `package.json` if there is one above it, as when the state folder lies in a project. Node
 * runs no script whose nearest `package.json` it cannot read, and npm would install beside that file. Returns the files
 * that a confined process must be able to read. Throws the file system's error.
 */
export function endPackageScope(directory: string): string[] {
  if (!isInPackage(resolve(directory))) return [];
  const file = join(directory, 'package.json');
  if (!statSync(file, { throwIfNoEntry: false })?.size) writeFileSync(file, '{}\n');
  return [file];
}
