import type { Fields } from '../../lib/json.ts';

/**
 * Begins the types of the agents that the earlier system's API deploys. A type has one runtime, and the earlier type
 * `trading` must not collide with a module of that name.
 */
export const earlierTypePrefix = 'earlier.';

/** The `config` of such an agent: what its client sent, and what its container gets with every deployment. */
export interface EarlierConfig {
  agent_type: string;
  agent_config: Fields;
  resource_requirements: Fields;
}

/** The replicated state of an agent in an agent container of the earlier system. */
export interface EarlierState {
  /** The container that took the agent last, and its answer. */
  container_id: string;
  deployment_details: Fields;
  /** The last answer of the container's route for the state; null while there was none. */
  agent_state: unknown;
}

/** Tasks that only change the checkpoint, and that the container does not get. One of them precedes a migration. */
export const checkpointTasks = { fetch: 'conclave:fetch-state', drop: 'conclave:drop-state' } as const;
