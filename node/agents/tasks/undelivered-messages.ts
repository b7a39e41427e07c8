import type { AgentMessage } from '../model/mailbox.ts';

/**
 * Messages that found no receiver or that a site refused, until the step that takes them out of their lanes is durable.
 * A host that takes over before that step sends them again, and they may be accepted then. So later messages have to
 * wait.
 */
export class UndeliveredMessages {
  /** By message id. `goneAt`: a step after which the message is no longer in its lane. */
  readonly #messages = new Map<string, { message: AgentMessage; goneAt?: number }>();
  readonly #lanes = new Set<string>();
  readonly #laneOf: (message: AgentMessage) => string;

  constructor(laneOf: (message: AgentMessage) => string) {
    this.#laneOf = laneOf;
  }

  add(message: AgentMessage): void {
    this.#messages.set(message.id, { message });
    this.#lanes.add(this.#laneOf(message));
  }

  /** Notes the messages that are in the mailbox after the step `sequence`. */
  look(messages: readonly AgentMessage[], sequence: number, durableSequence: number): void {
    if (this.#messages.size === 0) return;
    const addressed = new Set(messages.flatMap(({ id, to }) => (to === '' ? [] : id)));
    this.#lanes.clear();
    for (const [id, undelivered] of this.#messages) {
      if (!addressed.has(id)) undelivered.goneAt ??= sequence;
      if (undelivered.goneAt !== undefined && undelivered.goneAt <= durableSequence) this.#messages.delete(id);
      else this.#lanes.add(this.#laneOf(undelivered.message));
    }
  }

  /** Whether a message has to wait behind an undelivered one. */
  holdsUp(message: AgentMessage): boolean {
    return this.#lanes.size > 0 && this.#lanes.has(this.#laneOf(message));
  }

  clear(): void {
    if (this.#messages.size === 0) return;
    this.#messages.clear();
    this.#lanes.clear();
  }
}
