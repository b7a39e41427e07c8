/** Kinds of log entries, see `Entry`. */
export const entryKinds = { noop: 0, command: 1, configuration: 2 } as const;

/**
 * One entry of the log. `kind` 0: a new leader's first entry, `data` is the leader's id in UTF-8. 1: a command, opaque
 * to Raft. 2: a configuration, see `encodeConfiguration`.
 */
export interface Entry {
  index: number;
  term: number;
  kind: number;
  data: Uint8Array;
  /**
   * Wall clock of the leader that made a no-op or a configuration, ms since 1970; for display only. Missing in commands,
   * whose data belongs to the state machine.
   */
  atMs?: number;
  /**
   * Why the entry exists, for people: why the leader that made a no-op was elected, or what the proposer of a command
   * gave.
   */
  reason?: string;
}

/** Identifies an entry. Two logs that hold an entry with this index and term are identical up to it (paper, 5.3). */
export type EntryName = Pick<Entry, 'index' | 'term'>;
