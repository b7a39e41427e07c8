import { type FSWatcher, readdirSync, watch } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pause } from '../../../../sdk/client/connection.ts';

const directoriesMax = 256;
/** An editor saves in several steps, and a formatter follows it. */
const quietMs = 25;
const quietRoundsMax = 20;
const isSkipped = (name: string): boolean => name.startsWith('.') || name === 'node_modules' || name === '__pycache__';

/**
 * Reports saves in a folder, and beside the files outside it that its code imports. Directories are watched and not
 * files, because many editors replace a file by renaming another one.
 */
export class FolderWatch {
  readonly #folder: string;
  readonly #warn: (text: string) => void;
  #watchers: FSWatcher[] = [];
  #hasWarned = false;
  /** The first and the latest change that `saved` has not reported. */
  #changed: { firstMs: number; lastMs: number } | undefined;
  #wake: (() => void) | undefined;

  constructor(folder: string, warn: (text: string) => void) {
    this.#folder = resolve(folder);
    this.#warn = warn;
  }

  /** Watches the directories as they are now. All watchers are new, since one does not follow a replaced directory. */
  renew(inputs: readonly string[]): void {
    const own = inputs.filter((file) => !file.split(/[\\/]/).includes('node_modules'));
    const directories = new Set([this.#folder, ...own.map((file) => dirname(file))]);
    // A file that the code imports may not exist yet.
    for (const directory of directories) {
      if (directories.size >= directoriesMax) break;
      if (directory.startsWith(this.#folder)) for (const below of subdirectoriesOf(directory)) directories.add(below);
    }
    const before = this.#watchers;
    this.#watchers = [...directories].slice(0, directoriesMax).flatMap((directory) => this.#watch(directory) ?? []);
    for (const watcher of before) watcher.close();
  }

  /** Waits for a save, and returns when it began. Throws the signal's reason. */
  async saved(signal: AbortSignal): Promise<number> {
    while (this.#changed === undefined) {
      signal.throwIfAborted();
      const { promise, resolve: wake } = Promise.withResolvers<void>();
      this.#wake = () => wake();
      signal.addEventListener('abort', this.#wake);
      await promise;
      signal.removeEventListener('abort', this.#wake);
    }
    const changed = this.#changed;
    for (let round = 0; round < quietRoundsMax && performance.now() - changed.lastMs < quietMs; round++) {
      await pause(quietMs, signal);
    }
    this.#changed = undefined;
    return changed.firstMs;
  }

  close(): void {
    for (const watcher of this.#watchers.splice(0)) watcher.close();
  }

  #watch(directory: string): FSWatcher | undefined {
    try {
      return watch(directory, () => {
        this.#changed ??= { firstMs: performance.now(), lastMs: 0 };
        this.#changed.lastMs = performance.now();
        this.#wake?.();
      }).on('error', () => {});
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT' || this.#hasWarned) return undefined;
      this.#hasWarned = true;
      this.#warn(`Saves in ${directory} are not noticed: ${message}`);
      return undefined;
    }
  }
}

function subdirectoriesOf(directory: string): string[] {
  try {
    const entries = readdirSync(directory, { withFileTypes: true });
    return entries
      .filter((entry) => entry.isDirectory() && !isSkipped(entry.name))
      .map(({ name }) => join(directory, name));
  } catch {
    return [];
  }
}
