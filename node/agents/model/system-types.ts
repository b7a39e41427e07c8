/**
 * An agent type that a module manages. The leader creates its agents at their first use (`Hooks.createOnUse`), they stay
 * in their cluster, and only admins may read their state or send them tasks.
 */
export interface SystemType<Cluster> {
  name: string;
  /** Whether this is the name of the type or of one of its agents. Called for each message. */
  owns(name: string): boolean;
  /** Why users cannot give such a name to a type, a group or an agent. */
  whyReserved: string;
  /** Why its agents cannot move to another cluster, beginning with "it". */
  whyPinned: string;
  /**
   * Its agents store data to which the steps of other agents refer. So they run while a restored cluster is paused, their
   * answers wait while a backup takes its cut, and their state may fill up without a warning. Users cannot change
   * them, and they tolerate every node.
   */
  isStorage?: true;
  /** The type does not count toward the limit of types. The cluster makes it by itself, which must displace no user's. */
  isBeyondLimit?: true;
  relay?: Relay<Cluster>;
}

/**
 * The agents of a relay keep messages for receivers that are no agents. A message reaches one in an `Envelope`. The task's
 * result only acknowledges it: the receiver's answer, or the expired message itself, follows as a message of the relay agent.
 */
export interface Relay<Cluster> {
  ttlMsDefault: number;
  /** The relay agents of the receivers at this address. */
  resolve(cluster: Cluster, to: { container: string } | { broadcast: true }): string[];
  /** Whether the agent's receiver is gone, so that it no longer counts as a subscriber of its topics. */
  isOrphan(cluster: Cluster, agent: string): boolean;
}

export interface Envelope {
  from: { agent: string } | { token: string };
  task: unknown;
  /** Priority of a task, 0 to 9. */
  priority: number;
  /** Wall clock, ms since 1970. */
  expiresMs: number;
  topic?: string | undefined;
  /** Present if the sending agent wants the answer, which the relay then sends as `Sending.reply` describes. */
  reply?: unknown;
  /** The `identityOf` the sending agent. */
  created?: number | undefined;
}

/**
 * By name. The schemas of requests and `needOf` have no node at hand, and all nodes of a process run the same modules, so
 * the names are reserved for the whole process.
 */
const reserved = new Map<string, SystemType<never>>();

/** `Registry` calls this for the system type of each module. */
export const reserveNamesOf = (type: SystemType<never>): void => void reserved.set(type.name, type);

export const isStorageType = (type: string): boolean => reserved.get(type)?.isStorage === true;

export const typesBeyondLimit = (): string[] =>
  reserved
    .values()
    .flatMap(({ name, isBeyondLimit }) => (isBeyondLimit ? [name] : []))
    .toArray();

const ownerOf = (name: string | undefined): SystemType<never> | undefined =>
  name === undefined ? undefined : reserved.values().find((type) => type.owns(name));

/** Why users cannot change the type or agent of this name at all; undefined if they can. */
export function whyManaged(name: string): string | undefined {
  const owner = ownerOf(name);
  return owner?.isStorage && owner.whyReserved;
}

/** Why users cannot give one of these names to a type, a group or an agent; undefined if they can. */
export const whyReserved = (...names: (string | undefined)[]): string | undefined =>
  names.map(ownerOf).find(Boolean)?.whyReserved;
