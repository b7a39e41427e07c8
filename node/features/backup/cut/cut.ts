import type { Settings } from '../../../kernel/model/settings.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';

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
  /** About the size of the agent's rows. */
  stateBytes: number;
  /** The checksum by which replicas compare that step. */
  checksum: number;
}

/** An agent that has a state, which could not be read. */
export interface MissingAgent {
  name: string;
  reason: string;
}

/** A consistent cut through the cluster. The agents' rows stay pinned on their nodes until the backup ends. */
export interface Cut {
  /** Names the backup in further operations. */
  backup: string;
  cluster: string;
  index: number;
  logVersion: number;
  takenMs: number;
  contents: BackupContents;
  /** The replicated state at `index`, as a snapshot encodes it, without secrets; see `ForBackup`. */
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

/**
 * The time limits of a cut, ms. Messages between agents wait for a few round trips, and for these only after a fault.
 * Timeout profiles lengthen `retryIntervalMs` but not `operationTimeoutMs`, so each inner limit is capped by its outer one.
 */
export function cutTimes({ operationTimeoutMs, retryIntervalMs }: Settings) {
  const stepMs = Math.ceil(operationTimeoutMs / 5);
  const holdMs = (2 * operationTimeoutMs) / 3;
  return {
    /** For the answer of a node to one step. */
    stepMs,
    /**
     * A host answers `capture` after this long without the agents whose replicas have not confirmed. The rest of the
     * step is for a tick and the round trip.
     */
    readMs: Math.min(3 * retryIntervalMs, stepMs / 2),
    /** For agents that are between two hosts. The hold has to last for this, and for `readMs` before and after it. */
    movesMs: Math.min(6 * retryIntervalMs, holdMs / 2),
    /** A node ends a hold by itself after this long. */
    holdMs,
    /** Between two attempts, so that the messages that waited get through. */
    pauseMs: 3 * retryIntervalMs,
  };
}
