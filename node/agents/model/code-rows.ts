import type { WritableRows } from '../../lib/rows/rows.ts';

/**
 * The own rows of an agent whose code is part of the node's program. The code reads its writes at once. They are
 * replicated with the step that reports them, and are lost if the instance ends before.
 *
 * A read throws `RowsDamaged` if the disk is damaged or another host has taken over. The node is then about to stop the
 * instance, which must do nothing more.
 */
export interface CodeRows extends WritableRows {
  /** Whether there are writes that `take` has not returned. */
  readonly hasWrites: boolean;
  /** The writes since the last call, for `NodeAgentStep.rows`. The step must not be a refusal. */
  take(): Uint8Array | undefined;
}
