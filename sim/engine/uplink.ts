import { type Precedence, SendQueue } from '../../node/kernel/wire/flow-control.ts';
import type { Timeline } from './timeline.ts';

/** The speed of a node's network interface. */
export interface Bandwidth {
  bytesPerMs: number;
  /** Size of the kernel's buffer for one connection, and of the queue before it from which on frames overtake. */
  backlogBytesMin: number;
}

export interface Frame {
  byteLength: number;
  /** Called when the last byte has left the node. */
  leave(): void;
}

/** What waits for one connection. */
interface Outgoing {
  /** The queue of the production transport. */
  queue: SendQueue<Frame>;
  /** The frames that the kernel has, and that nothing can overtake any more. */
  buffer: Frame[];
  /** Bytes of the first of these that have left. */
  sentBytes: number;
  /** Bytes of all of these that have not left. */
  bufferBytes: number;
  /** Bytes that the connection may still send in its turn. */
  turnBytes: number;
}

/** Time for which one connection sends before the next one has its turn, ms. */
const turnMs = 10;

const sizeOf = ({ byteLength }: Frame): number => byteLength;

/** The outgoing side of a node's network interface. Its connections share the bandwidth by turns, as TCP streams do. */
export class Uplink<Connection> {
  readonly #timeline: Timeline;
  readonly #bandwidth: Bandwidth;
  /** The connections with waiting frames, in the order of their turns. */
  readonly #outgoing = new Map<Connection, Outgoing>();
  #isSending = false;

  constructor(timeline: Timeline, bandwidth: Bandwidth) {
    this.#timeline = timeline;
    this.#bandwidth = bandwidth;
  }

  /** Returns false if the queue is full and the frame is dropped. */
  send(connection: Connection, frame: Frame, precedence: Precedence): boolean {
    const outgoing = this.#outgoing.get(connection) ?? this.#newOutgoing();
    if (!outgoing.queue.add(frame, precedence)) return false;
    this.#outgoing.set(connection, outgoing);
    this.#fillBuffer(outgoing, this.#bandwidth.backlogBytesMin);
    if (!this.#isSending) this.#sendNext();
    return true;
  }

  /** Drops the frames that wait for a connection. */
  close(connection: Connection): void {
    this.#outgoing.delete(connection);
  }

  /** Lets all waiting frames leave at once. */
  flush(): void {
    const all = [...this.#outgoing.values()];
    this.#outgoing.clear();
    for (const outgoing of all) {
      this.#fillBuffer(outgoing, Number.POSITIVE_INFINITY);
      for (const frame of outgoing.buffer) frame.leave();
    }
  }

  #newOutgoing(): Outgoing {
    const queue = new SendQueue<Frame>(this.#bandwidth.backlogBytesMin);
    return { queue, buffer: [], sentBytes: 0, bufferBytes: 0, turnBytes: 0 };
  }

  #fillBuffer(outgoing: Outgoing, bytesMax: number): void {
    if (outgoing.queue.isEmpty || outgoing.bufferBytes >= bytesMax) return;
    for (const frame of outgoing.queue.take(bytesMax - outgoing.bufferBytes, sizeOf)) {
      outgoing.buffer.push(frame);
      outgoing.bufferBytes += frame.byteLength;
    }
  }

  /** Sends the first frame of the connection whose turn it is, or as much of it as the turn allows. */
  #sendNext(): void {
    const [next] = this.#outgoing;
    this.#isSending = next !== undefined;
    if (next === undefined) return;
    const [connection, outgoing] = next;
    const { bytesPerMs } = this.#bandwidth;
    if (outgoing.turnBytes === 0) outgoing.turnBytes = Math.ceil(turnMs * bytesPerMs);
    const bytes = Math.min((outgoing.buffer[0]?.byteLength ?? 0) - outgoing.sentBytes, outgoing.turnBytes);
    this.#timeline.after(bytes / bytesPerMs, () => {
      if (this.#outgoing.get(connection) === outgoing) this.#sent(connection, outgoing, bytes);
      this.#sendNext();
    });
  }

  #sent(connection: Connection, outgoing: Outgoing, bytes: number): void {
    const { buffer } = outgoing;
    outgoing.bufferBytes -= bytes;
    outgoing.turnBytes -= bytes;
    outgoing.sentBytes += bytes;
    const whole = outgoing.sentBytes === buffer[0]?.byteLength ? buffer.shift() : undefined;
    if (whole !== undefined) outgoing.sentBytes = 0;
    this.#fillBuffer(outgoing, this.#bandwidth.backlogBytesMin);
    if (buffer.length === 0 || outgoing.turnBytes === 0) this.#outgoing.delete(connection);
    if (buffer.length > 0) this.#outgoing.set(connection, outgoing);
    whole?.leave();
  }
}
