import { createHash } from 'node:crypto';
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const ownName = /^[0-9a-f]{64}\.(mjs|code)(\.new)?$/;

/**
 * Keeps agent modules as files, so that threads can import them. Each file is named after the SHA-256 hash of its text.
 * The most recently used files are kept; other files in the directory are left alone.
 */
export class ModuleFiles {
  readonly #directory: string;
  readonly #filesMax: number;
  readonly #extension: 'mjs' | 'code';

  /** Creates the directory, readable by its owner alone. Throws the file system's error. */
  constructor(directory: string, filesMax: number, extension: 'mjs' | 'code' = 'mjs') {
    this.#directory = directory;
    this.#filesMax = filesMax;
    this.#extension = extension;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /** URL of the file that `fileOf` returns for this text. */
  urlOf(source: string): string {
    return pathToFileURL(this.fileOf(source)).href;
  }

  /**
   * Path of the file with this text, which is written if it is missing or incomplete. Throws the file system's error.
   */
  fileOf(source: string): string {
    const bytes = Buffer.from(source);
    const file = join(this.#directory, `${createHash('sha256').update(bytes).digest('hex')}.${this.#extension}`);
    if (this.#holds(file, bytes)) {
      const now = new Date();
      utimesSync(file, now, now);
    } else {
      this.#freeCapacity();
      writeFileSync(`${file}.new`, bytes, { mode: 0o600 });
      renameSync(`${file}.new`, file);
    }
    return file;
  }

  /** Compares the whole text, because a power failure can leave a file incomplete under its name. */
  #holds(file: string, bytes: Buffer): boolean {
    try {
      return readFileSync(file).equals(bytes);
    } catch {
      return false;
    }
  }

  #freeCapacity(): void {
    const files = readdirSync(this.#directory)
      .filter((name) => ownName.test(name))
      .map((name) => join(this.#directory, name))
      .map((file) => ({ file, usedMs: statSync(file).mtimeMs }))
      .sort((a, b) => b.usedMs - a.usedMs);
    for (const { file } of files.slice(Math.max(0, this.#filesMax - 1))) unlinkSync(file);
  }
}
