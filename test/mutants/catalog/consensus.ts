import type { Mutant } from '../mutant.ts';

const area = 'consensus';

/** Defects in the replicated log: mistakes that implementations of Raft have made, most of them repeatedly. */
export const consensus: readonly Mutant[] = [
  {
    name: 'vote-not-persisted',
    area,
    what: 'Only the term is written to disk, not the vote: a restarted voter votes twice in a term. Many first versions of Raft did this.',
    file: 'consensus/state.ts',
    edits: [{ from: 'return { ...this.#hardState };', to: "return { ...this.#hardState, vote: '' };" }],
    foundAfter: 1,
  },
  {
    name: 'longest-log-wins',
    area,
    what: 'Logs are compared by length before term, so a deposed leader with many uncommitted entries can win.',
    file: 'consensus/log.ts',
    edits: [
      {
        from: 'return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);',
        to: 'return lastIndex > this.lastIndex || (lastIndex === this.lastIndex && lastTerm >= this.lastTerm);',
      },
    ],
    alone: true,
    foundAfter: 43,
  },
  {
    name: 'half-is-a-majority',
    area,
    what: 'With an even number of voters, half of them count as a majority: both halves can commit.',
    file: 'consensus/quorum.ts',
    edits: [{ from: 'return Math.floor(voters / 2) + 1;', to: 'return Math.ceil(voters / 2);' }],
    foundAfter: 1,
  },
  {
    name: 'append-truncates-without-conflict',
    area,
    what: 'A follower truncates everything behind a request even without a conflict, so a late request removes acknowledged entries.',
    file: 'consensus/acceptance.ts',
    edits: [
      {
        from: 'const matchIndex = request.previousIndex + request.entries.length;',
        to: `const matchIndex = request.previousIndex + request.entries.length;
  if (matchIndex < log.lastIndex && matchIndex >= state.commitIndex) state.truncateFrom(matchIndex + 1);`,
      },
    ],
    foundAfter: 1,
  },
  {
    name: 'unverified-entries-committed',
    area,
    what: 'A follower commits its whole log, not only what the leader has verified (paper, figure 2).',
    file: 'consensus/acceptance.ts',
    edits: [
      {
        from: 'state.commitTo(Math.min(request.commitIndex, matchIndex));',
        to: 'state.commitTo(log.lastIndex);',
      },
    ],
    foundAfter: 2,
  },
  {
    name: 'figure-eight',
    area,
    what: 'Entries of older terms are committed by counting replicas (paper, 5.4.2 and figure 8).',
    file: 'consensus/leadership.ts',
    edits: [
      {
        from: 'if (index <= commitIndex || log.termAt(index) !== term) return;',
        to: 'if (index <= commitIndex) return;',
      },
    ],
    alone: true,
    foundAfter: 3,
  },
  {
    name: 'leader-counts-itself-before-fsync',
    area,
    what: 'The leader counts its own replica before it is on disk, so an entry is committed on one disk too few.',
    file: 'consensus/leadership.ts',
    edits: [{ from: 'voter === id ? this.#durableIndex : (', to: 'voter === id ? log.lastIndex : (' }],
    alone: true,
    foundAfter: 108,
  },
  {
    name: 'leader-decides-before-its-first-commit',
    area,
    what: 'A new leader decides before an entry of its term is committed, when it may not know all committed entries (paper, 8).',
    file: 'consensus/leadership.ts',
    edits: [{ from: 'return this.#state.commitIndex >= this.#firstIndex;', to: 'return this.#firstIndex > 0;' }],
    alone: true,
    foundAfter: 4,
  },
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
    foundAfter: 10,
  },
  {
    name: 'last-index-stored-as-commit-index',
    area,
    what: 'The end of the log is stored as the commit index, so a restarted node applies entries that a new leader replaces.',
    file: 'consensus/state.ts',
    edits: [
      {
        from: 'return { index, term: this.log.termAt(index) as number };',
        to: 'return { index: this.log.lastIndex, term: this.log.lastTerm };',
      },
    ],
    alone: true,
    foundAfter: 4,
  },
  {
    name: 'snapshot-has-an-uncommitted-configuration',
    area,
    what: 'A snapshot contains the last proposed configuration, even if it is not committed.',
    file: 'consensus/raft.ts',
    edits: [{ from: 'configuration: configurations.at(index)', to: 'configuration: configurations.current' }],
    alone: true,
    foundAfter: 14,
  },
  {
    name: 'earlier-replies-confirm-a-read',
    area,
    what: 'Replies to messages from before a read confirm the leadership for that read.',
    file: 'consensus/reads.ts',
    edits: [{ from: '> round.afterRound)', to: '> 0)' }],
    alone: true,
    foundAfter: 24,
  },
  {
    name: 'late-duplicate-command-applied',
    area,
    what: 'A late duplicate of a command takes effect again, long after its client got the outcome.',
    file: 'consensus/sessions.ts',
    edits: [
      {
        from: "return serial < session.lowest ? { kind: 'expired' } : { kind: 'new' };",
        to: "return serial < 0 ? { kind: 'expired' } : { kind: 'new' };",
      },
    ],
    alone: true,
    foundAfter: 1,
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
    foundAfter: 12,
  },
];
