/** What the replicated state in a backup has, in numbers for people. */
export interface BackupContents {
  /** Name, present version of the code and number of agents of each type. */
  types: { name: string; version: number; agents: number }[];
  agents: number;
  groups: number;
  /** The records of the modules whose `BackupPart` is `isInHeader`. */
  values?: number;
  tokens?: number;
  accounts?: number;
  /** Agents with a fork, or a branch that is not reconciled. A backup has only their main history. */
  branched: string[];
}

/** The step of an agent that a backup has. */
export interface AgentStep {
  name: string;
  /** Log index of the agent's creation. */
  created: number;
  epoch: number;
  sequence: number;
  /** Length of the state as holders keep it: the agent's own bytes, then its outbox and timers. */
  stateBytes: number;
  /** The checksum by which holders compare that state. */
  checksum: number;
}

/** An agent that has a state, which could not be read. */
export interface MissingAgent {
  name: string;
  reason: string;
}
