import type { Distribution } from './metric.ts';

/** The size of the log on a node, and what the node has counted about the log since its start. */
export interface LogCounts {
  entries: number;
  /** Bytes of the data of these entries. */
  bytes: number;
  snapshotBytes: number;
  termChanges: number;
  /** Times from the proposal of a command by this node until it applied the command. */
  commitTimes: Distribution;
  /** Agents that got another host: by a migration, or because they had lost their host. */
  moves: { planned: number; unplanned: number };
}
