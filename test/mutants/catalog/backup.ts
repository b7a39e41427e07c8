import type { Mutant } from '../mutant.ts';

const area = 'backup';

/** Defects in backups and restores: a state that is not the one that was saved, or an epoch that was given out before. */
export const backup: readonly Mutant[] = [
  {
    name: 'restored-agent-forgets-its-holders',
    area,
    what: 'The arrival of a checkpoint does not name its replicas, so the agent starts as a new one, with an empty state.',
    file: 'node/features/backup/restore/restore-apply.ts',
    edits: [{ from: 'state.changeAgent(agent, { active, ...(isHeld', to: 'state.changeAgent(agent, { ...(isHeld' }],
    needs: ({ backups }) => backups !== undefined,
    foundAfter: 7,
  },
  {
    name: 'restore-continues-from-the-index-of-the-backup',
    area,
    what: 'A new cluster goes on from the index of the backup, as etcd without --bump-revision, and repeats epochs of the old one.',
    file: 'node/features/backup/restore/restores.ts',
    edits: [{ from: 'indexAfterBackup(source, context.wallMs)', to: 'source.index' }],
    needs: ({ backups }) => backups?.newNodes !== undefined,
    foundAfter: 7,
  },
  {
    name: 'backup-reads-live-rows',
    area,
    what: "A backup reads an agent's present rows, not the pinned ones, so a receiver has messages that their sender has not sent.",
    file: 'node/features/backup/cut/pins.ts',
    edits: [
      {
        from: 'pieceAt(pinned.rows, from',
        to: 'pieceAt(this.#kernel.agents.replicaStore.get(agent) ?? pinned.rows, from',
      },
    ],
    checker: 'anytime-consistent-cut',
    needs: ({ backups, workload }) => backups !== undefined && Boolean(workload.sendChance),
    foundAfter: 8,
  },
];
