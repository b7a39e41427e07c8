import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { isToAgents, type Tenant } from '../../../agents/picky.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Eligibility } from '../../../oracle/eligibility.ts';
import type { Ledger } from '../../../oracle/ledger.ts';

/**
 * An agent preempts others only if its owner allows that, and only agents of a lower priority that can be in its way.
 * Whether the node was full is not judged: other agents may leave it between the leader's decision and its log entry.
 */
export class JustPreemption implements Checker {
  readonly name = 'anytime-just-preemption';
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;

  constructor(ledger: Ledger, eligibility: Eligibility) {
    this.#ledger = ledger;
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentPlaced') return;
    const { agent, host, gaveWay = [] } = details as { agent: string; host: NodeId; gaveWay?: string[] };
    for (const other of gaveWay) {
      const why = this.#whyUnjust(this.#eligibility.tenant(agent), this.#eligibility.tenant(other), host);
      if (why !== undefined)
        throw new Violation(this.name, `entry ${index} lets ${agent} preempt ${other}, but ${why}`);
    }
  }

  #whyUnjust(agent: Tenant, other: Tenant, host: NodeId): string | undefined {
    const { priority, preempts } = agent;
    if (priority === undefined) return undefined;
    if (preempts !== true) return 'it may not preempt';
    if ((other.priority ?? -1) >= priority) return `their priorities are ${priority} and ${other.priority}`;
    if (compete(agent, other) || this.#mayHaveBeenFull(host)) return undefined;
    return `they compete for nothing on ${host}`;
  }

  /** Whether the run has had enough agents to reach the node's limit, deleted ones included. */
  #mayHaveBeenFull(node: NodeId): boolean {
    const { agents, deletions } = this.#ledger;
    return agents.size + deletions.size > this.#eligibility.offered(node).agentsMax;
  }
}

/** Whether the other agent takes something that the agent needs, or may be company that the agent refuses. */
function compete({ type, ports = [], resources = {}, perNodeMax, affinities = [] }: Tenant, other: Tenant): boolean {
  // Where the oracle does not know the priority, it may not know what the agent reserves either.
  const isUnknown = other.priority === undefined;
  return (
    ports.some((port) => isUnknown || other.ports?.includes(port)) ||
    Object.keys(resources).some((resource) => isUnknown || other.resources?.[resource] !== undefined) ||
    // The ledger does not know the type of a deleted agent.
    (perNodeMax !== undefined && (type === other.type || type === '' || other.type === '')) ||
    affinities.some((each) => isToAgents(each) && each.required === true && each.weight < 0)
  );
}
