import { FairQuota } from '../../../lib/fair-quota.ts';
import { type Link, peerOf } from './run.ts';

/** The limit that the simulator lowers. */
export interface SendWindowLimits {
  inFlightMax: number;
}

/** All messages under way fit into the half of an agent's mailbox that the tasks of clients may fill. */
const inFlightMaxDefault = 48;
const inFlightBytesMax = 192 * 1024;
/** A whole window of such messages leaves room for the largest one. */
const smallBytesMax = 2 * 1024;

const receiverOf = (link: Link): string => peerOf(link)?.agent ?? '';

/**
 * Decides which links of an agent may send. Only an answer frees the room of a message, and an agent without a majority
 * gives none. So each receiver gets at most as much as then stays free for the others.
 */
export class SendWindow {
  /** The links that have notes and no message under way, by receiver. The receiver that was served last comes last. */
  readonly #waiting = new Map<string, Set<Link>>();
  readonly #countMax: number;
  readonly #inFlight = { count: 0, bytes: 0 };
  readonly #countShares: FairQuota;
  readonly #byteShares = new FairQuota(inFlightBytesMax, inFlightBytesMax);

  constructor({ inFlightMax = inFlightMaxDefault }: Partial<SendWindowLimits> = {}) {
    this.#countMax = inFlightMax;
    this.#countShares = new FairQuota(inFlightMax, inFlightMax);
  }

  offer(link: Link): void {
    const receiver = receiverOf(link);
    this.#waiting.set(receiver, (this.#waiting.get(receiver) ?? new Set()).add(link));
  }

  withdraw(link: Link): void {
    const receiver = receiverOf(link);
    const links = this.#waiting.get(receiver);
    if (links?.delete(link) && links.size === 0) this.#waiting.delete(receiver);
  }

  /** Counts the message that a link has under way, or takes it off. */
  count(link: Link, sign: 1 | -1): void {
    const bytes = sign * (link.inFlight?.bytes ?? 0);
    this.#inFlight.count += sign;
    this.#inFlight.bytes += bytes;
    this.#countShares.add(receiverOf(link), sign);
    this.#byteShares.add(receiverOf(link), bytes);
  }

  /** Yields the links whose next message has room. The caller writes the record `sent` before it takes the next one. */
  *sendable<Message extends { bytes: number }>(nextOf: (link: Link) => Message): Generator<[Link, Message]> {
    // While a receiver finds no room for even one message, those behind it take only one small one, so that it gets its turn.
    let isCrowded = false;
    for (const [receiver, links] of [...this.#waiting]) {
      for (const link of links) {
        const message = nextOf(link);
        const isFirst = this.#countShares.of(receiver) === 0;
        if (isCrowded && !(isFirst && message.bytes <= smallBytesMax)) break;
        const hasRoom = isFirst ? this.#hasRoom(message.bytes) : this.#hasShare(receiver, message.bytes);
        if (isFirst && !hasRoom) isCrowded = true;
        if (!hasRoom) break;
        yield [link, message];
        if (this.#waiting.delete(receiver)) this.#waiting.set(receiver, links);
      }
    }
  }

  #hasRoom(more: number): boolean {
    const { count, bytes } = this.#inFlight;
    return count === 0 || (count < this.#countMax && bytes + more <= inFlightBytesMax);
  }

  #hasShare(receiver: string, bytes: number): boolean {
    return this.#countShares.hasRoom(receiver, 1) && this.#byteShares.hasRoom(receiver, bytes);
  }
}
