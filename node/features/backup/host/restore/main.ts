/** What `conclave restore` needs of the core. Built as dist/restore.mjs. */

export { checkpointsIn } from './checkpoints.ts';
export { BackupUnusable, OpenedBackup } from './opened-backup.ts';
