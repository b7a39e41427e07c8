import { limits } from '../../kernel/model/settings.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { RecentLists } from '../../lib/recent.ts';

/**
 * Why nothing older is known of an agent. `creation`: there is nothing older. `arrival`: the agent came from another
 * node or was restarted, and its host keeps the past only in memory. `limit`: older entries were dropped.
 */
export const beginnings = ['creation', 'arrival', 'limit'] as const;
export type Beginning = (typeof beginnings)[number];

/** A step that changed an agent's own state, or at which an instance began. */
export interface ChangingStep {
  epoch: number;
  sequence: number;
  /** The task that made the change; empty for the first state of an instance, and for a conversion by an upgrade. */
  task: string;
  /** Wall clock of the host, ms since 1970. */
  atMs: number;
}

/** The state after a step, as its host keeps it. */
export interface PastState {
  step: ChangingStep;
  /** Size of the agent's own state. */
  bytes: number;
  /** Makes the state in pieces; undefined when it is too large to be kept. */
  state: (() => Uint8Array[]) | undefined;
  /** The most memory that `state` keeps alive. */
  heldBytes: number;
}

/** A line that an agent printed. Unlike a string, the bytes cannot be a slice that keeps a larger text alive. */
export interface PrintedLine {
  atMs: number;
  text: Uint8Array;
}

/**
 * `waiting`: queued behind earlier messages, or backing off. `sent`: the receiver has not answered yet. `answered`: the
 * sender has yet to process the outcome.
 */
export const deliveries = ['waiting', 'sent', 'answered'] as const;
export type Delivery = (typeof deliveries)[number];

/** Estimated memory of the objects around the bytes of a state, and of a line. */
const stateOverheadBytes = 768;
const lineOverheadBytes = 256;

/**
 * The earlier states of the agents on a node, by the names of their instances.
 *
 * States and output stay in the host's memory, and begin anew after a move. Replicating them would add to every write,
 * for views that are rarely opened.
 */
export const pastStates = (): RecentLists<PastState> =>
  new RecentLists(
    // The current state is the last of the steps, and is kept anyway.
    {
      itemsMax: limits.historyStepsMax - 1,
      listBytesMax: limits.historyBytesMax,
      allBytesMax: limits.hostHistoryBytesMax,
    },
    ({ heldBytes }) => heldBytes + stateOverheadBytes,
  );

/** The latest output of the agents on a node, by the names of their instances. */
export const printedLines = (): RecentLists<PrintedLine> =>
  new RecentLists(
    { itemsMax: limits.outputLinesMax, listBytesMax: limits.outputBytesMax, allBytesMax: limits.hostOutputBytesMax },
    ({ text }) => text.byteLength + lineOverheadBytes,
  );

/** Number of replica failures that an agent tolerates, as its host last reported. */
export interface FailuresView {
  /**
   * `holders`: present replicas; `reachable`: those that can be reached; `caughtUp`: those that have all acknowledged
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
  /** Number of replicas that may be unreachable at once while the agent continues to answer. */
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

/** A replica that is not known to have all acknowledged steps of its agent. */
export interface LaggingReplica {
  node: NodeId;
  isFull: boolean;
}

/**
 * An agent that cannot be recovered automatically: too many replicas are missing to know which step was acknowledged
 * last.
 */
export interface StuckView {
  /** Wall clock of the leader, ms since 1970. */
  sinceMs: number;
  /** Replicas of the last active epoch that are dead or have been silent for long. */
  missing: { node: NodeId; name: string }[];
  /** Checkpoints of the replicas that answered, the best first. */
  survivors: { node: NodeId; name: string; epoch: number; sequence: number; ageMs: number }[];
  last: KnownStep | undefined;
}

/**
 * The newest step of an epoch that is known to have been acknowledged. Later steps may have been acknowledged since.
 */
export interface KnownStep {
  epoch: number;
  sequence: number;
  /** Age of the report of this step when the agent's host went silent, ms. */
  ageMs: number;
  /** How long the agent had been idle when its host went silent, ms. */
  idleMs: number;
}

/** Fence that delays an agent after an accepted loss: the host of an earlier epoch may not know of the decision yet. */
export interface FenceView {
  host: NodeId;
  hostName: string;
  leftMs: number;
  text: string;
}
