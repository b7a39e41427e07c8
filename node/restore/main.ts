/** What `conclave restore` needs of the core. The built program is one file, dist/restore.mjs. */

export { checkpointsIn } from './checkpoints.ts';
export { BackupUnusable, OpenedBackup } from './opened-backup.ts';
