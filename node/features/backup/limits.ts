import { replicatedBytesMax } from '../../kernel/model/settings.ts';

export const backupLimits = {
  /** Backups that one node coordinates at a time, and those for which it pins checkpoints. */
  takenMax: 2,
  pinnedMax: 8,
  pieceBytes: 256 * 1024,
  /** A node drops the pins of a backup that was not renewed for this long. */
  leaseMs: 60_000,
  /** A backup that is still being read after this long is given up. */
  durationMsMax: 6 * 3_600_000,
} as const;

export const scheduleLimits = { textLengthMax: 1_024, everyMsMin: 5_000, keepMax: 1_000 } as const;

export const restoreLimits = {
  /** Number of agents, and of other records, in one command. */
  recordsMax: 256,
  /** Size of one part of a checkpoint. */
  partBytesMax: 1024 * 1024,
  /** Size of a checkpoint: the state, and results that fit into one frame. */
  checkpointBytesMax: replicatedBytesMax + 4 * 1024 * 1024,
  /** Number and size of the checkpoints that the leader receives at a time. */
  uploadsMax: 256,
  uploadsBytesMax: 256 * 1024 * 1024,
} as const;
