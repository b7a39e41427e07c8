import { limits } from '../../kernel/model/settings.ts';
import type { TaskResult } from '../../kernel/wire/message.ts';
import { TaskResult as ResultCodec } from '../../kernel/wire/messages.ts';
import {
  after,
  prefixed,
  type RowKey,
  type Rows,
  rowsUnder,
  type WritableRows,
  writerUnder,
} from '../../lib/rows/rows.ts';
import { partsOf, tuple } from '../../lib/rows/tuple.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';
import type { BranchOutputs, Timer } from '../model/mailbox.ts';
import { spaces } from '../model/row-spaces.ts';
import { type MailCounts, MailReader } from '../tasks/mail-table.ts';
import { versionIn, writeVersion } from './agent-state.ts';
import type { StateBytes } from './state-bytes.ts';
import { StoredState, type StoredStateSettings, stateIn } from './stored-state.ts';

// A branch begins as a copy of all rows of its agent, and notes in `spaces.branch` where it began and what it has done
// since. So its rows are all that a merge needs, and a merge reads as much as the branch has done.

const keys = {
  /** Prefix of the state and the version at the base, in the rows that they have in an agent. */
  base: `${spaces.branch}b`,
  /** The number of messages and timers at the base, and the size of the messages. */
  outbox: `${spaces.branch}m`,
  /** The number of tasks that ended on the branch. */
  tasks: `${spaces.branch}n`,
  /** In the agent's own history: the latest run of steps that only deleted or staged results. */
  tidying: `${spaces.branch}q`,
  /** By task: the last results of the tasks that ended or were dead-lettered on the branch. */
  result: `${spaces.branch}r`,
  /** By name: the ids of the timers at the base. */
  timer: `${spaces.branch}t`,
};

/** An agent at the step where a branch begins. */
interface Base {
  state: StateBytes;
  version: number;
  timers: Iterable<Pick<Timer, 'name' | 'id'>>;
  /** Nothing when omitted. */
  outbox?: MailCounts;
}

/** Makes the rows of an agent those of a branch that has done nothing yet. */
export function writeBase(
  rows: WritableRows,
  { state, version, timers, outbox }: Base,
  settings: StoredStateSettings,
): void {
  const base = writerUnder(rows, keys.base);
  rows.deleteRange(prefixed(spaces.branch));
  new StoredState(settings).write(base, state, undefined);
  writeVersion(base, version);
  for (const { name, id } of timers) rows.put(keys.timer + tuple(name), toBytes(id));
  if (outbox !== undefined) rows.put(keys.outbox, toBytes(`${outbox.messages + outbox.timers} ${outbox.bytes}`));
}

/** The limit that the messages and timers of a branch have reached, if any: one step of the merge adopts them all. */
export function whatFillsBranch(rows: Rows, now: MailCounts): { full: string; fullMax: number } | undefined {
  const { branchOutputsMax, branchOutputsBytesMax } = limits;
  const [count = 0, bytes = 0] = numbersIn(rows, keys.outbox);
  if (now.messages + now.timers - count >= branchOutputsMax)
    return { full: 'messages and timers of this branch', fullMax: branchOutputsMax };
  if (now.bytes - bytes < branchOutputsBytesMax) return undefined;
  return { full: 'bytes of messages of this branch', fullMax: branchOutputsBytesMax };
}

function numbersIn(rows: Rows, key: RowKey): number[] {
  const value = rows.get(key);
  return value === undefined ? [] : fromBytes(value).split(' ').map(Number);
}

/** Notes the result of a branch's step, unless its task has only begun. */
export function writeBranchResult(rows: WritableRows, result: TaskResult): void {
  if (result.task === '' || result.tries !== undefined) return;
  rows.put(keys.result + result.task, ResultCodec.encode(result));
  if (result.aside === undefined) rows.put(keys.tasks, toBytes(String(tasksOnBranch(rows) + 1)));
}

/** The number of tasks that ended on a branch. */
export const tasksOnBranch = (rows: Rows): number => numbersIn(rows, keys.tasks)[0] ?? 0;

/** What a branch has done. */
export interface BranchWork {
  /** The code's own state at the base, and at the end of the branch. */
  baseState: Uint8Array;
  state: Uint8Array;
  /** The versions of the code that wrote these two. */
  versions: readonly number[];
  /** The ids of the timers at the base, by name. */
  baseTimers: ReadonlyMap<string, string>;
  /** The messages that its tasks want to send, the timers that they set, and the names of those that they cancelled. */
  outputs: BranchOutputs;
}

/** `baseSequence`: the step at which the branch began. Throws if the rows are no branch, or are damaged. */
export function workOnBranch(rows: Rows, baseSequence: number, settings: StoredStateSettings): BranchWork {
  const base = rowsUnder(rows, keys.base);
  const baseTimers = new Map(
    rows
      .scan(prefixed(keys.timer))
      .map(({ key, value }) => [partsOf(key, keys.timer.length)[0] as string, fromBytes(value)] as const),
  );
  const mail = new MailReader(rows);
  const sent = mail.messages().filter(({ sequence }) => sequence > baseSequence);
  const set = mail.timers().filter(({ name, id }) => baseTimers.get(name) !== id);
  return {
    baseState: stateIn(base, settings).bytes(),
    state: stateIn(rows, settings).bytes(),
    versions: [versionIn(base), versionIn(rows)],
    baseTimers,
    outputs: {
      letters: [...sent].sort((a, b) => a.position - b.position).map((message) => mail.whole(message)),
      timers: [...set].map((timer) => mail.wholeTimer(timer)),
      takenBack: [...baseTimers.keys()].filter((name) => mail.timer(name) === undefined),
    },
  };
}

/** Results of about that size of the tasks that ended or were dead-lettered on a branch, by ids after `lastTask`. */
export function resultsOnBranch(
  rows: Rows,
  lastTask: string | undefined,
  bytesWanted: number,
): { results: TaskResult[]; isLast: boolean } {
  const { from, to } = prefixed(keys.result);
  const results: TaskResult[] = [];
  let bytes = 0;
  for (const { key, value } of rows.scan({ from: lastTask === undefined ? from : after(from + lastTask), to })) {
    if (bytes >= bytesWanted) return { results, isLast: false };
    results.push(ResultCodec.decode(new Uint8Array(value)));
    bytes += key.length + value.length;
  }
  return { results, isLast: true };
}

// ---- in the agent's own history ----

/** Notes that the step after `sequence` only deletes or stages results. */
export function noteTidying(rows: WritableRows, sequence: number): void {
  rows.put(keys.tidying, toBytes(`${lastWorkIn(rows, sequence)} ${sequence + 1}`));
}

/** The last step, up to the newest one, that did more than delete or stage results. */
export function lastWorkIn(rows: Rows, newest: number): number {
  const [before = newest, through] = numbersIn(rows, keys.tidying);
  return through === newest ? before : newest;
}
