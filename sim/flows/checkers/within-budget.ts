import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { budgetTokens } from '../script.ts';
import type { Scripts } from '../scripts.ts';

interface Account {
  /** The tokens of the kept answers, by step. An answer that a crash has lost is in no journal, so it cannot count. */
  costs: Map<string, number>;
  /** The occasions on which a person has allowed as much again. */
  raises: Set<string>;
}

const sumOf = (amounts: Iterable<number>): number => [...amounts].reduce((sum, amount) => sum + amount, 0);

/** No step begins once a budget is spent, and a run with all that it calls passes its budget by less than one step. */
export class WithinBudget implements FlowChecker {
  readonly name = 'anytime-within-budget';
  readonly #scripts: Scripts;
  readonly #accounts = new Map<string, Account>();
  readonly #scriptOfRun = new Map<string, string>();
  readonly #begun = new Set<string>();
  /** The root runs that ended in the middle of their steps. Their cost may be counted only after the next ones began. */
  readonly #resumed = new Set<string>();

  constructor(scripts: Scripts) {
    this.#scripts = scripts;
  }

  began({ run, script }: FactOf<'began'>): void {
    if (script !== undefined) this.#scriptOfRun.set(run, script);
  }

  raised({ run, occasion }: FactOf<'raised'>): void {
    this.#accountOf(this.#scriptOfRun.get(run) ?? run).raises.add(occasion);
  }

  resumed({ run }: FactOf<'resumed'>): void {
    this.#resumed.add(run);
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
    const { root, budgets } = this.#scripts.of(step);
    return (this.#resumed.has(root) ? [] : budgets).map((script) => {
      const { costs, raises } = this.#accountOf(script);
      return { script, costs, limit: budgetTokens * (1 + raises.size) };
    });
  }

  #accountOf(script: string): Account {
    const account = this.#accounts.get(script) ?? { costs: new Map(), raises: new Set() };
    this.#accounts.set(script, account);
    return account;
  }
}
