import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/**
 * A step whose outcome a function has seen is never begun again, and each replay sees the same outcome. Only a host of an
 * older epoch, which does not know that it was replaced, may still begin a try: for that the step has its key.
 */
export class StepOnce implements FlowChecker {
  readonly name = 'anytime-step-once';
  readonly #seen = new Map<string, { epoch: number; value: string }>();
  readonly #keys = new Map<string, string>();
  readonly #steps = new Map<string, string>();

  saw({ at, action, value }: FactOf<'saw'>): void {
    const first = this.#seen.get(action) ?? { epoch: at.epoch, value };
    this.#seen.set(action, first);
    if (first.value !== value)
      throw new Violation(this.name, `${action} gave ${first.value}, and gives ${value} in a replay on ${at.node}`);
  }

  tried({ at, step, key }: FactOf<'tried'>): void {
    const keptIn = this.#seen.get(step)?.epoch ?? Number.POSITIVE_INFINITY;
    if (at.epoch >= keptIn)
      throw new Violation(
        this.name,
        `${step} was kept in epoch ${keptIn}, and ${at.node} does it in epoch ${at.epoch}`,
      );
    // Branches get their keys in the order of durable outcomes, so a key never changes.
    const [before = key, owner = step] = [this.#keys.get(step), this.#steps.get(key)];
    if (before !== key || owner !== step)
      throw new Violation(this.name, `${step} has the key ${key} on ${at.node}, and ${owner} had ${before}`);
    this.#keys.set(step, key);
    this.#steps.set(key, step);
  }
}
