import { randomBytes, subtle } from 'node:crypto';
import { errors } from '../../../kernel/model/errors.ts';
import type { Ask } from '../ask.ts';
import { type BlobRef, type BlobStore, blobErrors, blobLimits, placeOf, refOf, type WantedBlob } from '../protocol.ts';
import { ShardClient } from '../shard-client.ts';
import { BlobCache } from './blob-cache.ts';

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
