/**
 * Amounts by resource name, as integers: `cpu` in thousandths of a core, `memory` in MB (10^6 bytes), others as counts.
 */
export type Amounts = Readonly<Record<string, number>>;

/**
 * The amount of a resource; 0 when it is missing. Users choose the names, and every object inherits a `constructor`, so
 * only numbers count.
 */
export function amountOf(amounts: Amounts | undefined, resource: string): number {
  const amount = amounts?.[resource];
  return typeof amount === 'number' ? amount : 0;
}

/**
 * A node as strategies see it: plain data, limited to what placement needs. A missing field means that the node has
 * none.
 */
export interface Candidate {
  readonly node: string;
  readonly name: string;
  readonly site: string;
  /** The node's machine within its site. A node that names none counts as alone on its own. */
  readonly machine?: string | undefined;
  /** Capability names, some with a version: `gpu`, `gpu=2.1`. */
  readonly capabilities: readonly string[];
  readonly draining: boolean;
  /** Number of agents that the log places on the node. */
  readonly agents: number;
  readonly agentsMax: number;
  /** Gossiped number of cores in use; 0 when unknown. */
  readonly cpu: number;
  /**
   * Whether the node already has a replica of the agent's state, so that starting there copies nothing. Feasibility
   * does not depend on it.
   */
  readonly holdsState: boolean;
  /** Number of agents at the measurement of `cpu`, and its age. Agents that arrived later are assumed to be as busy. */
  readonly measured?: { readonly agents: number; readonly ageMs: number } | undefined;
  /** Whether the node currently does not answer the node that decides. */
  readonly silent?: boolean | undefined;
  /** Whether the node is unhealthy: it gets no new agents until it recovers. */
  readonly degraded?: boolean | undefined;
  /** Whether the node's container engine does not answer, so that agents in containers cannot start there. */
  readonly engineDown?: boolean | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** Taints of the node: only agents that tolerate all of them may be placed there. */
  readonly taints?: readonly string[] | undefined;
  /** The only agent types that the node accepts; empty: any. */
  readonly dedicated?: readonly string[] | undefined;
  readonly capacity?: Amounts | undefined;
  /** The part of `capacity` that is reserved in the log. */
  readonly used?: Amounts | undefined;
  readonly portsUsed?: ReadonlySet<number> | undefined;
  /** Number of agents on the node by type. */
  readonly byType?: ReadonlyMap<string, number> | undefined;
  readonly agentIds?: ReadonlySet<string> | undefined;
}

/** Compares node ids by code unit and not by locale, so that every node gets the same order. */
export const byNode = (a: { node: string }, b: { node: string }): number =>
  a.node < b.node ? -1 : a.node > b.node ? 1 : 0;

/** The share of a resource that is in use after adding `amount`; 1 when the node does not have the resource. */
export const shareAfter = (capacity: number, used: number, amount: number): number =>
  capacity > 0 ? (used + amount) / capacity : 1;
