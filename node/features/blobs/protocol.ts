import { sourceIn } from '../../agents/model/blob-references.ts';
import { commandTaskId } from '../../agents/model/task.ts';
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

/** Bytes that are kept by their hash beside the log, on as many disks as the state of an agent. */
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
  shardBytesMax: limits.stateBytesMax,
  blobsOfShardMax: 8_192,
  /** A blob up to this size does not wait for the parts of larger ones. */
  smallBytesMax: 16 * 1024,
  /** A blob stays for this long after its last use by a writer, whether anything refers to it or not. */
  keptMs: 3_600_000,
  sweepEveryMs: 600_000,
} as const;

/** The limits that tests and the simulator lower. */
export type ShardLimits = Record<'shardBytesMax' | 'blobsOfShardMax' | 'keptMs' | 'sweepEveryMs', number>;

/** The ids of a shard's tasks begin with one of these. Neither clients nor agents can choose such an id. */
export const putPrefix = commandTaskId('put:');
export const removePrefix = commandTaskId('remove:');

/** The result of the task that stores a part. `full`: the shard has not taken the part. */
export type PutResult = 'whole' | 'partial' | 'full';

export type ShardQuery =
  /** The answer is a `Holding`. If the shard has the blob, its `keptMs` begin again. */
  | { kind: 'hold'; hash: string; size: number }
  /**
   * The answer is the record of this part; empty unless the shard has the whole blob. With 0 `parts` it is the record of a
   * small blob, or only the header of a larger one.
   */
  | { kind: 'read'; hash: string; index: number; parts: 0 | 1 };

/** `room`: the shard would take the blob, or the rest of it. */
export type Holding = 'whole' | 'room' | 'full';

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

/** A part of a blob. The payload of the task that stores it and its record in the state have the same bytes. */
export interface PartHeader {
  /** SHA-256 of the whole blob, in hexadecimal. */
  hash: string;
  /** Size of the whole blob. */
  size: number;
  index: number;
}

/** Part of the stored format. Three parts fit into the changes that a host keeps for replicas that lag. */
export const partBytes = 128 * 1024;
const hashBytes = 32;
export const headerBytes = hashBytes + 8;

/** The empty blob has one part, too. */
export const partCount = (size: number): number => Math.max(1, Math.ceil(size / partBytes));

/** The bytes that a whole blob takes in a shard. */
export const storedBytes = (size: number): number => size + partCount(size) * headerBytes;

export const recordBytes = ({ size, index }: PartHeader): number =>
  headerBytes + Math.min(partBytes, size - index * partBytes);

export function recordOf(hash: string, blob: Uint8Array, index: number): Uint8Array {
  const header = new DataView(new ArrayBuffer(headerBytes));
  for (let at = 0; at < hashBytes; at++) header.setUint8(at, Number.parseInt(hash.slice(2 * at, 2 * at + 2), 16));
  header.setUint32(hashBytes, blob.byteLength);
  header.setUint32(hashBytes + 4, index);
  return joined([new Uint8Array(header.buffer), blob.subarray(index * partBytes, (index + 1) * partBytes)]);
}

/** Reads the beginning of a record; undefined if the bytes are too few, or name a part beyond the blob's end. */
export function headerOf(record: Uint8Array): PartHeader | undefined {
  if (record.byteLength < headerBytes) return undefined;
  const view = new DataView(record.buffer, record.byteOffset, headerBytes);
  const hash = Array.from(record.subarray(0, hashBytes), (byte) => byte.toString(16).padStart(2, '0')).join('');
  const header = { hash, size: view.getUint32(hashBytes), index: view.getUint32(hashBytes + 4) };
  return header.index < partCount(header.size) ? header : undefined;
}

/** For the command line, which uploads the code that is too large for the log. */
export const codeLimits = { inLogBytesMax: limits.sourceBytesMax, bytesMax: blobLimits.blobBytesMax } as const;

/** The source names no shard, so a client can compare or plan with it before anything is uploaded. */
export const sourceForHash = (sha256: string): string => sourceIn(sha256);
