import { readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';

/** The paths that a process may use, each with everything below it. */
export interface Reach {
  /** To be read and executed. */
  read: string[];
  /** To be changed as well. */
  write: string[];
}

/** The path without symbolic links, as far as it exists. */
export function realPathOf(path: string): string {
  const whole = resolve(path);
  try {
    return realpathSync.native(whole);
  } catch {
    return whole === dirname(whole) ? whole : join(realPathOf(dirname(whole)), basename(whole));
  }
}

/** Whether `path` is `directory` or lies below it. Both must be real paths. */
const isWithin = (path: string, directory: string): boolean =>
  path === directory || path.startsWith(directory.endsWith(sep) ? directory : directory + sep);

/**
 * Returns paths that cover the real paths `allowed` without `hidden`. Landlock has no rule that denies, so a directory with
 * something hidden below it is replaced by its other entries. Nothing can be listed or created in that directory
 * itself. A path that is allowed by name inside a hidden directory stays.
 */
export function without(allowed: readonly string[], hidden: readonly string[]): string[] {
  if (allowed.length === 0) return [];
  const secrets = hidden.map(realPathOf);
  const cover = (path: string): string[] => {
    if (secrets.includes(path)) return [];
    if (!secrets.some((secret) => isWithin(secret, path))) return [path];
    return entriesOf(path).flatMap(cover);
  };
  return [...new Set(allowed.flatMap(cover))];
}

/** The paths in a directory, without symbolic links: a rule for one would allow its target, wherever that is. */
export function entriesOf(directory: string): string[] {
  try {
    const entries = readdirSync(directory, { withFileTypes: true });
    return entries.filter((entry) => !entry.isSymbolicLink()).map(({ name }) => join(directory, name));
  } catch {
    return [];
  }
}
