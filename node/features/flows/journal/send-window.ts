import { FairQuota } from '../../../lib/fair-quota.ts';

/** The limit that the simulator lowers. */
export interface SendWindowLimits {
  inFlightMax: number;
}

/** Notes wait in their runs, where they are sent together, and not in the agent's outbox, which is for all runs. */
export const inFlightMaxDefault = 48;
/** Total size of these messages. */
export const inFlightBytesMax = 192 * 1024;
/** A whole window of such messages leaves space for the largest one. */
const smallBytesMax = 2 * 1024;

/**
 * Decides which links of an agent may send. Only an answer frees a message's share of the window, and an agent without a majority
 * gives none. So each receiver gets at most as much as then stays free for the others.
 */
export class SendWindow {
  /** The receivers for which notes wait, each with the run that has sent last. The receiver that was served last comes last. */
  readonly #turns = new Map<string, string>();
  readonly #countMax: number;
  readonly #inFlight = { count: 0, bytes: 0 };
  readonly #countShares: FairQuota;
  readonly #byteShares = new FairQuota(inFlightBytesMax, inFlightBytesMax);

  constructor({ inFlightMax = inFlightMaxDefault }: Partial<SendWindowLimits> = {}) {
    this.#countMax = inFlightMax;
    this.#countShares = new FairQuota(inFlightMax, inFlightMax);
  }

  /** Counts a message in flight, or takes it off. */
  count(receiver: string, bytes: number, sign: 1 | -1): void {
    this.#inFlight.count += sign;
    this.#inFlight.bytes += sign * bytes;
    this.#countShares.add(receiver, sign);
    this.#byteShares.add(receiver, sign * bytes);
  }

  /**
   * Yields the messages that have capacity. The caller counts each before it takes the next one. `messagesFor` begins
   * behind the run that has sent last, so that the runs take turns.
   */
  *sendable<Message extends { run: string; bytes: number }>(
    receivers: ReadonlyMap<string, unknown>,
    messagesFor: (receiver: string, lastRun: string) => Iterable<Message>,
  ): Generator<Message> {
    for (const receiver of this.#turns.keys()) if (!receivers.has(receiver)) this.#turns.delete(receiver);
    for (const receiver of receivers.keys()) this.#turns.getOrInsert(receiver, '');
    // While a receiver finds no capacity for even one message, those behind it take only one small one, so that it gets its turn.
    let isCrowded = false;
    for (const [receiver, lastRun] of [...this.#turns]) {
      for (const message of messagesFor(receiver, lastRun)) {
        const isFirst = this.#countShares.of(receiver) === 0;
        if (isCrowded && !(isFirst && message.bytes <= smallBytesMax)) break;
        const hasCapacity = isFirst ? this.#hasCapacity(message.bytes) : this.#hasShare(receiver, message.bytes);
        if (isFirst && !hasCapacity) isCrowded = true;
        if (!hasCapacity) break;
        yield message;
        this.#turns.delete(receiver);
        this.#turns.set(receiver, message.run);
      }
    }
  }

  #hasCapacity(more: number): boolean {
    const { count, bytes } = this.#inFlight;
    return count === 0 || (count < this.#countMax && bytes + more <= inFlightBytesMax);
  }

  #hasShare(receiver: string, bytes: number): boolean {
    return this.#countShares.hasCapacity(receiver, 1) && this.#byteShares.hasCapacity(receiver, bytes);
  }
}
