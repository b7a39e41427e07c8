import type { Mutant } from '../mutant.ts';

/** Changes that look like defects and violate no guarantee: a simulator that reports one of them is wrong. */
export const harmless: readonly Mutant[] = [
  {
    name: 'conflict-found-entry-by-entry',
    area: 'consensus',
    what: 'A leader searches for the matching entry one index at a time, as in the paper, not one term at a time.',
    file: 'consensus/acceptance.ts',
    edits: [
      {
        from: 'const conflictIndex = log.firstIndexOfTermAt(request.previousIndex);',
        to: 'const conflictIndex = request.previousIndex;',
      },
    ],
    harmless: true,
  },
  {
    name: 'pre-vote-waits-for-fsync',
    area: 'consensus',
    what: 'Replies that promise nothing wait for the disk as well.',
    file: 'consensus/election.ts',
    edits: [
      {
        from: "state.sendEarly(from, { type: 'voteReply', body });",
        to: "state.sendLate(from, { type: 'voteReply', body });",
      },
    ],
    harmless: true,
  },
  {
    name: 'ties-broken-the-other-way',
    area: 'placement',
    what: 'Among equally good nodes the last one is chosen, not the first: another placement of the same quality.',
    file: 'strategies/planner/ranking.ts',
    edits: [
      {
        from: 'b.total - a.total || a.rank - b.rank);',
        to: 'b.total - a.total || b.rank - a.rank);',
      },
    ],
    harmless: true,
  },
  {
    name: 'copy-compares-whole-pieces',
    area: 'replication',
    what: 'A copy compares whole pieces, and sends all rows of one that differs: more bytes for the same result.',
    file: 'node/agents/replication/row-copy.ts',
    edits: [{ from: 'const rangesPerPiece = 8;', to: 'const rangesPerPiece = 1;' }],
    harmless: true,
  },
  {
    name: 'sealed-holders-asked-again',
    area: 'replication',
    what: 'A recovery that retries also asks the replicas that have answered, which are sealed already.',
    file: 'node/agents/replication/state-recovery.ts',
    edits: [
      {
        from: 'report === undefined) this.#ask(node);',
        to: "report === undefined) this.#ask(node);\n      else context.out.sendUrgent(node, { type: 'seal', body: { agent, epoch } });",
      },
    ],
    harmless: true,
  },
  {
    name: 'one-indirect-probe',
    area: 'membership',
    what: 'A silent node is probed through one other node, not three: the suspicion is raised and cleared all the same.',
    file: 'node/kernel/model/settings.ts',
    edits: [{ from: 'indirectProbesMax: 3,', to: 'indirectProbesMax: 1,' }],
    harmless: true,
  },
];
