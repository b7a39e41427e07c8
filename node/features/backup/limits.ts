export const backupLimits = {
  /** Backups that one node coordinates at a time, and those for which it pins rows. */
  takenMax: 2,
  pinnedMax: 8,
  /** A node drops the pins of a backup that was not renewed for this long. */
  leaseMs: 60_000,
  /** A backup is given up if its reader asks for no piece for this long, or is still reading after `durationMsMax`. */
  idleMsMax: 5 * 60_000,
  durationMsMax: 6 * 3_600_000,
} as const;

export const scheduleLimits = { textLengthMax: 1_024, everyMsMin: 5_000, keepMax: 1_000 } as const;

export const restoreLimits = {
  /** Number of agents, and of other records, in one command. */
  recordsMax: 256,
  /** Size of a piece of rows, which may end with the largest row. */
  pieceBytesMax: 28 * 1024 * 1024,
  /** Number of the agents that the leader receives at a time, and size of their pieces that wait for its disk. */
  uploadsMax: 256,
  uploadsBytesMax: 64 * 1024 * 1024,
} as const;
