import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { MessageOf, NodeId, TaskResult } from '../../kernel/wire/message.ts';
import { isNamed, type PartName, partOf, partsHere, StateBytes, type StatePart } from './state-bytes.ts';

/** Identifies the state that a step led to. */
export interface StateVersion {
  agent: string;
  epoch: number;
  sequence: number;
  checksum: number;
}

export const isSameVersion = (a: StateVersion, b: StateVersion): boolean =>
  a.agent === b.agent && a.epoch === b.epoch && a.sequence === b.sequence && a.checksum === b.checksum;

/** The size of results in a message. */
export const bytesOfResults = (results: readonly TaskResult[]): number =>
  results.reduce((bytes, { task, value }) => bytes + task.length + value.byteLength, 0);

/** The size of an offer, without its small fields. */
export const bytesOfOffer = ({ parts, results }: MessageOf<'stateOffer'>): number =>
  parts.byteLength + bytesOfResults(results);

/** If each of this many answers in a row took at least this long, the cause is the distance and not a busy node. */
const far = { answers: 16, ms: 20 };

/**
 * Limit on the bytes that a node has requested, for all its copies together. The limit is doubled when the answers come
 * from far away.
 */
export class FetchWindow {
  #bytes = 0;
  #slowAnswers = 0;
  readonly #bytesMax: number;
  /** Copies that found the window full, in FIFO order. */
  #waitingCopies = new Set<Pick<StateCopy, 'pump'>>();
  /** Copies whose sources are all silent. An answer may end that, so they retry whenever the window opens. */
  readonly #parkedCopies = new Set<Pick<StateCopy, 'pump'>>();
  readonly silent = new SilentSources();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Reserves the bytes of a part; false when the window is full. A part larger than the whole window fits when nothing
   * else is requested.
   */
  take(bytes: number): boolean {
    const bytesMax = this.#slowAnswers < far.answers ? this.#bytesMax : 2 * this.#bytesMax;
    if (this.#bytes > 0 && this.#bytes + bytes > bytesMax) return false;
    this.#bytes += bytes;
    return true;
  }

  answered(afterMs: number): void {
    this.#slowAnswers = afterMs < far.ms ? 0 : this.#slowAnswers + 1;
  }

  give(bytes: number): void {
    this.#bytes -= bytes;
  }

  wait(copy: Pick<StateCopy, 'pump'>): void {
    this.#waitingCopies.add(copy);
  }

  park(copy: Pick<StateCopy, 'pump'>): void {
    this.#parkedCopies.add(copy);
  }

  /** Serves the waiting copies round-robin, so that a small state does not wait for all of a large one. */
  serve(): void {
    for (const copy of this.#parkedCopies) this.#waitingCopies.add(copy);
    this.#parkedCopies.clear();
    for (const copy of [...this.#waitingCopies]) {
      this.#waitingCopies.delete(copy);
      const before = this.#bytes;
      copy.pump();
      if (!this.#waitingCopies.has(copy)) continue;
      // A copy that could request no bytes keeps its place at the head. At the tail it could starve under a steady load.
      if (this.#bytes === before) this.#waitingCopies = new Set([copy, ...this.#waitingCopies]);
      return;
    }
  }

  /** Counts a part that arrived after its timeout against the window. */
  charge(bytes: number): void {
    this.#bytes += bytes;
  }

  get bytes(): number {
    return this.#bytes;
  }
}

/** A copy is reported after this many wrong answers. A single one may be late, or from a host that has just stopped. */
const mismatchesReported = 3;

interface StateCopyInit {
  context: Context;
  window: FetchWindow;
  version: StateVersion;
  manifest: readonly PartName[];
  /** Parts that are here already, in the order of their states. Parts from earlier lists are preferred. */
  known: readonly (readonly StatePart[])[];
  /** Nodes that have the state, the best first. */
  sources: readonly NodeId[];
}

/**
 * Fetches a state part by part, in any order. Parts that are here already are not requested. Lost parts are requested
 * again, from another node if there is one. The copy is in memory; writing it to disk is up to the caller.
 */
export class StateCopy {
  readonly version: StateVersion;
  readonly bytes: number;
  readonly #context: Context;
  readonly #window: FetchWindow;
  readonly #manifest: readonly PartName[];
  readonly #parts: (StatePart | undefined)[];
  #sources: NodeId[];
  /** Indexes of the parts that are still to be requested. */
  #unrequestedParts: number[];
  /** Indexes of the requested parts, and when each was requested. */
  readonly #requestedParts = new Map<number, number>();
  #missingCount: number;
  #copiedBytes: number;
  #heardMs: number;
  /** Indexes of the parts whose request has timed out. A slow source still sends them. */
  readonly #overdueParts = new Set<number>();
  /** Answers of a source that had a part which does not match the manifest. */
  #mismatches = 0;
  /** The mismatch that is not reported yet. */
  #mismatch: { node: NodeId; place: number } | undefined;
  #isOver = false;

  constructor({ context, window, version, manifest, known, sources }: StateCopyInit) {
    this.#context = context;
    this.#window = window;
    this.version = version;
    this.#manifest = manifest;
    this.#sources = [...sources];
    this.#heardMs = context.nowMs;
    this.bytes = manifest.reduce((sum, { length }) => sum + length, 0);
    this.#parts = partsHere(manifest, known);
    this.#unrequestedParts = [...manifest.keys()].filter((place) => this.#parts[place] === undefined);
    this.#missingCount = this.#unrequestedParts.length;
    this.#copiedBytes = this.bytes - this.#unrequestedParts.reduce((sum, place) => sum + this.#lengthOf(place), 0);
  }

  get isComplete(): boolean {
    return this.#missingCount === 0;
  }

  get partsCount(): number {
    return this.#manifest.length;
  }

  /** Bytes of the state that are here. */
  get copiedBytes(): number {
    return this.#copiedBytes;
  }

  get heardMs(): number {
    return this.#heardMs;
  }

  get sources(): readonly NodeId[] {
    return this.#sources;
  }

  /** Whether every source has left a request without an answer, and has stayed silent for as long again. */
  get isStalled(): boolean {
    const { nowMs, settings } = this.#context;
    const isLong = (node: NodeId): boolean =>
      nowMs - (this.#window.silent.sinceMs(node) ?? nowMs) >= settings.holderRetryMs;
    return !this.isComplete && this.#sources.every(isLong);
  }

  /** Adds a node that has the state. */
  addSource(node: NodeId): void {
    this.#heardMs = this.#context.nowMs;
    if (!this.#sources.includes(node)) this.#sources.push(node);
  }

  /** Removes a node that no longer has the state. False when no other node is known to have it. */
  dropSource(node: NodeId): boolean {
    this.#window.silent.heard(node);
    this.#sources = this.#sources.filter((source) => source !== node);
    this.#mismatch = undefined;
    this.#mismatches = 0;
    this.#withdrawRequests();
    this.#window.serve();
    return this.#sources.length > 0;
  }

  #lengthOf(place: number): number {
    return this.#manifest[place]?.length ?? 0;
  }

  /** Requests as many missing parts as the window allows. */
  pump(): void {
    // A mismatch is reported when the host repeats its offer, and each request resets the host's retry timer.
    if (this.#isOver || this.#unrequestedParts.length === 0 || this.#mismatch !== undefined) return;
    const { nowMs, settings } = this.#context;
    const { silent } = this.#window;
    const isHeard = (node: NodeId): boolean => silent.sinceMs(node) === undefined;
    const mayProbe = (node: NodeId): boolean => silent.mayProbe(node, nowMs, settings.holderRetryMs);
    // All open requests are at the first source, so that a timeout is blamed on the right one.
    const candidates = this.#requestedParts.size > 0 ? this.#sources.slice(0, 1) : this.#sources;
    const source = candidates.find(isHeard) ?? candidates.find(mayProbe);
    if (source === undefined) return this.#window.park(this);
    this.#sources = [source, ...this.#sources.filter((other) => other !== source)];
    if (isHeard(source)) while (this.#request(source, settings.stateChunkBytes));
    else if (this.#request(source, 1)) silent.probed(source, nowMs);
    // A copy that only waits for the window is not idle.
    if (isHeard(source) && this.#requestedParts.size === 0) this.#heardMs = nowMs;
  }

  /** Requests parts until they have that many bytes. False if none is missing, or the window is full. */
  #request(source: NodeId, bytesWanted: number): boolean {
    const { nowMs, out } = this.#context;
    const places: number[] = [];
    let bytes = 0;
    while (this.#unrequestedParts.length > 0 && bytes < bytesWanted) {
      const place = this.#unrequestedParts[0] as number;
      const length = this.#lengthOf(place);
      if (!this.#window.take(length)) {
        this.#window.wait(this);
        break;
      }
      this.#unrequestedParts.shift();
      this.#requestedParts.set(place, nowMs);
      places.push(place);
      bytes += length;
    }
    if (places.length === 0) return false;
    out.sendUrgent(source, { type: 'stateFetch', body: { ...this.version, places, copied: this.#copiedBytes } });
    return true;
  }

  /**
   * Accepts parts from another node and returns those that are new here. They count against the window until `onStored`
   * is called. A part that does not match the manifest is requested again.
   */
  take(from: NodeId, { places, pieces }: MessageOf<'statePieces'>): StatePart[] {
    const { nowMs } = this.#context;
    const taken: StatePart[] = [];
    const askedMs = this.#requestedParts.get(places[0] ?? -1);
    let wrongPlace: number | undefined;
    for (const [i, place] of places.entries()) {
      const name = this.#manifest[place];
      const piece = pieces[i];
      if (name === undefined || piece === undefined || this.#parts[place] !== undefined) continue;
      // Only requested parts are hashed, so that no other node can cause this work.
      const isWanted = this.#requestedParts.has(place) || this.#overdueParts.has(place);
      if (!isWanted) continue;
      // The part needs its own copy, since the piece is a view of the whole network frame.
      const part = piece.byteLength === name.length ? partOf(piece.slice()) : undefined;
      if (part === undefined || !isNamed(name, part)) {
        wrongPlace ??= place;
        continue;
      }
      if (!this.#requestedParts.delete(place)) {
        this.#unrequestedParts.splice(this.#unrequestedParts.indexOf(place), 1);
        this.#window.charge(name.length);
      }
      this.#overdueParts.delete(place);
      this.#parts[place] = part;
      this.#missingCount -= 1;
      this.#copiedBytes += name.length;
      taken.push(part);
    }
    if (taken.length > 0) {
      this.#heardMs = nowMs;
      this.#window.silent.heard(from);
      if (askedMs !== undefined) this.#window.answered(nowMs - askedMs);
    }
    if (wrongPlace !== undefined && this.#sources.includes(from) && ++this.#mismatches === mismatchesReported)
      this.#mismatch = { node: from, place: wrongPlace };
    return taken;
  }

  /** Whether a source has kept sending wrong parts. No part is requested until it is reported or dropped. */
  get hasMismatch(): boolean {
    return this.#mismatch !== undefined;
  }

  /**
   * Reports a source that has kept sending wrong parts, if there is one. The network has checksums of its own, so the part
   * or its hash is wrong in the memory of the source.
   */
  reportMismatch(): void {
    if (this.#mismatch === undefined) return;
    const { node, place } = this.#mismatch;
    this.#mismatch = undefined;
    const { agent, epoch, sequence } = this.version;
    const text = `Part ${place} of the state of ${agent} from node ${node} does not match its hash, and was not stored. Restart that node, and check its memory.`;
    reportLocally(this.#context, 'stateMismatch', text, { agent, node, epoch, sequence });
  }

  /** Releases the window of accepted parts once the caller has stored them. */
  onStored(parts: readonly StatePart[]): void {
    for (const { bytes } of parts) this.#window.give(bytes.byteLength);
    this.#window.serve();
  }

  tick(): void {
    const { nowMs, settings } = this.#context;
    const [source, ...others] = this.#sources;
    if (source === undefined) return;
    const silentMs = this.#window.silent.sinceMs(source) ?? Number.NEGATIVE_INFINITY;
    const isLate = (askedMs: number): boolean => askedMs < silentMs || nowMs - askedMs >= settings.holderRetryMs;
    if (this.#requestedParts.values().some(isLate)) {
      for (const place of this.#requestedParts.keys()) this.#overdueParts.add(place);
      this.#withdrawRequests();
      this.#window.silent.add(source, nowMs);
      this.#sources = [...others, source];
      this.#window.serve();
    }
    this.pump();
  }

  #withdrawRequests(): void {
    const places = [...this.#requestedParts.keys()];
    this.#requestedParts.clear();
    for (const place of places) this.#window.give(this.#lengthOf(place));
    this.#unrequestedParts = [...places, ...this.#unrequestedParts];
  }

  /** The whole state, once it is complete. */
  state(): StateBytes {
    const parts = this.#parts.filter((part) => part !== undefined);
    return StateBytes.ofParts(parts, this.#context.settings.statePartBytes);
  }

  /** The parts that are here so far. */
  here(): StatePart[] {
    return this.#parts.filter((part) => part !== undefined);
  }

  /** Stops requesting parts. */
  end(): void {
    this.#withdrawRequests();
    this.#overdueParts.clear();
    this.#isOver = true;
    this.#window.serve();
  }
}

/**
 * The answer of a node to a request for parts: as many of them as one message takes, or `gone` if the node does not
 * have that state.
 */
export function piecesFor(
  { agent, epoch, sequence, checksum, places }: MessageOf<'stateFetch'>,
  state: StateBytes | undefined,
  chunkBytes: number,
): MessageOf<'statePieces'> {
  const numbers: number[] = [];
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for (const place of state === undefined ? [] : places) {
    const part = state?.parts[place];
    if (part === undefined || bytes >= chunkBytes) break;
    numbers.push(place);
    pieces.push(part.bytes);
    bytes += part.bytes.byteLength;
  }
  return { agent, epoch, sequence, checksum, places: numbers, pieces, gone: state === undefined };
}

/** A dead node never answers, so its entry stays. Beyond this limit the oldest entry is evicted. */
const nodesMax = 256;

/**
 * The nodes that have left a request for parts without an answer, or whose connection has ended. All copies together ask
 * such a node for one part at a time: a full request of each would keep the fetch window from the recoveries that a dead
 * node has caused.
 */
class SilentSources {
  readonly #nodes = new Map<NodeId, { sinceMs: number; probedMs?: number }>();

  add(node: NodeId, nowMs: number): void {
    if (this.#nodes.has(node)) return;
    this.#nodes.set(node, { sinceMs: nowMs });
    const [oldest = node] = this.#nodes.keys();
    if (this.#nodes.size > nodesMax) this.#nodes.delete(oldest);
  }

  heard(node: NodeId): void {
    this.#nodes.delete(node);
  }

  /** When the node was found silent; undefined if it is not. */
  sinceMs(node: NodeId): number | undefined {
    return this.#nodes.get(node)?.sinceMs;
  }

  mayProbe(node: NodeId, nowMs: number, everyMs: number): boolean {
    return nowMs - (this.#nodes.get(node)?.probedMs ?? Number.NEGATIVE_INFINITY) >= everyMs;
  }

  probed(node: NodeId, nowMs: number): void {
    const entry = this.#nodes.get(node);
    if (entry !== undefined) entry.probedMs = nowMs;
  }
}
