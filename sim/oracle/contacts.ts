import type { Event } from '../../node/kernel/interface/event.ts';
import type { MessageType, NodeId } from '../../node/kernel/wire/message.ts';

/** Longest time without an answer that is no silence, ms. */
const gapMsMax = 700;

/** Records since when nodes have answered each other without a gap. */
export class Contacts {
  readonly #nowMs: () => number;
  readonly #answers: readonly MessageType[];
  /** By receiver and sender. */
  readonly #times = new Map<string, { sinceMs: number; lastMs: number }>();

  /** `answers`: the messages that count. */
  constructor(nowMs: () => number, answers: readonly MessageType[]) {
    this.#answers = answers;
    this.#nowMs = nowMs;
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'disconnected') this.#times.delete(`${node} ${event.node}`);
    if (event.type !== 'message' || !this.#answers.includes(event.message.type)) return;
    const nowMs = this.#nowMs();
    const times = this.#times.get(`${node} ${event.from}`);
    if (times !== undefined && nowMs - times.lastMs <= gapMsMax) times.lastMs = nowMs;
    else this.#times.set(`${node} ${event.from}`, { sinceMs: nowMs, lastMs: nowMs });
  }

  /** Since when the receiver has had answers from the sender, ms; undefined when it has none now. */
  sinceMs(receiver: NodeId, sender: NodeId): number | undefined {
    const times = this.#times.get(`${receiver} ${sender}`);
    return times !== undefined && this.#nowMs() - times.lastMs <= gapMsMax ? times.sinceMs : undefined;
  }
}
