import type { ShardLimits } from '../../../node/features/blobs/protocol.ts';
import type { JournalLimits } from '../../../node/features/flows/journal/journal.ts';

/** The flows of a run. Its times are the means between two events of a kind, ms. */
export interface FlowSettings {
  agents: number;
  holders: number;
  /** Number of users, each of which has one run at a time. */
  users: number;
  /** Time for which a finished run stays, ms, and the size of the runs in memory; as in production when omitted. */
  keepMs?: number;
  cacheBytesMax?: number;
  /** Limits of a journal that the users' runs reach; those of production when omitted. */
  limits?: Pick<JournalLimits, 'runBytesMax' | 'operationsMax'>;
  /** Messages that an agent has under way; as many as in production when omitted. */
  inFlightMax?: number;
  /** Time for which a function that waits stays in its executor, ms. */
  lingerMs: number;
  /** Probability that the provider of models answers 429. */
  busyChance: number;
  /** Probability that a user cancels a run, and then retries it. */
  cancelChance: number;
  /** Probability that a step fails beside branches with many short steps, in place of an ordinary `all`. */
  raceChance?: number;
  /** Probability that operations are awaited late or meet in a `Promise.race`, in place of an ordinary action. */
  overlapChance?: number;
  /** Probability that a step that fails does so by its timeout or by using up its retries, and not by a final error. */
  exhaustChance?: number;
  /** Probability that a run has a call that never answers, so that its user cancels the run for good. */
  abandonChance?: number;
  /** Probability that a function catches a failure or shares the name of an event, in place of an ordinary action or end. */
  catchChance?: number;
  /** Probability that a run consists of reservations, which it and the runs that it calls have to release. */
  holdChance?: number;
  /** Probability that a run is a loop that races events against sleeps. */
  chatChance?: number;
  /** Probability that a user's cancellation is a kill, or is followed by one. */
  killChance?: number;
  /** Probability that a run gets labels from its user and its function, and that a user deletes a run after its end. */
  labelChance?: number;
  deleteRunChance?: number;
  /** No executor crashes, and the type is not upgraded, when omitted. */
  crashEveryMs?: number;
  upgradeEveryMs?: number;
  /** Mean time between two attempts to delete an agent that has an unfinished run, ms; none when omitted. */
  deleteEveryMs?: number;
  /** Number of nodes of a new cluster that gets a backup with unfinished runs; no backup is taken when omitted. */
  newNodes?: number;
  /** No blob is written when omitted. */
  blobs?: BlobSettings;
}

/** The lowered limits of the shards of blobs, and the longest time between two requests of their users, ms. */
export interface BlobSettings extends ShardLimits {
  everyMsMax: number;
  /** How long a sweep waits for an agent's references until everything heals; as long as in a live node when omitted. */
  sweepTtlMs?: number;
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Flows and their users; none when omitted. */
    flows?: FlowSettings;
  }
}
