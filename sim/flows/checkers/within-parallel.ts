import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { scriptedFlows } from '../script.ts';

/** The executors of an agent have no more runs of a flow than its `parallel` allows. */
export class WithinParallel implements FlowChecker {
  readonly name = 'anytime-within-parallel';

  executing({ at, flows }: FactOf<'executing'>): void {
    const count = flows.filter((flow) => flow === 'narrow').length;
    if (count > scriptedFlows.narrow.parallel)
      throw new Violation(this.name, `${at.agent} executes ${count} runs of narrow at a time on ${at.node}`);
  }
}
