import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId, Profile } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { deploymentOf, RetryingClient, retried } from '../../world/clients.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

/** The type of the agents that an operator deploys one by one in the healthy cluster, at the end of a run. */
export const spreadType = 'spread';

/**
 * Deploys the agents whose placements `eventually-spread` judges, until no node has capacity. Each agent is active before the
 * next one is deployed, so that the log has every placement that the leader knows of.
 */
export function deploySpreadAgents(world: World, ledger: Ledger, count: number, withinMs: number): void {
  const random = world.random.fork(spreadType);
  const client = new RetryingClient({ world, random, askedAgain: retried, entryNodes: () => undefined });
  const hasCapacity = (node: string): boolean =>
    !ledger.members.get(node)?.draining && ledger.othersOn(node, '').length < world.host(node).profile.agentsMax;
  world.act('phase', 'world', `an operator deploys ${count} agents of a new type, one by one`);
  for (let number = 1; number <= count && world.nodes.some(hasCapacity); number++) {
    const name = `${spreadType}-${number}`;
    client.ask({ ...deploymentOf(spreadType, 1, 1), request: `deploy-${name}`, name }, () => {});
    const isActive = (): boolean => ledger.agents.get(name)?.active !== undefined;
    world.runUntil(isActive, withinMs, `that ${name} runs on a node with room`, 'eventually-spread');
  }
}

type Place = Pick<Profile, 'site' | 'machine' | 'agentsMax'>;

/**
 * In a healthy cluster `least_loaded` places an agent on the node with the fewest agents of its type, then on the machine
 * and at the site with the fewest. A leader may avoid only the nodes that it has reported as degraded.
 */
export class Spread implements Checker {
  readonly name = 'eventually-spread';
  readonly #ledger: Ledger;
  readonly #placeOf: (node: NodeId) => Place;
  /** The nodes that each leader has reported as degraded. */
  readonly #degradedNodes = new Map<NodeId, Set<NodeId>>();
  /** Agents that are moving. They count on two nodes, and the ledger knows only one. */
  readonly #movingAgents = new Set<string>();
  #index = 0;

  /** The ledger must be registered as an observer first. */
  constructor(ledger: Ledger, placeOf: (node: NodeId) => Place) {
    this.#ledger = ledger;
    this.#placeOf = placeOf;
  }

  started(node: NodeId): void {
    this.#degradedNodes.delete(node);
  }

  reported(reporter: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const { node, agent, host } = details as { node: NodeId; agent: string; host: NodeId };
    if (kind === 'nodeDegraded')
      this.#degradedNodes.set(reporter, (this.#degradedNodes.get(reporter) ?? new Set()).add(node));
    if (kind === 'nodeWell') this.#degradedNodes.get(reporter)?.delete(node);
    if (index <= this.#index) return;
    this.#index = index;
    if (kind === 'migrationBegun') this.#movingAgents.add(agent);
    if (['agentPlaced', 'migrationFailed', 'migrationCancelled'].includes(kind)) this.#movingAgents.delete(agent);
    const record = kind === 'agentPlaced' ? this.#ledger.agents.get(agent) : undefined;
    if (record?.type === spreadType && record.before === undefined) this.#expectLeastCrowded(agent, host);
  }

  #expectLeastCrowded(agent: string, host: NodeId): void {
    const { agents, members } = this.#ledger;
    if ([...this.#movingAgents].some((moving) => agents.has(moving))) return;
    const hosts = [...agents].flatMap(([id, { type, placement }]) =>
      type === spreadType && id !== agent && placement !== undefined ? [placement.host] : [],
    );
    const chosen = this.#crowdAround(host, hosts);
    for (const node of members.keys()) {
      if (!this.#takesAgents(node)) continue;
      const crowd = this.#crowdAround(node, hosts);
      const level = crowd.findIndex((count, at) => count !== chosen[at]);
      if ((crowd[level] ?? 0) >= (chosen[level] ?? 0)) continue;
      const counts = `the agents of its type on the node, machine and site are ${chosen.join(', ')}`;
      throw new Violation(this.name, `${agent} is placed on ${host}, where ${counts}; ${node} has ${crowd.join(', ')}`);
    }
  }

  /** Counts the hosts that are this node, on its machine, and at its site. */
  #crowdAround(node: NodeId, hosts: readonly NodeId[]): number[] {
    const levelsOf = (one: NodeId): string[] => {
      const { site, machine } = this.#placeOf(one);
      return [one, `${site}/${machine || one}`, site];
    };
    return levelsOf(node).map((place, level) => hosts.filter((host) => levelsOf(host)[level] === place).length);
  }

  #takesAgents(node: NodeId): boolean {
    const { agents, members, leader = '' } = this.#ledger;
    const { membership, draining } = members.get(node) ?? {};
    if (membership !== 'alive' || draining || this.#degradedNodes.get(leader)?.has(node)) return false;
    const there = this.#ledger.othersOn(node, '').map((agent) => agents.get(agent));
    // A node that has just rejoined, or whose circuit breaker is half open, may be passed over while an agent starts there.
    const isStarting = there.some((record) => record?.active !== record?.placement);
    return !isStarting && there.length < this.#placeOf(node).agentsMax;
  }
}
