import type { Settings } from '../model/settings.ts';

/** The time limits of a cut, ms. Messages between agents wait for a few round trips, and for these only after a fault. */
export const cutTimes = ({ operationTimeoutMs, retryIntervalMs }: Settings) => ({
  /** For the answer of a node to one step. */
  stepMs: Math.ceil(operationTimeoutMs / 5),
  /** A host answers `capture` after this long without the agents whose holders have not confirmed. */
  readMs: 3 * retryIntervalMs,
  /** For agents that are between two hosts. */
  movesMs: 6 * retryIntervalMs,
  /** A node ends a hold by itself after this long. */
  holdMs: (2 * operationTimeoutMs) / 3,
  /** Between two attempts, so that the messages that waited get through. */
  pauseMs: 3 * retryIntervalMs,
});
