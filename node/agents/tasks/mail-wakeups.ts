interface Sender {
  sendMail(): void;
}

/** Tracks answered messages and the earliest timer of a node's agents, so that neither waits for the next tick. */
export class MailWakeups {
  /** When the first timer is due that was seen since `forgetTimers`, ms. */
  timerMs = Number.POSITIVE_INFINITY;
  #answered = new Set<Sender>();

  onTimer(dueMs: number): void {
    this.timerMs = Math.min(this.timerMs, dueMs);
  }

  /** Call it before a tick, which sees all timers again. */
  forgetTimers(): void {
    this.timerMs = Number.POSITIVE_INFINITY;
  }

  onAnswer(sender: Sender): void {
    this.#answered.add(sender);
  }

  /** Makes one pass over each mailbox with new answers. An answer itself may come in the middle of its receiver's step. */
  flush(): void {
    const answered = this.#answered;
    if (answered.size === 0) return;
    this.#answered = new Set();
    for (const sender of answered) sender.sendMail();
  }
}
