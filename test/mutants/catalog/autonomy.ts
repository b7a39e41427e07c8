import type { Mutant } from '../mutant.ts';

const area = 'autonomy';

/** Defects on sides without a majority, and in the reconciliation afterwards. */
export const autonomy: readonly Mutant[] = [
  {
    name: 'branch-acknowledges-with-one-keeper',
    area,
    what: 'A branch acknowledges a task when one keeper has its step, not all: a continuation from another keeper loses it.',
    file: 'node/core/hosting/assignment.ts',
    edits: [{ from: 'quorum: all, sendsMessages: false', to: 'quorum: () => all(1), sendsMessages: false' }],
    foundAfter: 1,
  },
  {
    name: 'tasks-of-both-sides-merged-twice',
    area,
    what: 'An agent does not learn which tasks both sides did, so its merge counts them twice.',
    file: 'node/core/hosting/branch-copy.ts',
    edits: [{ from: '?.sequence ?? 0) > copy.base.sequence);', to: '?.sequence ?? 0) < 0);' }],
    foundAfter: 2,
  },
  {
    name: 'fork-deleted',
    area,
    what: 'Keepers delete a branch as soon as the log lists its end, even if it became a fork.',
    file: 'node/core/branches/branch-reports.ts',
    edits: [{ from: "(end !== undefined && end.outcome !== 'forked')", to: '(end !== undefined && end.index > 0)' }],
    foundAfter: 7,
  },
  {
    name: 'diverged-part-merged-twice',
    area,
    what: 'A part of a branch is merged after another part whose tasks are not remembered, so common tasks count twice.',
    file: 'node/core/branches/reconciliation.ts',
    edits: [
      { from: 'if (later !== undefined) {', to: 'if (later !== undefined && later.number < 0) {' },
      {
        from: 'if (!known.every(',
        to: 'if (entry.number < 0 && !known.every(',
      },
    ],
    foundAfter: 365,
  },
];
