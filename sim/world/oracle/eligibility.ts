import type { NodeId } from '../../../node/kernel/wire/message.ts';
import {
  type Declared,
  isToAgents,
  type Offered,
  type Tenant,
  whatIsMissing,
  whyUnsuitable,
  whyWrongCompany,
} from '../needs.ts';
import type { Ledger } from './ledger.ts';

/** What the world knows about nodes and agents beyond the reports. */
export interface Capacities {
  offered(node: NodeId): Offered;
  declared(agent: string): Declared;
}

/** The agents on each node. */
export type Layout = (node: NodeId) => readonly Tenant[];

/** Says which nodes can take an agent, by the ledger and without the production code of placement. */
export class Eligibility {
  readonly #ledger: Ledger;
  readonly #capacities: Capacities;
  /** Cached, since a run asks after every step while it waits for a drain. */
  readonly #offers = new Map<NodeId, Offered>();
  readonly #tenants = new Map<string, Tenant>();

  constructor(ledger: Ledger, capacities: Capacities) {
    this.#ledger = ledger;
    this.#capacities = capacities;
  }

  offered(node: NodeId): Offered {
    let offered = this.#offers.get(node);
    if (offered === undefined) this.#offers.set(node, (offered = this.#capacities.offered(node)));
    return offered;
  }

  /** An agent with its requirements. Its type is empty until the log has created it. */
  tenant(name: string): Tenant {
    const known = this.#tenants.get(name);
    const type = this.#ledger.agents.get(name)?.type ?? known?.type ?? '';
    if (known?.type === type) return known;
    const tenant = { ...this.#capacities.declared(name), name, type };
    this.#tenants.set(name, tenant);
    return tenant;
  }

  /** The layout by the latest placements, without one agent. */
  without(agent: string): Layout {
    return (node) => this.#ledger.othersOn(node, agent).map((other) => this.tenant(other));
  }

  /** The living nodes that are not draining. */
  get openNodes(): NodeId[] {
    return this.#livingNodes.filter((node) => this.#ledger.members.get(node)?.draining === false);
  }

  get #livingNodes(): NodeId[] {
    return [...this.#ledger.members].flatMap(([node, { membership }]) => (membership === 'alive' ? [node] : []));
  }

  /** Whether the node meets every requirement that the agent has or may get, so that it is certain to be accepted. */
  fits(given: Tenant, node: NodeId, layout = this.without(given.name)): boolean {
    if (given.varies) return false;
    const agent = strictest(given);
    const [offered, others] = [this.offered(node), layout(node)];
    const wrong = whatIsMissing(agent, offered, others) ?? whyWrongCompany(agent.affinities ?? [], offered, others);
    const skewMax = agent.spread?.skewMax;
    if (wrong !== undefined || skewMax === undefined) return wrong === undefined;
    // The stricter requirements may leave fewer sites to compare with.
    const counts = this.countsBySite(given, layout);
    return (counts.get(offered.site) ?? 0) + 1 - Math.min(...counts.values()) <= skewMax;
  }

  /**
   * Whether `fits` may promise too much for an agent. The layout has waiting agents on their last hosts, where they need
   * not count toward an affinity or a spread.
   */
  isInDoubt(name: string): boolean {
    const { spread, affinities = [] } = this.tenant(name);
    if (spread === undefined && !affinities.some(isToAgents)) return false;
    const living = this.#livingNodes;
    return [...this.#ledger.agents].some(
      ([other, { wasPending, placement }]) => other !== name && wasPending && living.includes(placement?.host ?? ''),
    );
  }

  /** The number of agents of the agent's type at each site with a node that suits the agent. */
  countsBySite(agent: Tenant, layout: Layout): Map<string, number> {
    const suitable = this.openNodes.map((node) => this.offered(node)).filter((one) => !whyUnsuitable(agent, one));
    const counts = new Map(suitable.map(({ site }) => [site, 0]));
    for (const node of this.#livingNodes) {
      const { site } = this.offered(node);
      const count = counts.get(site);
      if (count !== undefined) counts.set(site, count + layout(node).filter(({ type }) => type === agent.type).length);
    }
    return counts;
  }

  /**
   * For how many agents like this one the nodes have capacity, up to `most`. They are alike, so their order is no
   * matter.
   */
  capacityFor(agent: Tenant, most: number): number {
    const added: NodeId[] = [];
    const placed = this.without(agent.name);
    const layout: Layout = (node) => [...placed(node), ...added.filter((one) => one === node).map(() => agent)];
    while (added.length < most) {
      const node = this.openNodes.find((one) => this.fits(agent, one, layout));
      if (node === undefined) break;
      added.push(node);
    }
    return added.length;
  }
}

function strictest(agent: Tenant): Tenant {
  const { later, byVersion, capabilities, affinities = [] } = agent;
  if (byVersion !== undefined) return { ...agent, capabilities: [...capabilities, ...byVersion] };
  return later === undefined ? agent : { ...agent, affinities: [...affinities, later] };
}
