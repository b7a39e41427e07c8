import { sourceIn } from '../../agents/model/blob-references.ts';
import { commandTaskId, newWorkTaskId } from '../../agents/model/task.ts';
import { limits } from '../../kernel/model/settings.ts';
import { joined } from '../../lib/text.ts';

/** The agent type of the shards that keep blobs. */
export const blobsType = 'conclave.blobs';

export const shardsMax = 16;

export const shardName = (shard: number): string => `${blobsType}:${shard}`;

/** Whether this is the name of a shard, or of their type. */
export const isOfBlobs = (name: string): boolean => name === blobsType || name.startsWith(`${blobsType}:`);

const names = Array.from({ length: shardsMax }, (_, shard) => shardName(shard));

/** The number of a shard; undefined for any other agent. */
export const shardOf = (agent: string): number | undefined =>
  names.includes(agent) ? names.indexOf(agent) : undefined;

/** Names a blob. The same bytes may have several references, but each ends with their SHA-256 in hexadecimal. */
export type BlobRef = string;

export const blobRefPattern = /^[a-z0-9.:-]{0,40}[0-9a-f]{64}$/;

/** Code that is too large for the log, kept by its hash on as many disks as the state of an agent. */
export interface Blobs {
  /** Resolves when the bytes are durable. A blob stays for an hour, and then as long as something refers to it. */
  put(bytes: Uint8Array): Promise<BlobRef>;
  get(blob: BlobRef): Promise<Uint8Array>;
}

/** What a deployment needs as well. */
export interface BlobStore extends Blobs {
  /** Keeps a blob for another hour, so that a new reference is in time. Rejects with `blobUnknown` if it is gone. */
  hold(blob: BlobRef): Promise<void>;
}

export const blobLimits = {
  blobBytesMax: limits.blobBytesMax,
  /** A blob stays for this long after its last use by a writer, whether anything refers to it or not. */
  keptMs: 3_600_000,
  sweepEveryMs: 600_000,
} as const;

/** The limits that tests and the simulator lower. */
export type ShardLimits = Record<'keptMs' | 'sweepEveryMs', number>;

/** The ids of a shard's tasks begin with one of these. Neither clients nor agents can choose such an id. */
export const putPrefix = newWorkTaskId('put:');
export const removePrefix = commandTaskId('remove:');
export const convertPrefix = commandTaskId('convert:');

/** The answer is empty if the shard lacks the blob. `read` returns its record, and `hold` begins its `keptMs` again. */
export interface ShardQuery {
  kind: 'hold' | 'read';
  hash: string;
}

export interface BlobPlace {
  shard: number;
  hash: string;
}

export type WantedBlob = Pick<BlobPlace, 'hash'> & Partial<BlobPlace>;

export const refOf = ({ shard, hash }: BlobPlace): BlobRef => `${shard}:${hash}`;

/** The reverse of `refOf`. A hash alone is a reference too, to whichever shard has it. Undefined for any other text. */
export function placeOf(blob: BlobRef): WantedBlob | undefined {
  if (/^[0-9a-f]{64}$/.test(blob)) return { hash: blob };
  const [, shard, hash] = /^(0|[1-9]\d?):([0-9a-f]{64})$/.exec(blob) ?? [];
  return hash !== undefined && Number(shard) < shardsMax ? { shard: Number(shard), hash } : undefined;
}

/** Asks an agent whose state refers to blobs for its references, in ascending order from `after`. */
export interface ReferencesQuery {
  kind: 'blobs';
  after: BlobRef;
}

export interface ReferencesPage {
  blobs: BlobRef[];
  isLast: boolean;
}

export const hashBytes = 32;

/** A blob behind its hash: the payload of the task that stores it, its row, and the answer to a read. */
export const recordOf = (hash: string, bytes: Uint8Array): Uint8Array => joined([Uint8Array.fromHex(hash), bytes]);

/** For the command line, which uploads the code that is too large for the log. */
export const codeLimits = { inLogBytesMax: limits.sourceBytesMax, bytesMax: blobLimits.blobBytesMax } as const;

/** The source names no shard, so a client can compare or plan with it before anything is uploaded. */
export const sourceForHash = (sha256: string): string => sourceIn(sha256);
