import type { NodeId } from '../../kernel/wire/message.ts';

/** Number of failures of holders that an agent can tolerate, as its host last reported. */
export interface FailuresView {
  /**
   * `holders`: present holders; `reachable`: those that can be reached; `caughtUp`: those that have all acknowledged
   * steps or are about to.
   */
  holders: number;
  reachable: number;
  caughtUp: number;
  /**
   * Number of disks that may be lost at once without losing an acknowledged step; the agent is then recovered
   * automatically.
   */
  disks: number;
  /** Number of holders that may be unreachable at once while the agent continues to answer. */
  unreachable: number;
  text: string;
  /** Age of the host's report, ms. */
  ageMs: number;
}

/** Size and maximum size of an agent's state, bytes. */
export interface StateSize {
  bytes: number;
  bytesMax: number;
}

/** A holder that is not known to have all acknowledged steps of its agent. */
export interface LackingHolder {
  node: NodeId;
  isFull: boolean;
}

/**
 * An agent that cannot be recovered automatically: too many holders are missing to know which step was acknowledged
 * last.
 */
export interface StuckView {
  /** Wall clock of the leader, ms since 1970. */
  sinceMs: number;
  /** Holders of the last active epoch that are dead or have been silent for long. */
  missing: { node: NodeId; name: string }[];
  /** Checkpoints of the holders that answered, the best first. */
  survivors: { node: NodeId; name: string; epoch: number; sequence: number; ageMs: number }[];
  last: KnownStep | undefined;
}

/**
 * The newest step of an epoch that is known to have been acknowledged. Later steps may have been acknowledged since.
 */
export interface KnownStep {
  epoch: number;
  sequence: number;
  /** Age of this knowledge when the agent's host was missed, ms. */
  ageMs: number;
  /** Time for which no later step had been acknowledged when the agent's host was missed, ms. */
  idleMs: number;
}

/** Fence that delays an agent after an accepted loss: the host of an earlier epoch may not know of the decision yet. */
export interface FenceView {
  host: NodeId;
  hostName: string;
  leftMs: number;
  text: string;
}
