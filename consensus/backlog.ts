import type { RaftOptions } from './options.ts';

/** A leader's uncommitted entries, including the proposed one: their number, and the size of their data. */
export interface Backlog {
  entries: number;
  bytes: number;
}

/**
 * Limit of the backlog while a membership change is uncommitted, in round trips to a follower. Replacing a voter takes
 * several changes in a row, and with a small replication window each would wait long behind a full backlog.
 */
const roundTripsMax = 16;

/** Whether a backlog is within its limits. A single entry always is, so that every valid proposal can be committed. */
export function isWithinLimits(backlog: Backlog, options: RaftOptions, isChangePending: boolean): boolean {
  if (backlog.entries <= 1) return true;
  if (backlog.entries > options.backlogEntriesMax || backlog.bytes > options.backlogBytesMax) return false;
  return !isChangePending || roundTripsFor(backlog, options) <= roundTripsMax;
}

/** Estimates the round trips that replicate a backlog. Byte limits always admit one entry and one message. */
function roundTripsFor({ entries, bytes }: Backlog, options: RaftOptions): number {
  const messages = Math.max(entries / options.entriesPerMessageMax, Math.min(entries, bytes / options.messageBytesMax));
  return Math.max(messages / options.messagesInFlightMax, Math.min(messages, bytes / options.bytesInFlightMax));
}
