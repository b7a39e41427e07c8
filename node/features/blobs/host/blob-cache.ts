import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** A file counts as at least this large, which limits their number. */
const fileBytesMin = 64 * 1024;

/**
 * The blobs that were used last, as files named by their hash. A failure of the disk counts as a miss. Nothing is synced,
 * and a file may be read while it is written: the reader checks the hash.
 */
export class BlobCache {
  readonly #directory: string;
  readonly #bytesMax: number;
  /** Sizes by hash, from the least recently used. Read at the first use, so a node without blobs has no directory. */
  #sizes: Promise<Map<string, number>> | undefined;
  #bytes = 0;

  constructor(directory: string, bytesMax: number) {
    this.#directory = directory;
    this.#bytesMax = bytesMax;
  }

  async read(hash: string): Promise<Uint8Array | undefined> {
    const sizes = await this.#open();
    const size = sizes.get(hash);
    if (size === undefined) return undefined;
    sizes.delete(hash);
    sizes.set(hash, size);
    return readFile(join(this.#directory, hash)).catch(() => undefined);
  }

  async write(hash: string, bytes: Uint8Array): Promise<void> {
    const sizes = await this.#open();
    this.#note(sizes, hash, bytes.byteLength);
    const evicted: string[] = [];
    for (const [oldest, size] of sizes) {
      if (this.#bytes <= this.#bytesMax) break;
      sizes.delete(oldest);
      this.#bytes -= size;
      evicted.push(oldest);
    }
    await writeFile(join(this.#directory, hash), bytes, { mode: 0o600 }).catch(() => evicted.push(hash));
    // Another write may have evicted this file before it existed.
    if (!sizes.has(hash)) evicted.push(hash);
    await Promise.allSettled(evicted.map((name) => rm(join(this.#directory, name), { force: true })));
  }

  #note(sizes: Map<string, number>, hash: string, bytes: number): void {
    const size = Math.max(bytes, fileBytesMin);
    this.#bytes += size - (sizes.get(hash) ?? 0);
    sizes.delete(hash);
    sizes.set(hash, size);
  }

  #open(): Promise<Map<string, number>> {
    this.#sizes ??= this.#list().catch(() => new Map());
    return this.#sizes;
  }

  async #list(): Promise<Map<string, number>> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    const names = (await readdir(this.#directory)).filter((name) => /^[0-9a-f]{64}$/.test(name));
    const files = await Promise.all(names.map(async (name) => ({ name, of: await stat(join(this.#directory, name)) })));
    const sizes = new Map<string, number>();
    for (const { name, of } of files.sort((a, b) => a.of.mtimeMs - b.of.mtimeMs)) this.#note(sizes, name, of.size);
    return sizes;
  }
}
