import type { StateChange } from '../../../agents/model/state-change.ts';
import { fromBytes, joined, noBytes, toBytes } from '../../../lib/text.ts';
import type { JournalRecord } from './records.ts';

/** Whole lines of the state. */
interface Segment {
  lines: string[];
  bytes: number;
}

export interface RecordLogLimits {
  segmentBytes: number;
  /** Cleaning begins when the lines of forgotten owners are a quarter of all, within these bounds. */
  garbageBytesMin: number;
  garbageBytesMax: number;
}

const defaultLimits: RecordLogLimits = {
  segmentBytes: 256 * 1024,
  garbageBytesMin: 256 * 1024,
  garbageBytesMax: 4 * 1024 * 1024,
};

const lineFeed = 10;
const isAscii = /^[\0-\x7f]*$/;
const bytesIn = (line: string): number => (isAscii.test(line) ? line.length : toBytes(line).byteLength);
const ownerOf = (line: string): number => Number.parseInt(line, 10);

/**
 * The state of a flow agent as bytes: one record a line, behind the serial number of its owner. A step appends the new
 * lines, so its cost does not depend on the size of the state. Cleaning removes the lines of forgotten owners, one
 * segment in each step. It goes from the front, so an owner's first record is the first to go, and a restore can tell
 * the rest from a whole run.
 */
export class RecordLog {
  readonly #limits: RecordLogLimits;
  readonly #segments: Segment[] = [];
  #bytes = 0;
  #unwritten: string[] = [];
  /** The beginning of a line, whose end the next bytes of a restore bring. */
  #partial: Uint8Array = noBytes;
  #forgotten = new Set<number>();
  #garbageBytes = 0;
  /** The cleaning in progress. Owners that are forgotten meanwhile wait for the next one, which begins at the front. */
  #cleaning: { owners: Set<number>; segment: number } | undefined;

  constructor(limits: Partial<RecordLogLimits> = {}) {
    this.#limits = { ...defaultLimits, ...limits };
  }

  /** Whether steps have taken all records. */
  get isWritten(): boolean {
    return this.#unwritten.length === 0;
  }

  get needsCleaning(): boolean {
    const { garbageBytesMin, garbageBytesMax } = this.#limits;
    const bytesMax = Math.min(garbageBytesMax, Math.max(garbageBytesMin, this.#bytes / 4));
    return this.#cleaning !== undefined || this.#garbageBytes >= bytesMax;
  }

  /** Reads the next bytes of a stored state. Throws `SyntaxError` if they are no journal. */
  restore(bytes: Uint8Array, onRecord: (owner: number, record: JournalRecord, bytes: number) => void): void {
    const all = joined([this.#partial, bytes]);
    const end = all.lastIndexOf(lineFeed) + 1;
    this.#partial = all.slice(end);
    for (const text of fromBytes(all.subarray(0, end)).split('\n').slice(0, -1)) {
      const line = `${text}\n`;
      onRecord(ownerOf(line), JSON.parse(line.slice(line.indexOf(' '))) as JournalRecord, this.#place(line));
    }
  }

  /** Throws if the restored state does not end with a whole line, as that of an agent of another kind would. */
  endRestore(): void {
    if (this.#partial.byteLength > 0) throw new SyntaxError('the state is not a journal of runs');
  }

  /** Returns the size of the line. */
  append(owner: number, record: JournalRecord): number {
    const line = `${owner} ${JSON.stringify(record)}\n`;
    this.#unwritten.push(line);
    return bytesIn(line);
  }

  /** The change that writes the appended records. */
  take(): StateChange | undefined {
    if (this.isWritten) return undefined;
    const previousLength = this.#bytes;
    const lines = this.#unwritten;
    this.#unwritten = [];
    for (const line of lines) this.#place(line);
    return { previousLength, offset: previousLength, removed: 0, inserted: toBytes(lines.join('')) };
  }

  /** Notes that lines are garbage. Call it only when the records that made them so are written. */
  forget(owner: number, bytes: number): void {
    this.#forgotten.add(owner);
    this.#garbageBytes += bytes;
  }

  /** The change that cleans the next segment; undefined if that has no garbage. */
  clean(): StateChange | undefined {
    if (this.#cleaning === undefined) {
      this.#cleaning = { owners: this.#forgotten, segment: 0 };
      this.#forgotten = new Set();
      this.#garbageBytes = 0;
    }
    const cleaning = this.#cleaning;
    const at = cleaning.segment;
    const segment = this.#segments[at];
    const lines = segment?.lines.filter((line) => !cleaning.owners.has(ownerOf(line))) ?? [];
    const change = segment && lines.length < segment.lines.length ? this.#replace(at, segment, lines) : undefined;
    if (!this.#joinWithPrevious(at)) cleaning.segment += 1;
    if (cleaning.segment >= this.#segments.length) this.#cleaning = undefined;
    return change;
  }

  #replace(at: number, segment: Segment, lines: string[]): StateChange {
    const offset = this.#segments.slice(0, at).reduce((sum, { bytes }) => sum + bytes, 0);
    const inserted = toBytes(lines.join(''));
    const change = { previousLength: this.#bytes, offset, removed: segment.bytes, inserted };
    this.#bytes += inserted.byteLength - segment.bytes;
    this.#segments[at] = { lines, bytes: inserted.byteLength };
    return change;
  }

  /** Keeps the number of segments in proportion to the bytes. */
  #joinWithPrevious(at: number): boolean {
    const [previous, segment] = [this.#segments[at - 1], this.#segments[at]];
    if (previous === undefined || segment === undefined) return false;
    const bytes = previous.bytes + segment.bytes;
    if (bytes > this.#limits.segmentBytes) return false;
    this.#segments.splice(at - 1, 2, { lines: [...previous.lines, ...segment.lines], bytes });
    return true;
  }

  #place(line: string): number {
    let segment = this.#segments.at(-1);
    if (segment === undefined || segment.bytes >= this.#limits.segmentBytes) {
      segment = { lines: [], bytes: 0 };
      this.#segments.push(segment);
    }
    const bytes = bytesIn(line);
    segment.lines.push(line);
    segment.bytes += bytes;
    this.#bytes += bytes;
    return bytes;
  }

  /** The lines that contain a text, also those of forgotten owners. */
  *linesWith(text: string): Iterable<string> {
    for (const { lines } of this.#segments) for (const line of lines) if (line.includes(text)) yield line;
  }
}
