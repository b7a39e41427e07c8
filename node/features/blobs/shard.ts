import type { NodeAgent, NodeAgentStep } from '../../agents/hosting/node-agent.ts';
import type { StateChange } from '../../agents/model/state-change.ts';
import { joined, noBytes, toBytes } from '../../lib/text.ts';
import { Collector, type CollectorPorts } from './collector.ts';
import {
  blobLimits,
  type Holding,
  headerBytes,
  headerOf,
  type PartHeader,
  type PutResult,
  partCount,
  putPrefix,
  recordBytes,
  removePrefix,
  type ShardLimits,
  type ShardQuery,
  storedBytes,
} from './protocol.ts';

interface StoredBlob {
  size: number;
  /** By the index of the part. */
  records: Map<number, Uint8Array>;
  /** Size of the records. */
  bytes: number;
}

export interface ShardCapacity {
  shardBytesMax: number;
  blobsOfShardMax: number;
}

export const isWhole = ({ size, records }: StoredBlob): boolean => records.size === partCount(size);

/**
 * The state of a shard: the records of parts, one behind the other. A part is inserted behind the others of its blob, so
 * that one change removes a blob.
 */
export class ShardState {
  readonly #capacity: ShardCapacity;
  /** By hash, in the order of the state. */
  readonly #blobs = new Map<string, StoredBlob>();
  #length = 0;
  /** The length that the state has when all blobs are whole. */
  #reservedBytes = 0;
  /** The header or record that a restore is filling. */
  #filling = { bytes: new Uint8Array(headerBytes), filled: 0, header: undefined as PartHeader | undefined };

  constructor(capacity: ShardCapacity = blobLimits) {
    this.#capacity = capacity;
  }

  get blobs(): ReadonlyMap<string, StoredBlob> {
    return this.#blobs;
  }

  /** Reads the next bytes of a stored state. Throws `SyntaxError` if they are not those of a shard. */
  restore(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.byteLength;) {
      const filling = this.#filling;
      const next = bytes.subarray(at, at + filling.bytes.byteLength - filling.filled);
      filling.bytes.set(next, filling.filled);
      filling.filled += next.byteLength;
      at += next.byteLength;
      if (filling.filled === filling.bytes.byteLength) this.#onFilled();
    }
  }

  #onFilled(): void {
    const { bytes } = this.#filling;
    const header = this.#filling.header ?? headerOf(bytes);
    if (header === undefined) throw new SyntaxError('the state is not that of a shard of blobs');
    if (bytes.byteLength === recordBytes(header)) {
      this.#keep(header, bytes);
      this.#filling = { bytes: new Uint8Array(headerBytes), filled: 0, header: undefined };
      return;
    }
    this.#filling = { bytes: new Uint8Array(recordBytes(header)), filled: headerBytes, header };
    this.#filling.bytes.set(bytes);
  }

  endRestore(): void {
    if (this.#filling.filled > 0) throw new SyntaxError('the state does not end with a whole part of a blob');
  }

  /** The first part of a blob reserves the space for all of them. */
  hasCapacity(hash: string, size: number): boolean {
    const { shardBytesMax, blobsOfShardMax } = this.#capacity;
    if (this.#blobs.has(hash)) return true;
    return this.#blobs.size < blobsOfShardMax && this.#reservedBytes + storedBytes(size) <= shardBytesMax;
  }

  /** Undefined if the state has the part. */
  add(header: PartHeader, record: Uint8Array): StateChange | undefined {
    const blob = this.#blobs.get(header.hash);
    if (blob?.records.has(header.index)) return undefined;
    const previousLength = this.#length;
    const offset = blob === undefined ? previousLength : this.#offsetOf(blob) + blob.bytes;
    // A copy: the payload may be a view of a larger frame.
    const inserted = joined([record]);
    this.#keep(header, inserted);
    return { previousLength, offset, removed: 0, inserted };
  }

  remove(hash: string): StateChange | undefined {
    const blob = this.#blobs.get(hash);
    if (blob === undefined) return undefined;
    const offset = this.#offsetOf(blob);
    const change = { previousLength: this.#length, offset, removed: blob.bytes, inserted: noBytes };
    this.#blobs.delete(hash);
    this.#length -= blob.bytes;
    this.#reservedBytes -= storedBytes(blob.size);
    return change;
  }

  #keep({ hash, size, index }: PartHeader, record: Uint8Array): void {
    const blob = this.#blobs.get(hash) ?? { size, records: new Map(), bytes: 0 };
    if (blob.records.size === 0) this.#reservedBytes += storedBytes(size);
    this.#blobs.set(hash, blob);
    blob.records.set(index, record);
    blob.bytes += record.byteLength;
    this.#length += record.byteLength;
  }

  #offsetOf(blob: StoredBlob): number {
    let offset = 0;
    for (const other of this.#blobs.values()) {
      if (other === blob) break;
      offset += other.bytes;
    }
    return offset;
  }
}

