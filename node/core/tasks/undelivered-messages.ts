import type { AgentMessage } from '../model/mailbox.ts';

/** Messages with one key to one agent form a lane, in which none may overtake another. */
export const laneOf = ({ to, key }: AgentMessage): string => `${to} ${key}`;

/**
 * Messages that found no receiver, until the step that settles them is durable. A host that takes over before that step
 * sends them again, and an agent of that name may exist by then. So the later messages of their lanes have to wait.
 */
export class UndeliveredMessages {
  /** By message id. `goneAt`: a step after which the message is no longer in the mailbox. */
  readonly #messages = new Map<string, { lane: string; goneAt?: number }>();

  add(message: AgentMessage): void {
    this.#messages.set(message.id, { lane: laneOf(message) });
  }

  /** Notes the messages that are in the mailbox after the step `sequence`. */
  look(messages: readonly AgentMessage[], sequence: number, durableSequence: number): void {
    if (this.#messages.size === 0) return;
    const open = new Set(messages.map(({ id }) => id));
    for (const [id, undelivered] of this.#messages) {
      if (open.has(id)) continue;
      undelivered.goneAt ??= sequence;
      if (undelivered.goneAt <= durableSequence) this.#messages.delete(id);
    }
  }

  /** Whether a message has to wait behind an undelivered one. */
  holdsUp(message: AgentMessage): boolean {
    if (this.#messages.size === 0) return false;
    const own = laneOf(message);
    for (const { lane } of this.#messages.values()) if (lane === own) return true;
    return false;
  }

  clear(): void {
    if (this.#messages.size > 0) this.#messages.clear();
  }
}
