import type { Mutant } from '../mutant.ts';

const area = 'autonomy';

/** Defects on sides without a majority, and in the reconciliation afterwards. */
export const autonomy: readonly Mutant[] = [
  {
    name: 'branch-acknowledges-with-one-keeper',
    area,
    what: 'A branch acknowledges a task when one keeper has its step, not all: a continuation from another keeper loses it.',
    file: 'node/agents/hosting/assignment.ts',
    edits: [{ from: 'quorum: all, sendsMessages: false', to: 'quorum: () => all(1), sendsMessages: false' }],
    foundAfter: 1,
  },
  {
    name: 'diverged-part-merged-twice',
    area,
    what: 'A part of a branch is merged after another part whose tasks are not remembered, so common tasks count twice.',
    file: 'node/agents/branches/reconciliation.ts',
    edits: [
      { from: 'if (later !== undefined) {', to: 'if (later !== undefined && later.number < 0) {' },
      {
        from: 'if (!known.every(',
        to: 'if (entry.number < 0 && !known.every(',
      },
    ],
    // Only the staggered return at the end of a run makes an agent forget the first part.
    needs: ({ tallies }) => tallies?.isSplitAtEnd === true,
    foundAfter: 9,
  },
];
