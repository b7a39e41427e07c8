import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/**
 * A flow that is started or called becomes one run, which keeps its agent and its version of the code. Its answer reaches
 * the caller once.
 */
export class BegunOnce implements FlowChecker {
  readonly name = 'anytime-begun-once';
  readonly #runs = new Map<string, string>();
  /** By run and operation: the position of the event with which it succeeded. */
  readonly #closedAt = new Map<string, number>();

  began({ at, script, run, startedMs }: FactOf<'began'>): void {
    if (script === undefined) return;
    const now = `${run} of ${at.agent}, started at ${startedMs} with version ${at.version}`;
    const first = this.#runs.get(script) ?? now;
    this.#runs.set(script, first);
    if (first !== now) throw new Violation(this.name, `${script} began as ${first}, and on ${at.node} as ${now}`);
  }

  read({ run, after, page }: FactOf<'read'>): void {
    for (const [index, event] of page.events.entries()) {
      if (event.type !== 'closed') continue;
      const [operation, position] = [`${run} ${event.key}`, after + index + 1];
      const first = this.#closedAt.get(operation) ?? position;
      if (first < position)
        throw new Violation(
          this.name,
          `${run} gets an answer to its ${event.kind} at ${first}, and again at ${position}`,
        );
      if (event.error === undefined) this.#closedAt.set(operation, position);
    }
  }
}
