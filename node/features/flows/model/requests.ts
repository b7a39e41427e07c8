import type { CodeWork, unfinishedQuery } from '../../../agents/model/branch.ts';
import type { ErrorBody } from '../../../kernel/model/errors.ts';
import { fromBytes, joined, toBytes } from '../../../lib/text.ts';
import type { BlobRef } from '../../blobs/protocol.ts';
import { content, largeValuesIn, type Value } from './value.ts';
import type { ApprovalView, EventPage, RunAddress, RunDetail, RunStatus, RunSummary } from './views.ts';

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
      /** As in `RunStart`. */
      preview?: string;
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
  | { kind: 'retry'; run: string; endedMs: number }
  /** `startedMs`: that of the run that the user saw, since its id may start another. */
  | { kind: 'delete'; run: string; startedMs: number };

/** A line of JSON, and behind it the content of the command's value if that is large. */
export function encodeCommand(command: Command): Uint8Array {
  const json = JSON.stringify(command);
  const bytes = largeValuesIn(command)[0]?.[content];
  return bytes === undefined ? toBytes(json) : joined([toBytes(`${json}\n`), bytes]);
}

export function decodeCommand(payload: Uint8Array): Command {
  const end = payload.indexOf(0x0a);
  const command = JSON.parse(fromBytes(end < 0 ? payload : payload.subarray(0, end))) as Command;
  if (end >= 0) for (const value of largeValuesIn(command)) value[content] = payload.slice(end + 1);
  return command;
}

/** Asks for the content of a large value. The answer is no JSON, and empty if the run is gone. */
export interface ValueQuery {
  kind: 'value';
  run: string;
  hash: string;
}

/** The result of a command is stored for longer than a deleted run may be, so it has nothing that users or their code wrote. */
export function withoutContent(run: RunSummary): RunSummary {
  const { labels: _labels, current: _current, error, ...rest } = run;
  return { ...rest, preview: '', ...(error && { error: { name: error.name, message: '' } }) };
}

/**
 * `run`: from `withoutContent`. `isNew`: false if the command had taken effect before. `newest`: a start is refused since its own
 * is lower.
 */
export type CommandResult =
  { ok: true; run: RunSummary; isNew: boolean } | { ok: false; error: ErrorBody; newest?: number };

/** The place of a run in a list. */
export interface RunPosition {
  startedMs: number;
  id: string;
}

/** Runs are listed from the newest or, with `idPrefix`, in the order of their ids. */
export const orderOf =
  ({ idPrefix }: RunFilter) =>
  (a: RunPosition, b: RunPosition): number => {
    const byId = a.id < b.id ? -1 : Number(a.id > b.id);
    return idPrefix === undefined ? b.startedMs - a.startedMs || -byId : byId;
  };

export interface RunFilter {
  flow?: string;
  statuses?: RunStatus[];
  /** Leaves out the runs that other runs called. */
  isRoot?: boolean;
  /** A run has to have all of them. */
  labels?: Record<string, string>;
  /** The start is at this time or later, and before the second one. */
  sinceMs?: number;
  untilMs?: number;
  idPrefix?: string;
  /** Where the page before has ended. */
  before?: RunPosition;
}

export interface ApprovalFilter {
  flow?: string;
  run?: string;
}

/** The error of a run that a user has cancelled. */
export const cancelledBy = (by: string, kills = false): string =>
  `The run was cancelled by ${by}${kills ? ', without its clean-up' : ''}.`;

/** The `reason` of `runRefuses`, unless the run can be deleted. */
export function whyNotDeletable(run: {
  endedMs?: number | undefined;
  parent?: RunAddress | undefined;
}): string | undefined {
  if (run.parent !== undefined) return `it stays as long as "${run.parent.run}", which called it. Delete that run`;
  return run.endedMs === undefined ? 'it has not ended. Cancel it first' : undefined;
}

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
  /** `through`: the agent has searched up to this place, and more runs may follow it. */
  runs: { runs: RunSummary[]; through?: RunPosition };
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
