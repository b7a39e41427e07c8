import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { livingOutside, type MajorityWithStates } from '../../world/demand.ts';
import { isToAgents, meets, type Tenant } from '../../world/needs.ts';
import type { Eligibility } from '../../world/oracle/eligibility.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import { declaredBy, type PickySet } from './picky-sets.ts';

/** Checks the placement of a set in a healthy cluster or a bare majority. Each check describes a violation, or returns undefined. */
export class Placed {
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  readonly #runs: (agent: string, node: NodeId) => boolean;
  readonly #isDegraded: (node: NodeId) => boolean;

  /** `runs`: whether a node has an instance of the agent. `isDegraded`: whether the leader has reported a node so. */
  constructor(
    ledger: Ledger,
    eligibility: Eligibility,
    runs: (agent: string, node: NodeId) => boolean,
    isDegraded = (_node: NodeId) => false,
  ) {
    this.#isDegraded = isDegraded;
    this.#ledger = ledger;
    this.#eligibility = eligibility;
    this.#runs = runs;
  }

  agentsOf({ type }: PickySet): string[] {
    return [...this.#ledger.agents].flatMap(([agent, record]) => (record.type === type ? [agent] : []));
  }

  /** The node on which the agent runs in its latest epoch. */
  hostOf(agent: string): NodeId | undefined {
    const { placement, active } = this.#ledger.agents.get(agent) ?? {};
    const isActive = placement !== undefined && placement.epoch === active?.epoch;
    return isActive && this.#runs(agent, placement.host) ? placement.host : undefined;
  }

  /** Agents that fit somewhere run, and on a node that meets the present requirements of their group. */
  whatWaits(set: PickySet, isLost: (agent: string) => boolean): string | undefined {
    const agents = this.agentsOf(set);
    if (set.isGroup && agents.length !== set.count)
      return `group ${set.type} has ${agents.length} of ${set.count} agents`;
    if (agents.length === 0) {
      const node = this.#nodeFor({ ...declaredBy(set), name: `${set.type}-1`, type: set.type });
      return node && `the deployment of ${set.type} is refused, though ${node} can take an agent`;
    }
    const gang = set.together ? agents.filter((agent) => this.#isNew(agent)) : [];
    for (const name of agents.filter((agent) => !isLost(agent))) {
      const agent = this.#eligibility.tenant(name);
      const wrong = gang.includes(name) ? this.#whyGangWaits(agent, gang.length) : this.#whyWaits(agent);
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  }

  /**
   * Agents that fit on a node of a bare majority run there, if it has their state. An unheard member excuses them all,
   * since its capacity and its site count in the ledger.
   */
  whatWaitsIn(set: PickySet, { nodes, hasState }: Pick<MajorityWithStates, 'nodes' | 'hasState'>): string | undefined {
    if (livingOutside(this.#ledger, nodes).length > 0) return undefined;
    const agents = this.agentsOf(set);
    const gang = set.together ? agents.filter((agent) => this.#isNew(agent)) : [];
    for (const name of agents) {
      // A node that is cut off may keep its instance.
      if (nodes.includes(this.hostOf(name) ?? '') || !hasState(name) || this.#eligibility.isInDoubt(name)) continue;
      const agent = this.#eligibility.tenant(name);
      const wrong = gang.includes(name) ? this.#whyGangWaits(agent, gang.length) : this.#whyNoHost(agent);
      if (wrong !== undefined) return wrong;
    }
    return undefined;
  }

  /** Agents that were placed without requirements run again, though no node meets the present ones of their group. */
  whatHasStopped(set: PickySet, isLost: (agent: string) => boolean): string | undefined {
    for (const name of this.agentsOf(set)) {
      if (this.#isNew(name) || isLost(name) || this.hostOf(name) !== undefined) continue;
      const node = this.#nodeFor({ name, type: set.type, capabilities: [] });
      if (node !== undefined) return `${name} has stopped, though ${node} meets the requirements that it ran with`;
    }
    return undefined;
  }

  /** Of gangs that are alike and have waited for the same capacity, none is placed before one of a higher priority. */
  whatHasOvertaken(gangs: readonly PickySet[]): string | undefined {
    const waiting = gangs.filter((gang) => this.agentsOf(gang).every((agent) => this.#isNew(agent)));
    for (const gang of gangs.filter((one) => !waiting.includes(one))) {
      const above = waiting.find(({ priority }) => priority > gang.priority);
      if (above !== undefined) return `${gang.type} got the room for which ${above.type} waits with a higher priority`;
    }
    return undefined;
  }

  #isNew(agent: string): boolean {
    const { placement, before } = this.#ledger.agents.get(agent) ?? {};
    return placement === undefined && before === undefined;
  }

  #nodeFor(agent: Tenant): NodeId | undefined {
    return this.#eligibility.openNodes.find((node) => this.#eligibility.fits(agent, node));
  }

  #whyGangWaits(agent: Tenant, size: number): string | undefined {
    const fits = this.#eligibility.capacityFor(agent, size) === size;
    return fits ? `${agent.name} waits, though there is room for its gang of ${size}` : undefined;
  }

  #whyWaits(agent: Tenant): string | undefined {
    const { name, later } = agent;
    const host = this.hostOf(name);
    if (host === undefined) return this.#whyNoHost(agent);
    // An agent that runs does not move to a degraded node.
    const node = this.#eligibility.openNodes.find(
      (one) => !this.#isDegraded(one) && this.#eligibility.fits(agent, one),
    );
    if (node === undefined || later === undefined || meets(later, this.#eligibility.offered(host), []))
      return undefined;
    return `${name} stays on ${host}, though only nodes like ${node} meet the new requirements of its group`;
  }

  #whyNoHost(agent: Tenant): string | undefined {
    const node = this.#nodeFor(agent);
    return node ? `${agent.name} waits, though ${node} can take it` : this.#whyNoPreemption(agent);
  }

  /** With a spread or an affinity to agents, the capacity also depends on which agents stay. */
  #whyNoPreemption(agent: Tenant): string | undefined {
    const { name, priority = 0, preempts, spread, affinities = [] } = agent;
    if (preempts !== true || spread !== undefined || affinities.some(isToAgents)) return undefined;
    const all = this.#eligibility.without(name);
    const staying = (node: NodeId): Tenant[] => all(node).filter((other) => (other.priority ?? priority) >= priority);
    const node = this.#eligibility.openNodes.find((one) => this.#eligibility.fits(agent, one, staying));
    return node && `${name} waits, though it can preempt agents on ${node}`;
  }

  /** The agents of a new set are spread as declared, and each has a node that it prefers if there is one. */
  whatIsMisplaced(set: PickySet): string | undefined {
    const eligibility = this.#eligibility;
    for (const name of this.agentsOf(set)) {
      const agent = eligibility.tenant(name);
      const counts = [...eligibility.countsBySite(agent, eligibility.without('')).values()];
      if (Math.max(...counts) - Math.min(...counts) > (agent.spread?.skewMax ?? set.count))
        return `the sites have ${counts.join(', ')} agents of ${set.type}, whose skew may be ${agent.spread?.skewMax}`;
      const [wish] = agent.affinities ?? [];
      const host = this.hostOf(name);
      if (wish === undefined || host === undefined) continue;
      const isLiked = (node: NodeId): boolean =>
        meets(wish, eligibility.offered(node), eligibility.without(name)(node));
      const better = eligibility.openNodes.find((node) => eligibility.fits(agent, node) && isLiked(node));
      if (better !== undefined && !isLiked(host))
        return `${name} is on ${host}, though ${better} meets its preference about ${wish.kind} ${wish.to}`;
    }
    return undefined;
  }
}
