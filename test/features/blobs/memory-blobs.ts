import { createHash } from 'node:crypto';
import type { BlobRef, BlobStore } from '../../../node/features/blobs/protocol.ts';
import { blobErrors } from '../../../node/features/blobs/shard-client.ts';

/** A store of blobs without a cluster. */
export class MemoryBlobs implements BlobStore {
  readonly stored = new Map<BlobRef, Uint8Array>();

  async put(bytes: Uint8Array): Promise<BlobRef> {
    const blob = `0:${createHash('sha256').update(bytes).digest('hex')}`;
    this.stored.set(blob, bytes);
    return blob;
  }

  async get(blob: BlobRef): Promise<Uint8Array> {
    return this.stored.get(blob) ?? this.stored.get(`0:${blob}`) ?? Promise.reject(blobErrors.blobUnknown({ blob }));
  }

  async hold(blob: BlobRef): Promise<void> {
    await this.get(blob);
  }
}
