/** The agent type of inboxes. Users cannot deploy it, or take the name of one of its agents. */
export const inboxType = 'conclave.inbox';
/** The inbox through which operators send messages in no container's name. It receives only answers. */
export const operatorsInbox = inboxType;
const prefix = `${inboxType}:`;

export const inboxOf = (container: string): string => `${prefix}${container}`;

/** Whether this is the name of an inbox, or of their type. */
export const isInbox = (name: string): boolean => name.startsWith(inboxType);

/** The id of the container that an inbox belongs to; undefined for any other agent. */
export const containerOf = (agent: string): string | undefined =>
  agent.startsWith(prefix) ? agent.slice(prefix.length) : undefined;

/** Whether the agent is the inbox of a container that is no longer registered. */
export function isOrphan(state: { registrants: { has(id: string): boolean } }, agent: string): boolean {
  const container = containerOf(agent);
  return container !== undefined && !state.registrants.has(container);
}
