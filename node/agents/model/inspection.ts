import { limits } from '../../kernel/model/settings.ts';
import { RecentLists } from '../../lib/recent-lists.ts';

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
 * `waiting`: not on its way, as earlier messages are ahead or it is tried again later. `sent`: the receiver has not
 * answered yet. `answered`: the sender has yet to process the outcome.
 */
export const deliveries = ['waiting', 'sent', 'answered'] as const;
export type Delivery = (typeof deliveries)[number];

/** Estimated memory of the objects around the bytes of a state, and of a line. */
const stateOverheadBytes = 768;
const lineOverheadBytes = 256;

/** The earlier states of the agents on a node, by the names of their instances. */
export const pastStates = (): RecentLists<PastState> =>
  new RecentLists(
    // The present state is the last of the steps, and is kept anyway.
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
