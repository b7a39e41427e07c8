/** The limit that the simulator lowers. */
export interface SendWindowLimits {
  inFlightMax: number;
}

/** Messages in flight to one receiver, and their size. Further notes wait in their runs, where they are sent together. */
export const inFlightMaxDefault = 48;
export const inFlightBytesMax = 192 * 1024;

interface Load {
  count: number;
  bytes: number;
}

/**
 * Decides which links of an agent may send. Each receiver has a window of its own, so one that does not answer holds up
 * no other. A step sends one window's worth, which keeps it within the limits of a task.
 */
export class SendWindow {
  /** The last step has left messages that only need another step. */
  wantsStep = false;
  /** The receivers for which notes wait, each with the run that has sent last. The receiver that was served last comes last. */
  readonly #turns = new Map<string, string>();
  readonly #inFlight = new Map<string, Load>();
  readonly #countMax: number;

  constructor({ inFlightMax = inFlightMaxDefault }: Partial<SendWindowLimits> = {}) {
    this.#countMax = inFlightMax;
  }

  /** Counts a message in flight, or takes it off. */
  count(receiver: string, bytes: number, sign: 1 | -1): void {
    const load = this.#inFlight.getOrInsert(receiver, { count: 0, bytes: 0 });
    load.count += sign;
    load.bytes += sign * bytes;
    if (load.count === 0) this.#inFlight.delete(receiver);
  }

  /**
   * Yields the messages of one step. The caller counts each before it takes the next one. `messagesFor` begins behind the
   * run that has sent last, so that the runs take turns.
   */
  *sendable<Message extends { run: string; bytes: number }>(
    receivers: ReadonlyMap<string, unknown>,
    messagesFor: (receiver: string, lastRun: string) => Iterable<Message>,
  ): Generator<Message> {
    for (const receiver of this.#turns.keys()) if (!receivers.has(receiver)) this.#turns.delete(receiver);
    for (const receiver of receivers.keys()) this.#turns.getOrInsert(receiver, '');
    const step = { count: 0, bytes: 0 };
    this.wantsStep = false;
    for (const [receiver, lastRun] of [...this.#turns]) {
      for (const message of messagesFor(receiver, lastRun)) {
        if (!this.#fits(this.#inFlight.get(receiver), message.bytes)) break;
        this.wantsStep = !this.#fits(step, message.bytes);
        if (this.wantsStep) return;
        yield message;
        step.count += 1;
        step.bytes += message.bytes;
        this.#turns.delete(receiver);
        this.#turns.set(receiver, message.run);
      }
    }
  }

  #fits(load: Load | undefined, bytes: number): boolean {
    return !load?.count || (load.count < this.#countMax && load.bytes + bytes <= inFlightBytesMax);
  }
}
