import type { ErrorCode } from '../../node/kernel/model/errors.ts';

/**
 * Errors after which a user repeats a request under the same id: the request had no effect, or its effect is unknown.
 */
export const retried: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'leaderUnknown',
  'notLeader',
  'notMember',
  'backlogFull',
  'deadlineExceeded',
  'outcomeUnknown',
  'agentNotReady',
  'agentPending',
  'agentPaused',
]);
