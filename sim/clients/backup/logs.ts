import type { Checkpoint } from '../../../node/kernel/wire/message.ts';

/**
 * Is told of each backup when it begins. The function that it returns is called if the backup succeeds. `unconfirmed`:
 * the agents that were read from their holders while one was away, so that their last steps may never be acknowledged.
 */
export interface BackupLog {
  begin(): (
    checkpoints: ReadonlyMap<string, Checkpoint>,
    missing: ReadonlySet<string>,
    unconfirmed?: readonly string[],
  ) => void;
}

/** Is told with which checkpoint, and above which epoch, an agent is to be restored under an id. */
export interface RestoreLog {
  restoring(id: string, agent: string, checkpoint: Checkpoint, above: number): void;
}
