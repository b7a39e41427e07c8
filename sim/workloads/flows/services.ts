import type { Random } from '../../engine/random.ts';
import type { Reply, Work } from './border.ts';
import type { Fact } from './facts.ts';
import { type Caller, Gateway } from './gateway.ts';
import { brokenName, type StepAction } from './script.ts';
import type { Scripts } from './scripts.ts';

interface ServicesInit {
  random: Random;
  scripts: Scripts;
  busyChance: number;
  /** Probability that an attempt of a step fails; 0.1 when omitted. */
  flakyChance?: number;
  note(fact: Fact): void;
}

/** Fewer than the retries of a step. */
const flakyAttemptsMax = 2;

/** What steps call: a service that fails now and then, and a provider of models behind a gateway. */
export class Services {
  /** The steps whose failure an operator has seen, and whose cause is gone. */
  readonly fixed = new Set<string>();
  readonly #init: ServicesInit;
  readonly #gateway: Gateway;
  readonly #flakyAttempts = new Map<string, number>();
  /** By step. A retry may follow each, and it discards the answers that led to the failure. */
  readonly #finalFailures = new Map<string, number>();
  #marks = 0;

  constructor(init: ServicesInit) {
    this.#init = init;
    this.#gateway = new Gateway({ ...init, mark: () => this.mark() });
  }

  /** The same services for a new cluster. No mark occurs again, and no step fails by chance more often than it may. */
  continued(random: Random, note: ServicesInit['note']): Services {
    const services = new Services({ ...this.#init, random, note });
    services.#marks = this.#marks;
    for (const [step, attempts] of this.#flakyAttempts) services.#flakyAttempts.set(step, attempts);
    return services;
  }

  mark(): string {
    return `<${++this.#marks}>`;
  }

  work(caller: Caller, work: Work, done: (reply: Reply) => void): void {
    const { random, note } = this.#init;
    if (work.type === 'model') return caller.whenStepKnown(work.header, () => this.#model(caller, work, done));
    const { step } = work;
    if (work.type === 'begin') note({ type: 'tried', at: caller.place(), step, key: work.key });
    if (work.type === 'finish' && this.#brokenStep(step)?.exhausts === 'timeout') return;
    caller.later(random.pick([1, 5, 30, 200]), () => {
      const reply = (work.type === 'finish' && this.#failureOf(step)) || { value: this.mark() };
      if (reply.error === undefined) note({ type: 'produced', step, value: reply.value });
      done(reply);
    });
  }

  #brokenStep(step: string): StepAction | undefined {
    const { action } = this.#init.scripts.of(step);
    return action.kind === 'step' && action.fails !== undefined && !this.fixed.has(step) ? action : undefined;
  }

  #failureOf(step: string): Reply | undefined {
    const { random, scripts, flakyChance = 0.1 } = this.#init;
    const broken = this.#brokenStep(step);
    if (broken !== undefined) {
      this.#finalFailures.set(step, (this.#finalFailures.get(step) ?? 0) + 1);
      const error = { name: brokenName, message: step, retry: broken.exhausts !== undefined };
      return { error };
    }
    // Such a step has too few retries to fail by chance as well.
    const { action } = scripts.of(step);
    if ('exhausts' in action || 'isSteady' in action) return undefined;
    const attempts = this.#flakyAttempts.get(step) ?? 0;
    if (attempts >= flakyAttemptsMax || !random.chance(flakyChance)) return undefined;
    this.#flakyAttempts.set(step, attempts + 1);
    return { error: { name: 'Error', message: 'The connection was reset.' } };
  }

  #model(caller: Caller, work: Extract<Work, { type: 'model' }>, done: (reply: Reply) => void): void {
    const { step, index } = work;
    const action = this.#init.scripts.of(step).action as StepAction;
    const request = `request ${index} of ${step} after ${this.#finalFailures.get(step) ?? 0} failures`;
    this.#gateway.ask(caller, work, { action, request }, done);
  }
}
