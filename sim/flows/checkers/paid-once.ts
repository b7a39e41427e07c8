import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/** An answer of a model that the journal has confirmed is never paid again, and later tries get that very answer. */
export class PaidOnce implements FlowChecker {
  readonly name = 'anytime-paid-once';
  readonly #kept = new Map<string, { epoch: number; answer: string }>();

  answerKept({ at, request, answer }: FactOf<'answerKept'>): void {
    if (!this.#kept.has(request)) this.#kept.set(request, { epoch: at.epoch, answer });
  }

  paid({ at, request }: FactOf<'paid'>): void {
    const kept = this.#kept.get(request);
    if (kept === undefined || at.epoch < kept.epoch) return;
    throw new Violation(
      this.name,
      `the answer to ${request} was kept in epoch ${kept.epoch}, and ${at.node} pays again`,
    );
  }

  answerReused({ at, request, answer }: FactOf<'answerReused'>): void {
    const kept = this.#kept.get(request);
    if (kept === undefined || at.epoch < kept.epoch || kept.answer === answer) return;
    throw new Violation(this.name, `${request} was answered with ${kept.answer}, and gets ${answer} on ${at.node}`);
  }
}
