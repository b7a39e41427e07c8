import { type Configuration, decodeConfiguration, encodeConfiguration, noConfiguration } from './configuration.ts';
import { crc32 } from './crc32.ts';
import type { SnapshotChunk } from './message.ts';

/** The state after applying the log up to an index, in place of its entries. */
export interface Snapshot {
  /** Index and term of the last entry that the snapshot covers. */
  readonly index: number;
  readonly term: number;
  /** The committed configuration at that index, never one that is only proposed. */
  readonly configuration: Configuration;
  /** The state machine's encoded state, at least one byte. */
  readonly data: Uint8Array;
}

/** Index and term of the entry after which a log begins. */
export interface LogBase {
  readonly index: number;
  readonly term: number;
}

export const noBase: LogBase = { index: 0, term: 0 };

/** Checksums by snapshot: a leader sends the same snapshot to many followers and computes its checksum once. */
const sums = new WeakMap<Snapshot, number>();

/** All of a snapshot but its data. */
export type SnapshotPlace = Omit<Snapshot, 'data'>;

const checksumOfPlace = ({ index, term, configuration }: SnapshotPlace): number =>
  crc32(encodeConfiguration(configuration), crc32(new TextEncoder().encode(`${index}.${term}`)));

/** CRC-32 of a whole snapshot. The receiver verifies it before it uses any of the snapshot. */
export function checksumOf(snapshot: Snapshot): number {
  const known = sums.get(snapshot);
  if (known !== undefined) return known;
  const sum = crc32(snapshot.data, checksumOfPlace(snapshot));
  sums.set(snapshot, sum);
  return sum;
}

/** Puts a snapshot together piece by piece, with its checksum, so that no call takes longer than one piece needs. */
export class SnapshotBuilder {
  readonly place: SnapshotPlace;
  readonly #data: Uint8Array;
  #offset = 0;
  #checksum: number;

  constructor(place: SnapshotPlace, length: number) {
    this.place = place;
    this.#data = new Uint8Array(length);
    this.#checksum = checksumOfPlace(place);
  }

  get length(): number {
    return this.#data.byteLength;
  }

  /** Number of bytes appended so far. */
  get offset(): number {
    return this.#offset;
  }

  /** Copies bytes behind those appended so far. Throws `RangeError`, state unchanged, when they exceed `length`. */
  append(bytes: Uint8Array): void {
    this.#data.set(bytes, this.#offset);
    this.#offset += bytes.byteLength;
    this.#checksum = crc32(bytes, this.#checksum);
  }

  /** A copy of a range of the appended bytes. */
  read(from: number, to: number): Uint8Array {
    return this.#data.slice(from, to);
  }

  /** Throws unless exactly `length` bytes, and at least one, were appended. */
  finish(): Snapshot {
    if (this.#offset === 0 || this.#offset < this.length) {
      throw new Error(`The snapshot has ${this.#offset} of its ${this.length} bytes. Append the rest first.`);
    }
    const snapshot = { ...this.place, data: this.#data };
    sums.set(snapshot, this.#checksum);
    return snapshot;
  }
}

/** The transfer of one snapshot to one follower: a few chunks at a time, and each reply names the next offset. */
export class SnapshotTransfer {
  readonly snapshot: Snapshot;
  readonly checksum: number;
  readonly configuration: Uint8Array;
  readonly #chunkBytes: number;
  readonly #chunksInFlightMax: number;
  #ackedOffset = 0;
  #nextOffset = 0;
  #flights: { round: number; sentMs: number }[] = [];

  constructor(snapshot: Snapshot, chunkBytes: number, chunksInFlightMax: number) {
    this.snapshot = snapshot;
    this.checksum = checksumOf(snapshot);
    this.configuration = encodeConfiguration(snapshot.configuration);
    this.#chunkBytes = chunkBytes;
    this.#chunksInFlightMax = chunksInFlightMax;
  }

  get bytesInFlight(): number {
    return this.#flights.length * this.#chunkBytes;
  }

  /** The next chunk to send; undefined when the limit of chunks in flight is reached or all have been sent. */
  next(): Pick<SnapshotChunk, 'offset' | 'data'> | undefined {
    const { data } = this.snapshot;
    const offset = this.#nextOffset;
    if (offset >= data.byteLength || this.#flights.length >= this.#chunksInFlightMax) return undefined;
    return { offset, data: data.subarray(offset, offset + this.#chunkBytes) };
  }

  sent(round: number, sentMs: number, bytes: number): void {
    this.#flights.push({ round, sentMs });
    this.#nextOffset += bytes;
  }

  /**
   * Records that the follower has the snapshot up to `offset`. Returns the time at which the answered chunk was sent;
   * undefined when the reply matches no chunk in flight.
   */
  answered(round: number, offset: number): number | undefined {
    const place = this.#flights.findIndex((flight) => flight.round === round);
    if (place < 0) return undefined;
    const { sentMs } = this.#flights[place] as { sentMs: number };
    // Replies come in order: earlier chunks will not be answered any more.
    this.#flights.splice(0, place + 1);
    const isInOrder = offset > this.#ackedOffset && offset <= this.#nextOffset;
    this.#ackedOffset = Math.min(offset, this.snapshot.data.byteLength);
    if (!isInOrder) this.rewind();
    return sentMs;
  }

  /** Treats all chunks in flight as lost and sends them again. */
  rewind(): void {
    this.#nextOffset = this.#ackedOffset;
    this.#flights = [];
  }

  /**
   * Whether the transfer is stuck: a chunk sent before `beforeMs` is unanswered, or none is in flight and none is left
   * to send.
   */
  isStuckSince(beforeMs: number): boolean {
    const oldest = this.#flights[0];
    return oldest === undefined ? this.next() === undefined : oldest.sentMs < beforeMs;
  }
}

/** A snapshot that is being received chunk by chunk. */
export class SnapshotAssembly {
  readonly #checksum: number;
  readonly #builder: SnapshotBuilder;

  constructor({ index, snapshotTerm: term, configuration, checksum, length }: SnapshotChunk) {
    this.#checksum = checksum;
    const place = { index, term, configuration: decodeConfiguration(configuration) ?? noConfiguration };
    this.#builder = new SnapshotBuilder(place, length);
  }

  get index(): number {
    return this.#builder.place.index;
  }

  /** Number of bytes received without a gap. */
  get offset(): number {
    return this.#builder.offset;
  }

  isOf({ index, snapshotTerm, checksum, length }: SnapshotChunk): boolean {
    const { place } = this.#builder;
    const isSamePlace = place.index === index && place.term === snapshotTerm;
    return isSamePlace && this.#checksum === checksum && this.#builder.length === length;
  }

  /** Adds a chunk that begins where the last one ended; any other chunk changes nothing. */
  take({ offset, data }: SnapshotChunk): void {
    if (offset === this.offset && offset + data.byteLength <= this.#builder.length) this.#builder.append(data);
  }

  get isWhole(): boolean {
    return this.offset === this.#builder.length;
  }

  /** Returns the snapshot; undefined when its checksum does not match. */
  finish(): Snapshot | undefined {
    const snapshot = this.#builder.finish();
    return checksumOf(snapshot) === this.#checksum ? snapshot : undefined;
  }
}