const refused = (refusal: string): NodeAgentStep => ({ result: null, change: undefined, refusal });

/** The code of an agent that keeps blobs. Each of its tasks may be repeated under another id. */
export class Shard implements NodeAgent {
  readonly #state: ShardState;
  readonly #collector: Collector;

  constructor(agent: string, ports: CollectorPorts, lowered: Partial<ShardLimits> = {}) {
    const limits = { ...blobLimits, ...lowered };
    this.#state = new ShardState(limits);
    this.#collector = new Collector(agent, ports, limits);
  }

  restore(bytes: Uint8Array): void {
    this.#state.restore(bytes);
  }

  start(): void {
    this.#state.endRestore();
    for (const hash of this.#state.blobs.keys()) this.#collector.touch(hash);
    this.#collector.start();
  }

  run(task: string, payload: Uint8Array): NodeAgentStep {
    if (task.startsWith(putPrefix)) return this.#put(payload);
    if (!task.startsWith(removePrefix)) return refused('a shard of blobs takes tasks only from the nodes themselves');
    const hash = this.#collector.takeGarbage();
    return { result: null, change: hash === undefined ? undefined : this.#state.remove(hash) };
  }

  #put(record: Uint8Array): NodeAgentStep & { result: PutResult | null } {
    const header = headerOf(record);
    const isPart = header !== undefined && recordBytes(header) === record.byteLength;
    const { hash = '', size = 0 } = header ?? {};
    if (!isPart || size > blobLimits.blobBytesMax || size !== (this.#state.blobs.get(hash)?.size ?? size)) {
      return { ...refused('the payload is not a part of a blob'), result: null };
    }
    if (!this.#state.hasCapacity(hash, size)) return { result: 'full', change: undefined };
    const change = this.#state.add(header, record);
    return { result: this.#hold(hash, size) === 'whole' ? 'whole' : 'partial', change };
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    const query = JSON.parse(question) as ShardQuery;
    answer(query.kind === 'read' ? this.#read(query) : toBytes(this.#hold(query.hash, query.size)));
  }

  #hold(hash: string, size: number): Holding {
    const blob = this.#state.blobs.get(hash);
    if (blob === undefined) return this.#state.hasCapacity(hash, size) ? 'room' : 'full';
    this.#collector.touch(hash);
    return isWhole(blob) ? 'whole' : 'room';
  }

  #read({ hash, index, parts }: Extract<ShardQuery, { kind: 'read' }>): Uint8Array {
    const blob = this.#state.blobs.get(hash);
    if (blob === undefined || !isWhole(blob)) return noBytes;
    if (parts === 0 && blob.size > blobLimits.smallBytesMax)
      return blob.records.get(0)?.slice(0, headerBytes) ?? noBytes;
    return blob.records.get(index)?.slice() ?? noBytes;
  }

  stop(): void {
    this.#collector.stop();
  }
}
