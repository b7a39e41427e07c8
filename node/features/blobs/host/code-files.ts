import { existsSync } from 'node:fs';
import { hashIn, largeCodeOf } from '../../../agents/model/blob-references.ts';
import type { TypeCode } from '../../../agents/model/rollout.ts';
import { ModuleFiles } from '../../../host/runner/module-files.ts';
import type { CodeFile } from '../../../host/runner/ports.ts';
import { fromBytes } from '../../../lib/text.ts';
import type { Blobs } from '../protocol.ts';

const filesMax = 32;

/**
 * Writes large code to a file once, so that a start passes on a path and not megabytes of text. Code is read by its hash
 * alone: after the loss of the shard that a version names, a new upload may have put the bytes into another.
 */
export class CodeFiles {
  readonly #directory: string;
  readonly #blobs: Blobs;
  /** By blob and extension, from the oldest. */
  readonly #files = new Map<string, Promise<string>>();
  #prefetched = new Set<string>();

  constructor(directory: string, blobs: Blobs) {
    this.#directory = directory;
    this.#blobs = blobs;
  }

  /** Adds the file to code that is a blob. Rejects if the blob cannot be read, or the file cannot be written. */
  async withFile<C extends TypeCode>(code: C): Promise<C & CodeFile> {
    const blob = largeCodeOf(code.source);
    if (blob === undefined) return { ...code, file: undefined };
    const extension = code.interpreter === undefined ? 'mjs' : 'code';
    const file = await this.#fileOf(blob, extension);
    if (existsSync(file)) return { ...code, file };
    this.#files.delete(`${blob}.${extension}`);
    return { ...code, file: await this.#fileOf(blob, extension) };
  }

  /** Brings code into the node's cache once, so that the recovery of an agent does not wait for that of a shard. */
  prefetch(blobs: readonly string[]): void {
    const before = this.#prefetched;
    this.#prefetched = new Set(blobs.filter((blob) => before.has(blob)));
    const next = blobs.find((blob) => !before.has(blob));
    if (next === undefined) return;
    this.#prefetched.add(next);
    // A start fetches the code itself, and reports a failure.
    this.#blobs.get(hashIn(next)).catch(() => {});
  }

  #fileOf(blob: string, extension: 'mjs' | 'code'): Promise<string> {
    const key = `${blob}.${extension}`;
    const known = this.#files.get(key);
    if (known !== undefined) return known;
    const write = (code: Uint8Array) => new ModuleFiles(this.#directory, filesMax, extension).fileOf(fromBytes(code));
    const file = this.#blobs.get(hashIn(blob)).then(write);
    file.catch(() => this.#files.delete(key));
    this.#files.set(key, file);
    const [oldest = key] = this.#files.keys();
    if (this.#files.size > filesMax) this.#files.delete(oldest);
    return file;
  }
}
