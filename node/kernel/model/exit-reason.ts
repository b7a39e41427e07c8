import type { NodeId } from '../wire/message.ts';

/** Why a node's process ended, as the node itself reported. */
export interface ExitReason {
  /** Exit code: see docs/operations.md. */
  code: number;
  reason: string;
  /** Wall clock of that node, ms since 1970. */
  endedMs: number;
}

/**
 * Log command that only records the reason, for people. `start`: the process that ended; empty when the cluster never
 * admitted it.
 */
export interface ExitReasonCommand extends ExitReason {
  kind: 'nodeEnded';
  node: NodeId;
  start: string;
}

export const exitReasonLengthMax = 500;
