import type { Amounts } from './candidate.ts';

/** An affinity to agents of a type, one agent, one node (id or name), a site, or a label (`key` or `key=value`). */
export interface Affinity {
  readonly kind: 'type' | 'agent' | 'node' | 'site' | 'label';
  readonly to: string;
  /** -100 to 100, not 0; negative for an anti-affinity. */
  readonly weight: number;
  /** Whether only nodes that meet the affinity are feasible. Otherwise only `affinity_based` considers it. */
  readonly required?: boolean;
}

/** Requirements that the owner of an agent can set besides capabilities. */
export type Constraints = Omit<Need, 'agentType' | 'capabilities' | 'toleratesAll'>;

/** The requirements of agents on a node. Identical agents share them, so no field names a single agent. */
export interface Need {
  readonly agentType: string;
  /** Capability names, some with a range of versions: `gpu`, `gpu>=2`. */
  readonly capabilities: readonly string[];
  readonly resources?: Amounts | undefined;
  /** Ports of the node that the agent needs for itself. */
  readonly ports?: readonly number[] | undefined;
  /** Tolerated taints: the whole taint, or the part before `=` for all its values. */
  readonly tolerations?: readonly string[] | undefined;
  /** For the cluster's own agents: neither a taint nor a node's dedication to other types keeps them away. */
  readonly toleratesAll?: boolean | undefined;
  readonly affinities?: readonly Affinity[] | undefined;
  /**
   * Spreads the agents of the type over sites: no site may have over `skewMax` more of them than another eligible site.
   */
  readonly spread?: { readonly skewMax?: number | undefined } | undefined;
  /** Maximum number of agents of the type on one node. */
  readonly perNodeMax?: number | undefined;
}

export interface PlacementRequest extends Need {
  readonly agent: string;
  /** Number of placements in this cluster so far, which determines the turn of `round_robin`. */
  readonly turn: number;
}
