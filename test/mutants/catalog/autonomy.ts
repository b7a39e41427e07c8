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
    name: 'staged-results-not-adopted',
    area,
    what: 'A merge takes the state of a branch without its staged results, so a task of the branch that is repeated counts twice.',
    file: 'node/agents/hosting/branch-merges.ts',
    edits: [{ from: '    results.staged.adopt(sequence);\n', to: '' }],
    checker: 'eventually-reconciled',
    // Only results that exceed one entry are staged.
    needs: ({ nodes, tallies, settings }) =>
      nodes >= 5 && tallies?.isSplitAtEnd === true && tallies.holders > 1 && settings?.stateChunkBytes === 200,
    foundAfter: 119,
  },
];
