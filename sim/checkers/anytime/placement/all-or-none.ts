import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Tenant, whatIsMissing } from '../../../agents/picky.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Eligibility } from '../../../oracle/eligibility.ts';
import type { Ledger } from '../../../oracle/ledger.ts';

/**
 * No agent of a gang is placed unless the nodes have room for the whole gang. The room was reserved some entries
 * earlier, so the checker counts every node that was ever a member, as if no other agent were there.
 */
export class AllOrNone implements Checker {
  readonly name = 'anytime-all-or-none';
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  readonly #nodes = new Set<NodeId>();

  constructor(ledger: Ledger, eligibility: Eligibility) {
    this.#ledger = ledger;
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentPlaced') return;
    for (const node of this.#ledger.members.keys()) this.#nodes.add(node);
    const agent = this.#eligibility.tenant(String(details['agent']));
    const { name, gang } = agent;
    if (gang === undefined) return;
    const room = [...this.#nodes].reduce((sum, node) => sum + this.#roomOn(node, agent, gang), 0);
    if (room < gang)
      throw new Violation(this.name, `entry ${index} places ${name}, but only ${room} of its gang of ${gang} fit`);
  }

  #roomOn(node: NodeId, agent: Tenant, most: number): number {
    const there: Tenant[] = [];
    while (there.length < most && !whatIsMissing(agent, this.#eligibility.offered(node), there)) there.push(agent);
    return there.length;
  }
}
