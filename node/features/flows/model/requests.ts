import type { CodeWork, unfinishedQuery } from '../../../agents/model/branch.ts';
import type { ErrorBody } from '../../../kernel/model/errors.ts';
import type { BlobRef } from '../../blobs/protocol.ts';
import type { Value } from './value.ts';
import type { ApprovalView, EventPage, RunDetail, RunStatus, RunSummary } from './views.ts';

/**
 * A change that a user asks of a flow agent: the payload of a task whose id is from `commandTaskId`. Each command can be
 * repeated under another task id without a second effect.
 */
export type Command =
  | {
      kind: 'start';
      run: string;
      flow: string;
      input: Value;
      by: string;
      labels?: Record<string, string>;
      traceparent?: string;
      /** With an id that a user chose: the entry node knows the type's agents that were created up to this log index. */
      newest?: number;
    }
  /** `id`: a repeated event has the same one. */
  | { kind: 'signal'; run: string; name: string; id: string; value: Value }
  /** `request`: an id that the run's event keeps, by which a client's repeated message is recognised. */
  | { kind: 'answer'; approval: string; approved: boolean; by: string; comment?: string; request?: string }
  /** `kills`: the run ends at once, without its clean-up. */
  | { kind: 'cancel'; run: string; by: string; kills?: boolean }
  /** `endedMs`: the end that the user saw, so that a repeated request does not retry a later failure. */
  | { kind: 'retry'; run: string; endedMs: number };

/** `isNew`: false if the command had taken effect before. `newest`: a start is refused since its own is lower. */
export type CommandResult =
  { ok: true; run: RunSummary; isNew: boolean } | { ok: false; error: ErrorBody; newest?: number };

export interface RunFilter {
  flow?: string;
  statuses?: RunStatus[];
  /** Leaves out the runs that other runs called. */
  isRoot?: boolean;
  label?: [name: string, value: string];
  /** Runs are listed from the newest; this is the last one of the page before. */
  before?: { startedMs: number; id: string };
}

export interface ApprovalFilter {
  flow?: string;
  run?: string;
}

/** The error of a run that a user has cancelled. */
export const cancelledBy = (by: string, kills = false): string =>
  `The run was cancelled by ${by}${kills ? ', without its clean-up' : ''}.`;

/** `waitMs`: how long the agent may wait for the end of the run, or for an event. */
export type Query =
  | { kind: 'run'; run: string; waitMs?: number }
  /** `newest`: that of the start which follows at another agent, unless this one has the run. */
  | { kind: 'summary'; run: string; newest?: number }
  | { kind: 'events'; run: string; after: number; waitMs: number }
  | { kind: 'runs'; filter: RunFilter; limit: number }
  /** Oldest first. */
  | { kind: 'approvals'; limit: number; filter?: ApprovalFilter }
  | { kind: 'counts' }
  | typeof unfinishedQuery
  /** All blobs that the journal refers to, in pages. */
  | { kind: 'blobs'; after?: BlobRef };

/** `null`: the agent has no such run. */
export interface Answers {
  run: RunDetail | null;
  summary: RunSummary | null;
  events: EventPage | null;
  runs: RunSummary[];
  approvals: ApprovalView[];
  counts: Record<RunStatus | 'approvals', number>;
  unfinished: CodeWork;
  blobs: { blobs: BlobRef[]; isLast: boolean };
}

/** The id of an approval begins with the name of its agent, so that any node knows where to send the answer. */
export const approvalIdOf = (agent: string, code: string): string => `${agent}.${code}`;

export function readApprovalId(id: string): { agent: string; code: string } {
  const dot = id.lastIndexOf('.');
  return { agent: id.slice(0, Math.max(0, dot)), code: id.slice(dot + 1) };
}
