import type { Timeline } from './timeline.ts';

/** The speed of a node's network interface. */
export interface Bandwidth {
  bytesPerMs: number;
  /** Queued bytes of a connection that no message can overtake, because the kernel has them already. */
  backlogBytesMin: number;
}

export interface Frame {
  byteLength: number;
  /** Whether the frame overtakes a backlog; see `passesBacklog`. */
  passes: boolean;
  /** Called when the last byte has left the node. */
  leave(): void;
}

interface Queue {
  frames: Frame[];
  /** Bytes that have not left yet. */
  bytes: number;
  /** Bytes of the first frame that have left. */
  sentBytes: number;
  /** Bytes that the connection may still send in its turn. */
  turnBytes: number;
}

/** Limit of the bytes that wait for one connection, as in the production transport; the rest is dropped. */
const queueBytesMax = 16 * 1024 * 1024;
/** Factor on that limit for frames that overtake. */
const passingReserve = 1.125;
/** Time for which one connection sends before the next one has its turn, ms. */
const turnMs = 10;

/** The outgoing side of a node's network interface. Its connections share the bandwidth by turns, as TCP streams do. */
export class Uplink<Connection> {
  readonly #timeline: Timeline;
  readonly #bandwidth: Bandwidth;
  /** The connections with waiting frames, in the order of their turns. */
  readonly #queues = new Map<Connection, Queue>();
  #isSending = false;

  constructor(timeline: Timeline, bandwidth: Bandwidth) {
    this.#timeline = timeline;
    this.#bandwidth = bandwidth;
  }

  /** Returns false if the queue is full and the frame is dropped. */
  send(connection: Connection, frame: Frame): boolean {
    const queue = this.#queues.get(connection) ?? { frames: [], bytes: 0, sentBytes: 0, turnBytes: 0 };
    if (queue.bytes + frame.byteLength > queueBytesMax * (frame.passes ? passingReserve : 1)) return false;
    this.#queues.set(connection, queue);
    queue.frames.splice(frame.passes ? this.#passingPlace(queue) : queue.frames.length, 0, frame);
    queue.bytes += frame.byteLength;
    if (!this.#isSending) this.#sendNext();
    return true;
  }

  /** Drops the frames that wait for a connection. */
  close(connection: Connection): void {
    this.#queues.delete(connection);
  }

  /** Lets all waiting frames leave at once. */
  flush(): void {
    const queues = [...this.#queues.values()];
    this.#queues.clear();
    for (const { frames } of queues) for (const frame of frames) frame.leave();
  }

  /** The place behind the frames that the kernel has, and behind all passing frames: these keep their order. */
  #passingPlace({ frames, sentBytes }: Queue): number {
    // The first frame may be leaving.
    let place = Math.min(1, frames.length);
    for (
      let bytes = (frames[0]?.byteLength ?? 0) - sentBytes;
      place < frames.length && bytes < this.#bandwidth.backlogBytesMin;
      place++
    ) {
      bytes += frames[place]?.byteLength ?? 0;
    }
    return Math.max(place, frames.findLastIndex(({ passes }) => passes) + 1);
  }

  /** Sends the first frame of the connection whose turn it is, or as much of it as the turn allows. */
  #sendNext(): void {
    const [next] = this.#queues;
    this.#isSending = next !== undefined;
    if (next === undefined) return;
    const [connection, queue] = next;
    const { bytesPerMs } = this.#bandwidth;
    if (queue.turnBytes === 0) queue.turnBytes = Math.ceil(turnMs * bytesPerMs);
    const bytes = Math.min((queue.frames[0]?.byteLength ?? 0) - queue.sentBytes, queue.turnBytes);
    this.#timeline.after(bytes / bytesPerMs, () => {
      if (this.#queues.get(connection) === queue) this.#sent(connection, queue, bytes);
      this.#sendNext();
    });
  }

  #sent(connection: Connection, queue: Queue, bytes: number): void {
    queue.bytes -= bytes;
    queue.turnBytes -= bytes;
    queue.sentBytes += bytes;
    const whole = queue.sentBytes === queue.frames[0]?.byteLength ? queue.frames.shift() : undefined;
    if (whole !== undefined) queue.sentBytes = 0;
    if (queue.frames.length === 0 || queue.turnBytes === 0) this.#queues.delete(connection);
    if (queue.frames.length > 0) this.#queues.set(connection, queue);
    whole?.leave();
  }
}
