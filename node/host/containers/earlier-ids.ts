import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { directoryId } from '../runner/directory-id.ts';

const namesMax = 16;
const namePattern = /^[A-Za-z0-9._-]{1,128}$/;
/** A line with the id of the directory that the file was written in. A file may lack it. */
const directoryPattern = /^directory (.+)$/m;

/**
 * Stores the current and earlier ids of the node, under which it may have created containers. A node whose store was
 * damaged rejoins under a new id and has to remove what it left under the old one. In a copy of the directory the
 * earlier ids do not count: the node that they belong to may run.
 */
export class EarlierIds {
  readonly #directory: string;
  readonly #own: string;
  #earlier: string[];

  /** Adds the node's current id. Throws the file system's errors. */
  constructor(directory: string, own: string) {
    this.#directory = directory;
    this.#own = own;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    this.#earlier = this.#read()
      .filter((name) => name !== own)
      .slice(0, namesMax);
    this.#write();
  }

  /** All ids, the current one first. */
  get all(): readonly string[] {
    return [this.#own, ...this.#earlier];
  }

  /** Removes the earlier ids, once nothing is left under them. Throws the file system's errors. */
  forgetEarlier(): void {
    if (this.#earlier.length === 0) return;
    this.#earlier = [];
    this.#write();
  }

  /** Reads the ids and skips invalid lines. What was left under a damaged id has to be removed by hand. */
  #read(): string[] {
    try {
      const text = readFileSync(this.#file, 'utf8');
      const own = directoryId(this.#directory);
      const [, written = own] = directoryPattern.exec(text) ?? [];
      return written === own ? text.split('\n').filter((name) => namePattern.test(name)) : [];
    } catch {
      return [];
    }
  }

  get #file(): string {
    return join(this.#directory, 'nodes');
  }

  #write(): void {
    const lines = [...this.all, `directory ${directoryId(this.#directory)}`];
    writeFileSync(`${this.#file}.new`, `${lines.join('\n')}\n`, { mode: 0o600 });
    renameSync(`${this.#file}.new`, this.#file);
  }
}
