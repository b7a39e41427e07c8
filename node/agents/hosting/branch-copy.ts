import type { BranchRecord, TaskResult } from '../../kernel/wire/message.ts';
import type { BranchBase } from '../model/branch.ts';
import {
  type AgentMessage,
  type BranchOutputs,
  decodeMailbox,
  fitted,
  type Mailbox,
  mailboxOf,
  readTimerId,
  type Timer,
} from '../model/mailbox.ts';
import { changeBetween } from '../model/state-change.ts';
import { replyIdOf } from '../model/task-id.ts';
import { isOver, type ResultTable } from '../tasks/result-table.ts';

/**
 * A branch as one of its keepers stored it: complete states, and the results of all steps that were still remembered.
 */
export interface BranchCopy {
  branch: string;
  number: number;
  base: BranchBase;
  baseState: Uint8Array;
  sequence: number;
  state: Uint8Array;
  results: readonly TaskResult[];
}

/** The step where a branch began, as its keepers name it. */
export const baseOf = (of: Pick<BranchRecord, 'baseEpoch' | 'baseSequence' | 'baseChecksum'>): BranchBase => {
  return { epoch: of.baseEpoch, sequence: of.baseSequence, checksum: of.baseChecksum };
};

/** Results of the tasks that ended on the branch, in the order of its steps. */
export const doneOn = ({ base, results }: Pick<BranchCopy, 'base' | 'results'>): TaskResult[] =>
  results.filter((result) => result.sequence > base.sequence && isOver(result));

/**
 * Whether a branch has changed no state, and remembers only tries: none of its tasks had ended when it stopped. A branch
 * that exceeds the deduplication window may have forgotten tasks that did end.
 */
export function hasOnlyTries({ base, baseState, state, results }: BranchCopy): boolean {
  const isWork = (result: TaskResult): boolean => result.sequence > base.sequence && result.tries === undefined;
  return !results.some(isWork) && changeBetween(baseState, state) === undefined;
}

/** The result of a task that ended in the majority's history. */
function endedIn(ours: Pick<ResultTable, 'get'>, task: string): TaskResult | undefined {
  const known = ours.get(task);
  return known !== undefined && isOver(known) ? known : undefined;
}

/**
 * Results of tasks that succeeded on the branch and also ended in the majority's history since the branch began. A merge
 * leaves out their effect on the branch, and a task that failed or was cancelled there has none to leave out.
 */
export const doneByBoth = (copy: BranchCopy, ours: Pick<ResultTable, 'get'>): TaskResult[] =>
  doneOn(copy).filter(({ task, ok }) => ok && (endedIn(ours, task)?.sequence ?? 0) > copy.base.sequence);

/**
 * Results of tasks that have not ended in the majority's history. The merge adopts them as the tasks' answers. Tasks
 * that only the branch has dead-lettered come first, so that the tasks that ended are the last steps before the merge.
 */
export function toTakeOver(copy: BranchCopy, ours: Pick<ResultTable, 'get'>): TaskResult[] {
  const deadLettered = copy.results.filter(
    ({ task, sequence, aside }) =>
      aside !== undefined && sequence > copy.base.sequence && ours.get(task)?.aside === undefined,
  );
  return [...deadLettered, ...doneOn(copy)].filter(({ task }) => endedIn(ours, task) === undefined);
}

/** The agent's own part of a complete state, without the mailbox. */
export const ownPart = (state: Uint8Array): Uint8Array => state.subarray(0, decodeMailbox(state).length);

/**
 * The messages that a branch's tasks want to send, the timers that they set, and the names of the timers that they
 * cancelled.
 */
export function outputsOfBranch(baseState: Uint8Array, state: Uint8Array): BranchOutputs {
  const { mailbox: base } = decodeMailbox(baseState);
  const { mailbox: theirs } = decodeMailbox(state);
  const before = new Set([...base.letters, ...base.timers].map(({ id }) => id));
  const names = new Set(theirs.timers.map(({ name }) => name));
  return {
    letters: theirs.letters.filter(({ id }) => !before.has(id)),
    timers: theirs.timers.filter(({ id }) => !before.has(id)),
    takenBack: base.timers.flatMap(({ name }) => (names.has(name) ? [] : [name])),
  };
}

/**
 * Our mailbox, together with the messages of the branch's tasks and the timers that they set and cancelled. The
 * messages leave with the step `sequence`. Messages and timers are not added twice when another part of the branch
 * brought them already, or when both sides ran the task that made them. They are left out when that task failed or was
 * cancelled here. Returns a text with the reason when the mailbox would be too large.
 */
export function joinMailboxes(
  copy: BranchCopy,
  ours: Mailbox,
  sequence: number,
  results: Pick<ResultTable, 'get'>,
): Mailbox | string {
  const { mailbox: base } = decodeMailbox(copy.baseState);
  const theirs = outputsOfBranch(copy.baseState, copy.state);
  const here = new Set(ours.letters.map(({ id }) => id));
  const isOverHere = (id: string): boolean => endedIn(results, id) !== undefined;
  // The majority's outcome of a task stands: it has made the messages and timers already, or the task has no effect.
  const again = new Set(doneByBoth(copy, results).map((result) => result.sequence));
  // A message whose reply has arrived was already handled with another part of the branch.
  const isOpen = ({ id, sequence: step }: AgentMessage): boolean =>
    !here.has(id) && !again.has(step) && !isOverHere(replyIdOf(id));
  const messages = theirs.letters.filter(isOpen).map((message) => ({ ...message, sequence }));
  const set = theirs.timers.filter(({ id }) => !isOverHere(id) && !again.has(readTimerId(id).step));
  const names = new Set(set.map(({ name }) => name));
  // A repeating timer may have fired here since, which changes its id but not its `set`.
  const before = new Set(base.timers.map(({ id }) => readTimerId(id).set));
  const isGone = ({ id, name }: Timer): boolean =>
    names.has(name) || (theirs.takenBack.includes(name) && before.has(readTimerId(id).set));
  const timers = [...ours.timers.filter((timer) => !isGone(timer)), ...set];
  const after = mailboxOf({ ...ours, letters: [...ours.letters, ...messages], timers });
  if (messages.length === 0 && set.length === 0 && timers.length === ours.timers.length) return ours;
  return fitted(after);
}
