import { randomBytes, subtle } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errors } from '../../../kernel/model/errors.ts';
import { type BlobRef, type BlobStore, blobLimits, placeOf, refOf, type WantedBlob } from '../protocol.ts';
import { type Ask, blobErrors, ShardClient } from '../shard-client.ts';

/** A file counts as at least this large, which limits their number. */
const fileBytesMin = 64 * 1024;

/**
 * The blobs that were used last, as files named by their hash. A failure of the disk counts as a miss. Nothing is synced,
 * and a file may be read while it is written: the reader checks the hash.
 */
class BlobCache {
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

export interface BlobsInit {
  ask: Ask;
  /** The directory of the cache. */
  directory: string;
  cacheBytesMax?: number;
}

/** The size of the blobs that a node is writing at the same time. */
const writingBytesMax = 256 * 1024 * 1024;

export const unique = (): string => randomBytes(12).toString('hex');

/** Computed outside the event loop. */
const hashOf = async (bytes: Uint8Array): Promise<string> =>
  Buffer.from(await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)).toString('hex');

/** The store of blobs, for one node. Its methods reject with a `ConclaveError`. */
export function createBlobs({ ask, directory, cacheBytesMax = 256 * 1024 * 1024 }: BlobsInit): BlobStore {
  const shards = new ShardClient({ ask, unique, monotonicMs: () => performance.now() });
  const cache = new BlobCache(directory, cacheBytesMax);
  const reading = new Map<BlobRef, Promise<Uint8Array>>();
  let writingBytes = 0;

  const read = async (blob: BlobRef, place: WantedBlob): Promise<Uint8Array> => {
    const cached = await cache.read(place.hash);
    if (cached !== undefined && (await hashOf(cached)) === place.hash) return cached;
    const bytes = await shards.read(place);
    if (bytes === undefined) throw blobErrors.blobUnknown({ blob });
    if ((await hashOf(bytes)) !== place.hash) throw errors.internal({ reason: `the blob ${blob} is damaged` });
    await cache.write(place.hash, bytes);
    return bytes;
  };

  return {
    async put(bytes) {
      const { blobBytesMax: bytesMax } = blobLimits;
      if (bytes.byteLength > bytesMax) throw errors.bodyTooLarge({ what: 'blob', bytesMax });
      if (writingBytes + bytes.byteLength > writingBytesMax) {
        throw errors.backlogFull({ what: 'bytes of blobs that are being written', max: writingBytesMax });
      }
      writingBytes += bytes.byteLength;
      try {
        const hash = await hashOf(bytes);
        const [shard] = await Promise.all([shards.write(hash, bytes), cache.write(hash, bytes)]);
        return refOf({ shard, hash });
      } finally {
        writingBytes -= bytes.byteLength;
      }
    },
    get(blob) {
      const place = placeOf(blob);
      if (place === undefined) return Promise.reject(blobErrors.blobUnknown({ blob }));
      const bytes = reading.get(blob) ?? read(blob, place).finally(() => reading.delete(blob));
      reading.set(blob, bytes);
      return bytes;
    },
    async hold(blob) {
      const place = placeOf(blob);
      if (place === undefined || (await shards.hold(place)) === undefined) throw blobErrors.blobUnknown({ blob });
    },
  };
}
