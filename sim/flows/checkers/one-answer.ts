import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/** An approval has one answer: the one that a person was told is accepted is the one that the function gets. */
export class OneAnswer implements FlowChecker {
  readonly name = 'anytime-one-approval';
  readonly #answers = new Map<string, string>();

  answerAccepted({ action, answer }: FactOf<'answerAccepted'>): void {
    this.#judge(action, answer);
  }

  saw({ action, value }: FactOf<'saw'>): void {
    if (action.startsWith('approval-')) this.#judge(action, value);
  }

  #judge(action: string, answer: string): void {
    const first = this.#answers.get(action) ?? answer;
    this.#answers.set(action, first);
    if (first !== answer) throw new Violation(this.name, `${action} has the answers ${first} and ${answer}`);
  }
}
