import type { Mutant } from '../mutant.ts';

const area = 'consensus';

/** Defects in the replicated log: mistakes that implementations of Raft have made, most of them repeatedly. */
export const consensus: readonly Mutant[] = [
  {
    name: 'conflicting-entries-kept-after-a-snapshot',
    area,
    what: 'Entries behind a received snapshot are kept even if another leader wrote them.',
    file: 'consensus/state.ts',
    edits: [
      {
        from: 'if (this.log.termAt(index) === term) this.log.compactTo(index);',
        to: 'if (this.log.lastIndex >= index) this.log.compactTo(index);',
      },
    ],
    alone: true,
    foundAfter: 1,
  },
  {
    name: 'tail-kept-behind-a-snapshot',
    area,
    what: 'A follower takes the term of a received snapshot, and keeps the entries behind it without comparing terms (paper, figure 13).',
    file: 'consensus/state.ts',
    edits: [
      {
        from: 'else this.log.resetTo({ index, term });',
        to: 'else {\n      const tail = this.#behind(index);\n      this.log.resetTo({ index, term });\n      this.log.append(tail);\n    }',
      },
    ],
    alone: true,
    foundAfter: 1,
  },
  {
    name: 'leader-counts-replies-of-its-earlier-term',
    area,
    what: 'A leader that returns counts replies from its earlier term, which confirm entries that have been replaced since.',
    file: 'consensus/raft.ts',
    edits: [{ from: 'else if (term === this.term) {', to: 'else {' }],
    alone: true,
    foundAfter: 19,
  },
  {
    name: 'earlier-replies-confirm-a-read',
    area,
    what: 'Replies to messages from before a read confirm the leadership for that read.',
    file: 'consensus/reads.ts',
    edits: [{ from: '> round.afterRound)', to: '> 0)' }],
    alone: true,
    foundAfter: 4,
  },
  {
    name: 'reply-of-an-earlier-term-confirms-a-read',
    area,
    what: 'The refusal of a request from an earlier term carries its round: if the same node leads again, that confirms a read of the new term.',
    file: 'consensus/following.ts',
    edits: [
      {
        from: 'conflictIndex: 0, conflictTerm: 0, round: 0 };',
        to: 'conflictIndex: 0, conflictTerm: 0, round: request.round };',
      },
    ],
    foundAfter: 10,
  },
  {
    name: 'late-pre-vote-counts-as-vote',
    area,
    what: 'A candidate counts a late pre-vote as a vote, so a term can have two leaders.',
    file: 'consensus/election.ts',
    edits: [
      {
        from: "    const role = reply.pre ? 'preCandidate' : 'candidate';\n    const termAsked = reply.pre && reply.granted ? state.term + 1 : state.term;\n    if (state.role !== role || reply.term !== termAsked) return;",
        to: "    const isAsking = state.role === 'preCandidate' || state.role === 'candidate';\n    const termAsked = state.role === 'preCandidate' && reply.granted ? state.term + 1 : state.term;\n    if (!isAsking || reply.term !== termAsked) return;",
      },
    ],
    alone: true,
    foundAfter: 1,
  },
  {
    name: 'commit-index-sent-with-the-heartbeat',
    area,
    what: 'Followers learn the commit index from the next heartbeat, not some ms after the commit. Nothing is lost, but operations wait.',
    file: 'consensus/replication.ts',
    edits: [
      {
        from: 'if (isDue || progress.sentCommitIndex < this.#awaitedIndex) this.#sendCommitIndex(to, progress);',
        to: 'if (isDue) continue;',
      },
    ],
    needs: ({ timesOperations }) => timesOperations === true,
    foundAfter: 7,
  },
];
