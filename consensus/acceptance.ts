import { copyOfEntry } from './input.ts';
import type { AppendReply, AppendRequest } from './message.ts';
import type { State } from './state.ts';

/**
 * Appends the current leader's entries to a follower's log (paper, 5.3) and returns the reply. Only entries that
 * conflict with the leader's are truncated, so duplicate and delayed requests do no harm. Returns `undefined`, state
 * unchanged, when the request contradicts committed entries, which no leader's request does.
 */
export function acceptAppend(state: State, request: AppendRequest): AppendReply | undefined {
  const { log } = state;
  const matchIndex = request.previousIndex + request.entries.length;
  if (request.previousIndex < log.base.index) {
    // Entries that a snapshot covers are committed, so every leader's log holds the same ones.
    if (matchIndex <= log.base.index) return accepted(state, request, matchIndex);
    const covered = log.base.index - request.previousIndex;
    if (request.entries[covered - 1]?.term !== log.base.term) return undefined;
    const { index: previousIndex, term: previousTerm } = log.base;
    return acceptAppend(state, { ...request, previousIndex, previousTerm, entries: request.entries.slice(covered) });
  }
  const presentTerm = log.termAt(request.previousIndex);
  if (presentTerm === undefined) return refused(state, request, log.lastIndex + 1);
  if (presentTerm !== request.previousTerm) {
    if (request.previousIndex <= state.commitIndex) return undefined;
    // The reply names the first index of the conflicting term: the leader needs one round trip per term, not per entry.
    const conflictIndex = log.firstIndexOfTermAt(request.previousIndex);
    return refused(state, request, conflictIndex, presentTerm);
  }
  const firstNew = request.entries.findIndex((entry) => log.termAt(entry.index) !== entry.term);
  if (firstNew >= 0) {
    const entries = request.entries.slice(firstNew).map(copyOfEntry);
    const index = request.previousIndex + firstNew + 1;
    if (index <= state.commitIndex) return undefined;
    if (index <= log.lastIndex) state.truncateFrom(index);
    state.append(entries);
  }
  // Entries after `matchIndex` may come from another leader: this request does not commit them.
  state.commitTo(Math.min(request.commitIndex, matchIndex));
  return accepted(state, request, matchIndex);
}

function accepted({ term, sentMs }: State, { round }: AppendRequest, matchIndex: number): AppendReply {
  return { term, round, matchIndex, conflictIndex: 0, conflictTerm: 0, success: true, sentMs };
}

function refused(
  { term, sentMs }: State,
  { round }: AppendRequest,
  conflictIndex: number,
  conflictTerm = 0,
): AppendReply {
  return { term, round, matchIndex: 0, conflictIndex, conflictTerm, success: false, sentMs };
}
