import { windDown } from '../../../node/agents/model/node-code.ts';
import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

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
