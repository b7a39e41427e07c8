import type { Checkpoint } from '../../../node/core/wire/message.ts';

/** Is told of each backup when it begins. The function that it returns is called if the backup succeeds. */
export interface BackupLog {
  begin(): (checkpoints: ReadonlyMap<string, Checkpoint>, missing: ReadonlySet<string>) => void;
}

/** Is told with which checkpoint, and above which epoch, an agent is to be restored under an id. */
export interface RestoreLog {
  restoring(id: string, agent: string, checkpoint: Checkpoint, above: number): void;
}
