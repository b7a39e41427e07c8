import type { NodeId } from '../../../kernel/wire/message.ts';
import type { AgentStep, BackupContents, MissingAgent } from './contents.ts';

export const backupLimits = {
  /** Backups that one node takes at a time, and those for which it keeps checkpoints. */
  takenMax: 2,
  pinnedMax: 8,
  pieceBytes: 256 * 1024,
  /** A node drops the checkpoints of a backup of which it has not heard for this long, ms. */
  leaseMs: 60_000,
  /** A backup that is still being read after this long is given up, ms. */
  durationMsMax: 6 * 3_600_000,
} as const;

/** A consistent cut through the cluster. The checkpoints stay on their nodes until they are read or the backup ends. */
export interface Cut {
  /** Names the backup in further operations. */
  backup: string;
  cluster: string;
  index: number;
  logVersion: number;
  takenMs: number;
  contents: BackupContents;
  /** The replicated state at `index`, as a snapshot encodes it, without the keys that `backupHead` leaves out. */
  state: Uint8Array[];
  agents: (AgentStep & { node: NodeId })[];
  missing: MissingAgent[];
}

export interface CutOptions {
  /** Agents that cannot be read are listed, and do not make the operation fail. */
  partial: boolean;
  /** The state keeps the keys of sites' links. Only for a file that will be encrypted. */
  hasLinkKeys?: boolean;
}

/** What the node that takes a backup asks of the others: the first three in this order, then `renew` until `drop`. */
export const cutSteps = ['hold', 'capture', 'release', 'renew', 'drop'] as const;
export type CutStep = (typeof cutSteps)[number];

export interface CutAnswer {
  /** The start of the node, and the log index that it has applied. */
  start: string;
  index: number;
  /** After `capture`: the agents that run on the node. After `release`: its replicas of the agents that were named. */
  steps: AgentStep[];
}

export type CutOperation =
  | ({ type: 'backupBegin'; ttlMs: number } & CutOptions)
  | { type: 'backupEnd'; backup: string }
  /** Between nodes. `agents` is for `release`. `index`: the entry node's at the beginning. */
  | { type: 'backupStep'; node: NodeId; backup: string; step: CutStep; agents: string[]; index?: number; ttlMs: number }
  /** Reads an agent's checkpoint from `offset` on; see `CheckpointBytes`. */
  | { type: 'backupPiece'; node: NodeId; backup: string; agent: string; offset: number };

export interface CutResults {
  backupBegin: Cut;
  backupEnd: Record<string, never>;
  backupStep: CutAnswer;
  backupPiece: Uint8Array;
}
