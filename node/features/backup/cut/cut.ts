import type { NodeId } from '../../../kernel/wire/message.ts';
import type { AgentStep, BackupContents, MissingAgent } from './contents.ts';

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
