import { describe, expect, it } from 'vitest';
import { defaultOptions, type RaftOptions } from '../../consensus/options.ts';
import type { Raft } from '../../consensus/raft.ts';
import { elect, logOf, settle, single, success } from './single.ts';

const voters = ['a', 'b', 'c'];
const nowMs = 1250;

/** A leader whose only uncommitted entry is a membership change. */
function leaderWithChange(options: Partial<RaftOptions>): Raft {
  const raft = single('a', logOf(voters, []), 1, options);
  raft.receive('b', success(elect(raft, ['b']), 'b', 2), nowMs);
  expect(raft.changeConfiguration({ voters, learners: ['d'] }, nowMs).ok).toBe(true);
  return raft;
}

/** Proposes entries of one size until the backlog is full, and returns its length. */
function fillBacklog(raft: Raft, bytes: number): number {
  const propose = () => raft.propose(Buffer.alloc(bytes), nowMs);
  for (let count = 0; count < defaultOptions.backlogEntriesMax; count += 1) if (!propose().ok) break;
  expect(propose()).toEqual({ ok: false, reason: 'backlogFull' });
  return raft.lastIndex - raft.commitIndex;
}

describe('the backlog during a membership change', () => {
  it.each([
    [{ messagesInFlightMax: 3, entriesPerMessageMax: 2 }, 6],
    [{ messagesInFlightMax: 3, messageBytesMax: 200 }, 6],
    [{ messagesInFlightMax: 3, messageBytesMax: 1 }, 3],
    [{ bytesInFlightMax: 500, entriesPerMessageMax: 1 }, 5],
    [{ bytesInFlightMax: 1, entriesPerMessageMax: 7 }, 7],
  ])('a leader with %j accepts 16 round trips of %i entries', (options, entriesPerRoundTrip) => {
    expect(fillBacklog(leaderWithChange(options), 100)).toBe(16 * entriesPerRoundTrip);
  });

  it('the full limit applies again once the change is committed', () => {
    const raft = leaderWithChange({ messagesInFlightMax: 1, entriesPerMessageMax: 1, backlogEntriesMax: 50 });
    const changeIndex = raft.lastIndex;
    expect(fillBacklog(raft, 1)).toBe(16);
    raft.receive('b', success(settle(raft), 'b', changeIndex), nowMs);
    expect(fillBacklog(raft, 1)).toBe(50);
  });

  it('a leader with the default options keeps its full limits', () => {
    const { backlogEntriesMax, backlogBytesMax } = defaultOptions;
    expect(fillBacklog(leaderWithChange({}), backlogBytesMax / backlogEntriesMax)).toBe(backlogEntriesMax);
  });
});
