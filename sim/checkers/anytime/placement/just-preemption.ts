import type { Report } from '../../../../node/core/interface/effect.ts';
import type { NodeId } from '../../../../node/core/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Eligibility } from '../../../oracle/eligibility.ts';

/** An agent preempts others only if its owner allows that, and only agents of a lower priority. */
export class JustPreemption implements Checker {
  readonly name = 'anytime-just-preemption';
  readonly #eligibility: Eligibility;

  constructor(eligibility: Eligibility) {
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentPlaced') return;
    const { agent, gaveWay = [] } = details as { agent: string; gaveWay?: string[] };
    const { priority, preempts } = this.#eligibility.tenant(agent);
    if (priority === undefined) return;
    for (const other of gaveWay) {
      const theirs = this.#eligibility.tenant(other).priority ?? -1;
      if (preempts === true && theirs < priority) continue;
      const why = preempts === true ? `their priorities are ${priority} and ${theirs}` : 'it may not preempt';
      throw new Violation(this.name, `entry ${index} lets ${agent} preempt ${other}, but ${why}`);
    }
  }
}
