/** Queued bytes of a connection from which on some messages overtake the others. */
export const backlogBytesMin = 256 * 1024;

/**
 * How a frame fares behind a backlog: it waits in order, it passes the backlog, or it is dropped if many of its kind wait.
 * `precedenceOf` gives that of a message.
 */
export type Precedence = 'normal' | 'passing' | 'expendable';

const framesMax = 8_192;
const bytesMax = 16 * 1024 * 1024;
/** Factor on both limits for frames that pass the backlog. */
const passingReserve = 1.125;
/** A passing frame up to this size, such as a heartbeat, lets no further frame of the backlog go first. */
const smallBytesMax = 1024;
/** Limit of the expendable frames together: they delay others by less than a second at 10 Mbit/s. */
const expendableBytesMax = 1024 * 1024;
const expendableFramesMax = framesMax / 2;

/**
 * The frames that wait for one connection. They stay in order, except that some pass a backlog. These do
 * not pass each other, and they take about half of the line: a long transfer of the log must not stop everything else.
 */
export class SendQueue<Frame extends { byteLength: number }> {
  readonly #backlogBytesMin: number;
  #frames: Frame[] = [];
  #bytes = 0;
  /** The place from which on frames may be passed. */
  #passingEnd = 0;
  /** Bytes that have passed the frame at that place. */
  #passedBytes = 0;
  readonly #expendableFrames = new Set<Frame>();
  #expendableBytes = 0;

  constructor(passedFromBytes = backlogBytesMin) {
    this.#backlogBytesMin = passedFromBytes;
  }

  get isEmpty(): boolean {
    return this.#frames.length === 0;
  }

  /** Returns false if the queue is full and the frame is dropped. */
  add(frame: Frame, precedence: Precedence): boolean {
    const passes = precedence === 'passing';
    const room = passes ? passingReserve : 1;
    if (this.#frames.length >= room * framesMax || this.#bytes + frame.byteLength > room * bytesMax) return false;
    if (precedence === 'expendable') {
      if (this.#expendableBytes >= expendableBytesMax || this.#expendableFrames.size >= expendableFramesMax)
        return false;
      this.#expendableFrames.add(frame);
      this.#expendableBytes += frame.byteLength;
    }
    if (passes && this.#bytes >= this.#backlogBytesMin) this.#pass(frame);
    else if (passes) this.#passingEnd = this.#frames.push(frame);
    else this.#frames.push(frame);
    if (this.#passingEnd === this.#frames.length) this.#passedBytes = 0;
    this.#bytes += frame.byteLength;
    return true;
  }

  #pass(frame: Frame): void {
    for (let next = this.#frames[this.#passingEnd]; next !== undefined; next = this.#frames[++this.#passingEnd]) {
      if (frame.byteLength <= smallBytesMax || next.byteLength > this.#passedBytes) break;
      this.#passedBytes -= next.byteLength;
    }
    this.#frames.splice(this.#passingEnd++, 0, frame);
    this.#passedBytes += frame.byteLength;
  }

  /** Removes as many frames as fit into `roomBytes`, but at least one. `sizeOf`: the room that a frame takes. */
  take(roomBytes: number, sizeOf: (frame: Frame) => number): Frame[] {
    let bytes = 0;
    let count = 0;
    for (const frame of this.#frames) {
      bytes += sizeOf(frame);
      if (count > 0 && bytes > roomBytes) break;
      count += 1;
      this.#bytes -= frame.byteLength;
      if (this.#expendableBytes > 0 && this.#expendableFrames.delete(frame)) this.#expendableBytes -= frame.byteLength;
    }
    const leaving = this.#frames.slice(0, count);
    this.#frames = this.#frames.slice(count);
    if (count > this.#passingEnd) this.#passedBytes = 0;
    this.#passingEnd = Math.max(0, this.#passingEnd - count);
    return leaving;
  }
}
