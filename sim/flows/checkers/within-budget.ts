import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { budgetTokens } from '../script.ts';
import { actionsIn, type Scripts } from '../scripts.ts';

interface Account {
  /** The tokens of the kept answers, by step. An answer that a crash has lost is in no journal, so it cannot count. */
  costs: Map<string, number>;
  /** The tokens of all answers, which no journal's count exceeds. */
  paid: number;
  /** The occasions on which a person has allowed more, and the highest limit that they explain. */
  raises: Set<string>;
  limit: number;
}

const sumOf = (amounts: Iterable<number>): number => [...amounts].reduce((sum, amount) => sum + amount, 0);

/**
 * No step begins once a budget is spent, and a run with all that it calls passes its budget by less than one step. Only a
 * person raises a budget.
 */
export class WithinBudget implements FlowChecker {
  readonly name = 'anytime-within-budget';
  readonly #scripts: Scripts;
  readonly #accounts = new Map<string, Account>();
  readonly #scriptOfRun = new Map<string, string>();
  readonly #begun = new Set<string>();
  /** By action: whether a function has had its outcome. */
  readonly #isSeen = new Map<string, boolean>();
  /** The steps and calls that were open when their root run ended. Their cost may be counted after later steps began. */
  readonly #interrupted = new Set<string>();

  constructor(scripts: Scripts) {
    this.#scripts = scripts;
  }

  began({ run, script }: FactOf<'began'>): void {
    if (script !== undefined) this.#scriptOfRun.set(run, script);
  }

  raised({ run, occasion }: FactOf<'raised'>): void {
    const account = this.#accountOf(this.#scriptOfRun.get(run) ?? run);
    if (account.raises.has(occasion)) return;
    account.raises.add(occasion);
    // A budget that was passed by far may be raised until it has room.
    account.limit = budgetTokens + Math.max(account.limit, account.paid - (account.paid % budgetTokens));
  }

  asked({ action }: FactOf<'asked'>): void {
    if (!this.#isSeen.has(action)) this.#isSeen.set(action, false);
  }

  saw({ action }: FactOf<'saw'>): void {
    this.#isSeen.set(action, true);
  }

  paid({ step, tokens }: FactOf<'paid'>): void {
    for (const script of this.#scripts.of(step).budgets) this.#accountOf(script).paid += tokens;
  }

  ended({ detail: { id, budget } }: FactOf<'ended'>): void {
    const { limit } = this.#accountOf(id);
    if ((budget?.tokens ?? 0) > limit)
      throw new Violation(this.name, `${id} has a budget of ${budget?.tokens} tokens, and persons allowed ${limit}`);
  }

  resumed({ run }: FactOf<'resumed'>): void {
    for (const { id } of actionsIn(this.#scripts.scripts.get(run)?.actions ?? []))
      if (this.#isSeen.get(id) === false) this.#interrupted.add(id);
  }

  tried({ at, step }: FactOf<'tried'>): void {
    if (this.#begun.has(step)) return;
    this.#begun.add(step);
    for (const { script, costs, limit } of this.#budgetsOf(step)) {
      const spent = sumOf(costs.values());
      if (spent >= limit)
        throw new Violation(
          this.name,
          `${at.node} begins ${step}, and ${script} has spent ${spent} of ${limit} tokens`,
        );
    }
  }

  answerKept({ step, tokens }: FactOf<'answerKept'>): void {
    for (const { script, costs, limit } of this.#budgetsOf(step)) {
      costs.set(step, (costs.get(step) ?? 0) + tokens);
      const [spent, dearest] = [sumOf(costs.values()), Math.max(...costs.values())];
      if (spent - dearest >= limit)
        throw new Violation(this.name, `${script} has spent ${spent} of ${limit} tokens, in steps of up to ${dearest}`);
    }
  }

  #budgetsOf(step: string) {
    const { outermost, budgets } = this.#scripts.of(step);
    return (this.#interrupted.has(outermost) ? [] : budgets).map((script) => ({ script, ...this.#accountOf(script) }));
  }

  #accountOf(script: string): Account {
    const account = this.#accounts.get(script) ?? { costs: new Map(), paid: 0, raises: new Set(), limit: budgetTokens };
    this.#accounts.set(script, account);
    return account;
  }
}
