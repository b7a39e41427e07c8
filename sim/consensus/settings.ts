import { defaultOptions, type RaftOptions } from '../../consensus/options.ts';
import type { SessionLimits } from '../../consensus/sessions.ts';
import type { Random } from '../engine/random.ts';
import type { Pressure } from '../faults/plan.ts';

/** Log settings for runs of consensus alone. The limits are small, so that a minute contains many snapshots. */
export interface ConsensusSettings {
  compactEntries: number;
  keptEntries: number;
  options: Partial<RaftOptions>;
  sessions: SessionLimits;
}

/** Number of results that a session keeps, if its client has no more requests under way. */
const resultsMax = 4;

export function drawSettings(random: Random, pressure?: Pressure): ConsensusSettings {
  return {
    // A term under churn has few entries.
    compactEntries: random.pick(pressure?.churn ? [2, 5, 20, 1_000_000] : [5, 20, 100, 1_000_000]),
    keptEntries: random.pick([0, 3, 20]),
    options: {
      snapshotChunkBytes: random.pick([64, 200, 10_000]),
      directLearnersMin: random.pick([1, 2, 16]),
      commitDelayMsMax: random.pick([0, 5, 30]),
      ...pressure?.options,
    },
    sessions: {
      sessionsMax: random.pick([3, 100]),
      resultsMax: Math.max(resultsMax, pressure?.underWayMax ?? 0),
      idleEntriesMax: random.pick([30, 1_000_000]),
    },
  };
}

/** Approximate size of a client's command in the log. */
const commandBytes = 100;

/** Number of entries that a leader sends to a follower before it waits for an answer. */
export function entriesPerRoundTrip(options: Partial<RaftOptions>): number {
  const { entriesPerMessageMax, messageBytesMax, messagesInFlightMax, bytesInFlightMax } = {
    ...defaultOptions,
    ...options,
  };
  const perMessage = Math.max(1, Math.min(entriesPerMessageMax, Math.floor(messageBytesMax / commandBytes)));
  return perMessage * Math.min(messagesInFlightMax, Math.ceil(bytesInFlightMax / (perMessage * commandBytes)));
}
