import type { AgentMessage } from '../model/mailbox.ts';
import { readMessageId } from '../model/task-id.ts';

/** The lowest step with unsettled messages, by sender and then by the receiver's name, as of step `sequence`. */
interface Marks {
  sequence: number;
  lowest: ReadonlyMap<string, ReadonlyMap<string, number>>;
}

/**
 * How far an agent's messages have settled. Receivers are told, since they keep the result of a message until it has
 * settled. They are told only once the step that settled the messages is durable: so a host that takes over never sends
 * a message again that was called settled.
 */
export class MessageMarks {
  readonly #sender: string;
  readonly #receiverOf: (name: string) => string;
  #currentMarks: Marks = { sequence: 0, lowest: new Map() };
  #nextMarks: Marks | undefined;

  /** `receiverOf`: one name for all names of an agent, which keeps only one mark for each sender. */
  constructor(sender: string, receiverOf: (name: string) => string) {
    this.#sender = sender;
    this.#receiverOf = receiverOf;
  }

  /** Notes the messages that are under way after the step `sequence`. */
  look(messages: readonly AgentMessage[], sequence: number, durableSequence: number): void {
    if (this.#nextMarks === undefined) this.#nextMarks = { sequence, lowest: this.#lowestOf(messages) };
    if (this.#nextMarks.sequence > durableSequence) return;
    this.#currentMarks = this.#nextMarks;
    this.#nextMarks = undefined;
  }

  /** The step below which all messages from this message's sender to its receiver have settled. */
  below(message: AgentMessage): number {
    const { sender, step } = this.#nameOf(message);
    const { lowest, sequence } = this.#currentMarks;
    // The names are compared only now: what a name means may have changed since the marks were taken.
    const receiver = this.#receiverOf(message.to);
    let known: number | undefined;
    for (const [to, first] of lowest.get(sender) ?? []) {
      if (this.#receiverOf(to) === receiver) known = Math.min(first, known ?? first);
    }
    // A branch sent its messages in its own steps, of which this history knows only the messages still under way.
    return Math.min(step, known ?? (sender === this.#sender ? sequence + 1 : 0));
  }

  #lowestOf(messages: readonly AgentMessage[]): Marks['lowest'] {
    const bySender = new Map<string, Map<string, number>>();
    for (const message of messages) {
      const { sender, step } = this.#nameOf(message);
      const lowest = bySender.get(sender) ?? new Map<string, number>();
      bySender.set(sender, lowest.set(message.to, Math.min(step, lowest.get(message.to) ?? step)));
    }
    return bySender;
  }

  #nameOf({ id }: AgentMessage): { sender: string; step: number } {
    return readMessageId(id) ?? { sender: '', step: 0 };
  }

  /** Discards the pending mark: a step that is not durable may not become part of the history. */
  clear(): void {
    this.#nextMarks = undefined;
  }
}
