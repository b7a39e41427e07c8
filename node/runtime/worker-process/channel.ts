import { writeSync } from 'node:fs';
import type { Duplex } from 'node:stream';
import { FrameReader } from '../network/frame.ts';

/** A message on a channel: a JSON head and the byte arrays that belong to it. */
export interface ChannelMessage {
  head: unknown;
  bytes: Uint8Array[];
}

/** A message that waits for the next write. */
interface QueuedMessage {
  /** A list of the head and the lengths of the byte arrays. */
  json: string;
  bytes: Uint8Array[];
  /** Size of the byte arrays together. */
  size: number;
}

export interface WorkerProcessChannelInit {
  stream: Duplex;
  /**
   * File descriptor of the stream, if known. Bytes that the system accepts at once are written directly, not through
   * the stream.
   */
  fd?: number;
  /**
   * Schedules a write at the end of the turn. Messages are batched because one write costs more than all messages in
   * it.
   */
  later(write: () => void): void;
  onMessage(message: ChannelMessage): void;
  /** Called once, when the other side sends a frame that cannot be read. Everything after it is ignored. */
  onBroken(error: Error): void;
}

const lengthBytes = 4;
/** Size at which a batch is split into several frames. */
const frameBytesWanted = 1024 * 1024;
/** Largest frame that is accepted. Every single message is smaller. */
const frameBytesMax = 64 * 1024 * 1024;

/** Channel between a node and its worker process. The messages of one turn are batched into one write. */
export class WorkerProcessChannel {
  readonly #init: WorkerProcessChannelInit;
  #messages: QueuedMessage[] = [];
  #queuedBytes = 0;
  /** Callbacks of the next write. */
  #behind: (() => void)[] = [];
  #isBroken = false;
  readonly #reader: FrameReader;

  constructor(init: WorkerProcessChannelInit) {
    this.#init = init;
    this.#reader = new FrameReader(frameBytesMax, (frame) => {
      for (const message of decodeFrame(frame)) if (!this.#isBroken) init.onMessage(message);
    });
    // The owner of the stream handles its end.
    init.stream.on('error', () => {});
  }

  /** Takes the next chunk of the stream and keeps no reference to it. */
  take(chunk: Uint8Array): void {
    if (this.#isBroken) return;
    try {
      this.#reader.push(chunk);
    } catch (error) {
      this.#isBroken = true;
      this.#init.onBroken(error as Error);
    }
  }

  /** Bytes that are queued here because the other side has not read enough. */
  get unreadBytes(): number {
    return this.#queuedBytes + this.#init.stream.writableLength;
  }

  send(head: unknown, ...bytes: Uint8Array[]): void {
    let json = `[${JSON.stringify(head)}`;
    let size = 0;
    for (const { byteLength } of bytes) {
      json += `,${byteLength}`;
      size += byteLength;
    }
    json += ']';
    // A head may be large, as with an agent's code. Its characters count as bytes, which is near enough for the limits.
    this.#queuedBytes += json.length + size;
    if (this.#messages.push({ json, bytes, size }) === 1) this.#init.later(() => this.write());
  }

  /** Calls back when all earlier messages are written, at the end of the turn, or can no longer be written. */
  afterWrite(written: () => void): void {
    if (this.#messages.length === 0) setImmediate(written);
    else this.#behind.push(written);
  }

  /** Writes all queued messages. Calls back in a later turn, when they are written or can no longer be written. */
  whenTaken(taken: () => void): void {
    this.write(() => setImmediate(taken));
  }

  /** Writes all queued messages. Calls back, perhaps at once, when the system has accepted them or never will. */
  write(written?: () => void): void {
    const { stream } = this.#init;
    const messages = this.#messages;
    const behind = written === undefined ? this.#behind : [...this.#behind, written];
    this.#messages = [];
    this.#queuedBytes = 0;
    this.#behind = [];
    const done = (): void => {
      for (const one of behind) one();
    };
    if (messages.length > 0 && stream.writable) this.#send(encodeFrames(messages), done);
    else done();
  }

  #send(bytes: Buffer, written: () => void): void {
    const { stream, fd } = this.#init;
    const sent = fd === undefined || stream.writableLength > 0 ? 0 : writtenAtOnce(fd, bytes);
    if (sent < bytes.byteLength) stream.write(bytes.subarray(sent), written);
    else written();
  }
}

function writtenAtOnce(fd: number, bytes: Buffer): number {
  try {
    return writeSync(fd, bytes);
  } catch {
    // The pipe is full or closed; the stream handles both.
    return 0;
  }
}

function encodeFrames(messages: readonly QueuedMessage[]): Buffer {
  const frames: Buffer[] = [];
  let from = 0;
  let size = 0;
  let jsonLength = 0;
  for (const [at, message] of messages.entries()) {
    size += message.size;
    jsonLength += message.json.length;
    if (jsonLength + size < frameBytesWanted && at < messages.length - 1) continue;
    frames.push(encodeFrame(messages.slice(from, at + 1), size));
    from = at + 1;
    size = 0;
    jsonLength = 0;
  }
  return frames.length === 1 && frames[0] !== undefined ? frames[0] : Buffer.concat(frames);
}

/**
 * Frame layout: length of the rest (4 bytes), length of the JSON (4 bytes), the JSON, then all byte arrays in order.
 */
function encodeFrame(messages: readonly QueuedMessage[], size: number): Buffer {
  const json = `[${messages.map((message) => message.json).join(',')}]`;
  const jsonBytes = Buffer.byteLength(json);
  const frame = Buffer.allocUnsafe(2 * lengthBytes + jsonBytes + size);
  frame.writeUInt32BE(lengthBytes + jsonBytes + size, 0);
  frame.writeUInt32BE(jsonBytes, lengthBytes);
  frame.write(json, 2 * lengthBytes);
  let at = 2 * lengthBytes + jsonBytes;
  for (const { bytes } of messages) {
    for (const part of bytes) {
      frame.set(part, at);
      at += part.byteLength;
    }
  }
  return frame;
}

/**
 * Throws when the frame is malformed. The byte arrays are copies, so that one of them does not keep the others in
 * memory.
 */
function decodeFrame(frame: Uint8Array): ChannelMessage[] {
  const buffer = Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength);
  const jsonBytes = buffer.readUInt32BE(0);
  let at = lengthBytes + jsonBytes;
  if (at > buffer.byteLength) throw new RangeError('a frame is shorter than it says');
  const parsed: unknown = JSON.parse(buffer.toString('utf8', lengthBytes, at));
  if (!Array.isArray(parsed)) throw new TypeError('a frame is no list');
  return parsed.map((one) => {
    if (!Array.isArray(one) || one.length === 0) throw new TypeError('a frame has something that is no list');
    const [head, ...lengths] = one as unknown[];
    const bytes = lengths.map((length) => {
      if (!Number.isSafeInteger(length) || Number(length) < 0 || at + Number(length) > buffer.byteLength)
        throw new RangeError('a frame is shorter than it says');
      at += Number(length);
      return frame.slice(at - Number(length), at);
    });
    return { head, bytes };
  });
}
