import type { AgentMessage } from '../model/mailbox.ts';

/** Messages with one key to one agent form a lane, in which none may overtake another. */
export const laneOf = ({ to, key }: AgentMessage): string => `${to} ${key}`;

/**
 * Messages that found no receiver or that a site refused, until the step that takes them out of their lanes is durable.
 * A host that takes over before that step sends them again, and they may be accepted then. So later messages have to
 * wait.
 */
export class UndeliveredMessages {
  /** By message id. `goneAt`: a step after which the message is no longer in its lane. */
  readonly #messages = new Map<string, { lane: string; goneAt?: number }>();
  readonly #lanes = new Set<string>();

  add(message: AgentMessage): void {
    const lane = laneOf(message);
    this.#messages.set(message.id, { lane });
    this.#lanes.add(lane);
  }

  /** Notes the messages that are in the mailbox after the step `sequence`. */
  look(messages: readonly AgentMessage[], sequence: number, durableSequence: number): void {
    if (this.#messages.size === 0) return;
    const addressed = new Set(messages.flatMap(({ id, to }) => (to === '' ? [] : id)));
    this.#lanes.clear();
    for (const [id, undelivered] of this.#messages) {
      if (!addressed.has(id)) undelivered.goneAt ??= sequence;
      if (undelivered.goneAt !== undefined && undelivered.goneAt <= durableSequence) this.#messages.delete(id);
      else this.#lanes.add(undelivered.lane);
    }
  }

  /** Whether a message has to wait behind an undelivered one. */
  holdsUp(message: AgentMessage): boolean {
    return this.#lanes.size > 0 && this.#lanes.has(laneOf(message));
  }

  clear(): void {
    if (this.#messages.size === 0) return;
    this.#messages.clear();
    this.#lanes.clear();
  }
}
