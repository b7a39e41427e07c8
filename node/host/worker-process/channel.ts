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

/** Messages that are encoded together, once the stream has room for them. */
interface Frame {
  messages: QueuedMessage[];
  /** Size of all byte arrays together. */
  size: number;
  jsonLength: number;
  written?: () => void;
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
/** Size at which a batch is split into several frames, and at which the stream is given no further frame. */
const frameBytesWanted = 1024 * 1024;
/** Largest frame that is accepted. Every single message is smaller. */
const frameBytesMax = 64 * 1024 * 1024;

/**
 * Channel between a node and its worker process. The messages of one turn are batched into one write.
 *
 * A message is JSON with its bytes appended. `v8.deserialize` is not made for untrusted data, and Node's own IPC takes
 * a quarter more processor time.
 */
export class WorkerProcessChannel {
  readonly #init: WorkerProcessChannelInit;
  #messages: QueuedMessage[] = [];
  readonly #frames: Frame[] = [];
  /** Size of the messages and the frames. */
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
    const frames = framesOf(this.#messages);
    const behind = written === undefined ? this.#behind : [...this.#behind, written];
    this.#messages = [];
    this.#behind = [];
    const done = (): void => {
      for (const one of behind) one();
    };
    const last = frames.at(-1);
    if (last === undefined) return done();
    last.written = done;
    this.#frames.push(...frames);
    this.#flush();
  }

  /** Encoding copies the bytes. For many large messages at once, that would block this process for seconds. */
  #flush(): void {
    const { stream } = this.#init;
    while (!stream.writable || stream.writableLength < frameBytesWanted) {
      const frame = this.#frames.shift();
      if (frame === undefined) return;
      this.#queuedBytes -= frame.jsonLength + frame.size;
      if (stream.writable) this.#send(encodeFrame(frame), frame.written);
      else frame.written?.();
    }
  }

  #send(bytes: Buffer, written: (() => void) | undefined): void {
    const { stream, fd } = this.#init;
    const sent = fd === undefined || stream.writableLength > 0 ? 0 : writtenAtOnce(fd, bytes);
    if (sent === bytes.byteLength) return written?.();
    stream.write(bytes.subarray(sent), () => {
      written?.();
      this.#flush();
    });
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

function framesOf(messages: readonly QueuedMessage[]): Frame[] {
  const frames: Frame[] = [];
  let frame: Frame | undefined;
  for (const message of messages) {
    if (frame === undefined || frame.jsonLength + frame.size >= frameBytesWanted) {
      frame = { messages: [], size: 0, jsonLength: 0 };
      frames.push(frame);
    }
    frame.messages.push(message);
    frame.size += message.size;
    frame.jsonLength += message.json.length;
  }
  return frames;
}

/**
 * Frame layout: length of the rest (4 bytes), length of the JSON (4 bytes), the JSON, then all byte arrays in order.
 */
function encodeFrame({ messages, size }: Frame): Buffer {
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
