import type { Settings } from '../../../kernel/model/settings.ts';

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
     * A host answers `capture` after this long without the agents whose holders have not confirmed. The rest of the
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
