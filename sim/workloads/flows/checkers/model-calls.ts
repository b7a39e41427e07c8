import { windDown } from '../../../../node/agents/model/node-code.ts';
import { Violation } from '../../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { budgetTokens } from '../script.ts';
import type { Scripts } from '../scripts.ts';

/** An answer of a model that the journal has confirmed is never paid again, and later attempts get that very answer. */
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

/**
 * A planned move or upgrade leaves no model call behind. The simulated calls are far shorter than the lease of a
 * wind-down, so only one that has lasted longer than that, as in a paused process, excuses an open call.
 */
export class AwaitedCalls implements FlowChecker {
  readonly name = 'anytime-awaited-calls';

  switched({ agent, node, openCalls, woundDownMs }: FactOf<'switched'>): void {
    if (openCalls === 0 || woundDownMs >= windDown.leaseMs) return;
    const message = `${agent} leaves ${openCalls} model calls open on ${node}, after a wind-down of ${woundDownMs} ms`;
    throw new Violation(this.name, message);
  }
}

interface Account {
  /** The tokens that count for each model call, by its mark. */
  costs: Map<string, number>;
  /** The occasions on which a person has allowed as much again. */
  raises: Set<string>;
}

const limitOf = ({ raises }: Account): number => budgetTokens * (1 + raises.size);

/**
 * The model calls of a run and of all runs that it calls never cost more than its budget. A call counts in full once its
 * cost is durable. Until then its host may die, so it counts with what a lost call does. Only a person raises a budget.
 */
export class WithinBudget implements FlowChecker {
  readonly name = 'anytime-within-budget';
  readonly #scripts: Scripts;
  readonly #accounts = new Map<string, Account>();
  readonly #scriptOfRun = new Map<string, string>();

  constructor(scripts: Scripts) {
    this.#scripts = scripts;
  }

  began({ run, script }: FactOf<'began'>): void {
    if (script !== undefined) this.#scriptOfRun.set(run, script);
  }

  raised({ run, occasion }: FactOf<'raised'>): void {
    this.#accountOf(this.#scriptOfRun.get(run) ?? run).raises.add(occasion);
  }

  paid({ step, answer, tokens, lostTokens }: FactOf<'paid'>): void {
    this.#count(step, answer, Math.min(tokens, lostTokens));
  }

  answerKept({ step, answer, tokens }: FactOf<'answerKept'>): void {
    this.#count(step, answer, tokens);
  }

  cutCounted({ step, answer, tokens }: FactOf<'cutCounted'>): void {
    this.#count(step, answer, tokens);
  }

  ended({ detail: { id, budget } }: FactOf<'ended'>): void {
    const limit = limitOf(this.#accountOf(id));
    if ((budget?.tokens ?? 0) > limit)
      throw new Violation(this.name, `${id} has a budget of ${budget?.tokens} tokens, and persons allowed ${limit}`);
  }

  #count(step: string, answer: string, tokens: number): void {
    for (const script of this.#scripts.of(step).budgets) {
      const account = this.#accountOf(script);
      account.costs.set(answer, tokens);
      const spent = account.costs.values().reduce((sum, cost) => sum + cost, 0);
      if (spent > limitOf(account))
        throw new Violation(
          this.name,
          `with a call of ${step}, ${script} has spent ${spent} of ${limitOf(account)} tokens`,
        );
    }
  }

  #accountOf(script: string): Account {
    const account = this.#accounts.get(script) ?? { costs: new Map(), raises: new Set() };
    this.#accounts.set(script, account);
    return account;
  }
}
