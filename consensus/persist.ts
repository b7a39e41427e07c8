import type { Entry, EntryName } from './entry.ts';
import type { LogBase, Snapshot } from './snapshot.ts';

/** Raft's persistent state besides the log: the current term and the vote in it ('' for none). */
export interface HardState {
  term: number;
  vote: string;
  /**
   * Length of the leases that the node grants, ms; missing when none can still run. After a restart the node waits this
   * long, whatever its options are then.
   */
  leaseMs?: number;
}

/** One atomic batch for the disk, in this order: the hard state, the snapshot, removals from the log, new entries. */
export interface Persist {
  hardState?: HardState;
  /** The log is committed at least up to this entry once the batch is written. Replaces the previous value. */
  committed?: EntryName;
  /** Remove the entries from `truncateFrom` through `truncateThrough`, which is the last one on disk. */
  truncateFrom?: number;
  truncateThrough?: number;
  /**
   * Replaces the previous snapshot. `base`: the log begins after it from now on. With the index of the previous
   * snapshot, only `base` has changed.
   */
  snapshot?: Snapshot & { base: LogBase };
  /** Remove the entries from `dropFrom` through `dropThrough`: a snapshot has replaced them. */
  dropFrom?: number;
  dropThrough?: number;
  entries: Entry[];
}
