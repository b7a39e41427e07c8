import type { StoredStep } from '../../../agents/replication/replica-store.ts';
import type { Settings } from '../../../kernel/model/settings.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { Checkpoint } from '../../../kernel/wire/messages.ts';
import { joined, noBytes } from '../../../lib/text.ts';
import { backupLimits } from '../limits.ts';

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
  /** Length of the state as replicas keep it: the agent's own bytes, then its outbox and timers. */
  stateBytes: number;
  /** The checksum by which replicas compare that state. */
  checksum: number;
}

/** An agent that has a state, which could not be read. */
export interface MissingAgent {
  name: string;
  reason: string;
}

/** A consistent cut through the cluster. The checkpoints stay on their nodes until they are read or the backup ends. */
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

const lengthBytes = 4;

/**
 * A checkpoint as bytes that another node reads piece by piece: the length of the results in four bytes, the results as
 * a `Checkpoint` without a state, then the state.
 */
export class CheckpointBytes {
  readonly #step: StoredStep;
  /** Everything before the state. It is kept only while the checkpoint is being read. */
  #head: Uint8Array | undefined;

  constructor(step: StoredStep) {
    this.#step = step;
  }

  /** The bytes from `offset` on. Every piece but the last has `pieceBytes`. */
  piece(offset: number): Uint8Array {
    const { state } = this.#step;
    const head = this.#head ?? this.#encodeHead();
    const end = offset + backupLimits.pieceBytes;
    const stateEnd = end - head.byteLength;
    this.#head = stateEnd < state.length ? head : undefined;
    const ofState = stateEnd > 0 ? state.views(Math.max(0, offset - head.byteLength), stateEnd) : [];
    return joined([head.subarray(offset, end), ...ofState]);
  }

  #encodeHead(): Uint8Array {
    const { epoch, sequence, results } = this.#step;
    const bytes = Checkpoint.encode({ epoch, sequence, state: noBytes, results });
    const head = joined([new Uint8Array(lengthBytes), bytes]);
    new DataView(head.buffer).setUint32(0, bytes.byteLength);
    return head;
  }
}

/** Where the results are in the bytes of a checkpoint, read from its first piece. The state follows them. */
export const resultsRangeIn = ({ buffer, byteOffset }: Uint8Array): { from: number; to: number } => ({
  from: lengthBytes,
  to: lengthBytes + new DataView(buffer, byteOffset).getUint32(0),
});
