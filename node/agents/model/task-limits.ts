/**
 * Limits on the number of tasks and results. They are part of a node's settings, so that the simulator can lower them:
 * its runs are too short to reach the defaults. The limits on their sizes are in `limits`.
 */
export interface TaskLimits {
  /** Steps whose results an agent keeps: a task that is sent again after this many others may take effect twice. */
  resultsMax: number;
  /** Dead-lettered tasks of an agent; beyond them, the oldest is cancelled. */
  asideMax: number;
  /** Results that an agent keeps for one sender, which has to settle some messages before it may send more. */
  messageResultsOfSenderMax: number;
  /** Messages that one task may send, and pending messages beyond which a client's task may not send more. */
  messagesMax: number;
  /** Tasks of an agent at its host, both waiting and running. */
  agentQueueMax: number;
  /** Pending tasks of an agent at an entry node: more than its host accepts, as only the host can estimate the wait. */
  agentEntryMax: number;
}

export const taskLimits: Readonly<TaskLimits> = {
  resultsMax: 4_096,
  asideMax: 64,
  messageResultsOfSenderMax: 64,
  messagesMax: 256,
  agentQueueMax: 1_000,
  agentEntryMax: 1_500,
};
