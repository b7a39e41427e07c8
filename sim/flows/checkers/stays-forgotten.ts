import { Violation } from '../../engine/checker.ts';
import { journalOf } from '../../oracle/journal-of.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/**
 * An agent says that it has no such run only from a state whose restore does not bring the run back. The checker restores
 * that state itself, so it needs no crash at the right moment.
 */
export class StaysForgotten implements FlowChecker {
  readonly name = 'anytime-stays-forgotten';

  denied({ agent, run, to, state }: FactOf<'denied'>): void {
    if (journalOf(agent, state).runs.has(run))
      throw new Violation(this.name, `${agent} tells ${to} that ${run} is gone, and a restart would bring it back`);
  }
}
