import { defineError, defineErrors } from '../../kernel/model/errors.ts';
import { clusterEvent, nodeEvent } from '../../kernel/model/event-codes.ts';

/** `restoreRefused` is the kernel's, since each module's `BackupPart` returns it. */
export const backupErrors = defineErrors({
  clusterNotEmpty: defineError<{ contents: string; restoring?: string }>(
    409,
    'a whole backup is restored only into an empty cluster',
    (d) =>
      `The cluster is not empty: it has ${d.contents}. Nothing was changed. ` +
      (d.restoring === undefined
        ? 'Restore into a new cluster, or restore one agent with "--agent".'
        : `Finish the restore of ${d.restoring} with its file, or give it up with "conclave restore --abandon".`),
  ),
  backupFailed: defineError<{ reason: string }>(
    503,
    'a node that a backup needs is not available',
    (d) => `The backup failed: ${d.reason}. Nothing was changed. See "conclave status", and take it again.`,
  ),
  scheduleUnusable: defineError<{ node: string; reason: string }>(
    409,
    'the node cannot use the times or the store of a schedule of backups',
    (d) =>
      `${d.node} cannot use the schedule: ${d.reason}. Nothing was changed. Check the times, the store, and the ` +
      "secrets in the node's CONCLAVE_BACKUP_SECRETS_FILE.",
  ),
  agentsUnreadable: defineError<{ agents: { name: string; reason: string }[]; count: number }>(
    409,
    'a backup cannot read the state of some agents',
    (d) =>
      `The backup cannot read ${d.agents.map(({ name, reason }) => `"${name}" (${reason})`).join(', ')}` +
      `${d.count > d.agents.length ? ` and ${d.count - d.agents.length} more` : ''}. Nothing was changed. Bring the ` +
      'nodes back, or allow a backup without these agents by "--partial".',
  ),
});

export const backupEvents = {
  indexRaised: clusterEvent('info', 'log indexes and epochs continue above those of another cluster', {
    outlivesLog: true,
  }),
  restoreBegun: clusterEvent(
    'warn',
    'a backup is being restored, and its agents wait. If it does not end, run `conclave restore` again',
    { outlivesLog: true },
  ),
  recordsRestored: clusterEvent('info', 'types, groups, keys or other records of a backup were restored'),
  agentsRestoring: clusterEvent(
    'info',
    'agents were created that wait for their checkpoints, perhaps in place of others',
  ),
  agentRestored: clusterEvent('info', "a majority of an agent's replicas has its restored checkpoint"),
  clusterRestored: clusterEvent(
    'info',
    'the restore of a backup is complete; the cluster is paused until it is resumed',
    { outlivesLog: true },
  ),
  accessRestored: clusterEvent('info', "an operator has let the old cluster's tokens and accounts count", {
    outlivesLog: true,
  }),
  restoreResumed: clusterEvent('info', 'a restored cluster or agent runs', { outlivesLog: true }),
  restoreCleared: clusterEvent(
    'info',
    'the rest of an abandoned restore is deleted, and the cluster is no longer paused',
  ),
  restoreAbandoned: clusterEvent('info', 'a paused restore is given up, and its agents are deleted', {
    outlivesLog: true,
  }),
  backupBegan: nodeEvent('info', 'a backup has taken its consistent cut, and is read through this node'),
  backupScheduleChanged: clusterEvent('info', 'an operator set or ended the schedule of backups'),
  backupDone: clusterEvent('info', 'a scheduled backup is stored'),
  backupPartial: clusterEvent('warn', 'a scheduled backup is stored without some agents: see `conclave status`'),
  backupFailed: clusterEvent(
    'error',
    'a scheduled backup failed, with the reason: fix that before the next one is due',
  ),
};
