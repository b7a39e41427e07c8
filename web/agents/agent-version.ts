import { agents } from '../client/agents.ts';

/** A value that changes whenever an event was about the agent, for the option `version` of `useAnswer`. */
export const versionOf = (agent: string): unknown => agents.value?.find(({ id }) => id === agent);
