import type { Context } from '../../kernel/interface/context.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { BranchRecord, MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { joined } from '../../lib/text.ts';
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
import { changeBetween, type StepChanges } from '../model/state-change.ts';
import { mergeTaskOf, replyIdOf } from '../model/task.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';
import type { Mail } from '../tasks/mail.ts';
import { isOver, type ResultTable } from '../tasks/result-table.ts';
import type { QueuedTask, StepDraft } from '../tasks/task-queue.ts';
import type { AgentHistory } from './agent-history.ts';
import { encodeMerge } from './merge-payload.ts';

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
 * Whether a branch has changed no state, and remembers only attempts: none of its tasks had ended when it stopped. A
 * branch that exceeds the deduplication window may have forgotten tasks that did end.
 */
export function hasOnlyAttempts({ base, baseState, state, results }: BranchCopy): boolean {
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

/** The instance of the agent, as merges see it. */
export interface MergeHost {
  /** The instance answers tasks and could begin one now. */
  readonly isFree: boolean;
  record(step: StepDraft, changes?: StepChanges): TaskResult;
  submit(task: QueuedTask): void;
  /** Restarts the agent's code from the current state. */
  restartCode(): void;
  acknowledge(): void;
}

/**
 * Merges branches into the agent's state. Steps that adopt the results of the branch's tasks come first, then the merge
 * itself; all are replicated together. A client that sends one of those tasks again gets the same answer.
 */
export class BranchMerges {
  readonly #context: Context;
  readonly #instance: MergeHost;
  readonly #history: AgentHistory;
  readonly #tasks: AgentTasks;
  readonly #mail: Mail;
  /** The tasks by which the agent's code merges branches. */
  readonly #mergeTasks = new Set<string>();
  #isTakingOver = false;

  constructor(context: Context, instance: MergeHost, history: AgentHistory, tasks: AgentTasks, mail: Mail) {
    this.#context = context;
    this.#instance = instance;
    this.#history = history;
    this.#tasks = tasks;
    this.#mail = mail;
  }

  /** Steps are being recorded that must not be replicated on their own, only together with the merge. */
  get isTakingOver(): boolean {
    return this.#isTakingOver;
  }

  get sequence(): number {
    return this.#history.sequence;
  }

  /** The version of the code that wrote the state; undefined while another version is converting it. */
  get version(): number | undefined {
    const { state } = this.#history;
    return state.convertedTo === undefined ? state.version : undefined;
  }

  /** No merge is pending. */
  get isIdle(): boolean {
    return this.#mergeTasks.size === 0;
  }

  has(task: string): boolean {
    return this.#mergeTasks.has(task);
  }

  result(task: string): TaskResult | undefined {
    return this.#tasks.results.get(task);
  }

  /** The number of tasks that ended after a step, as far as their results are remembered. */
  doneSince(sequence: number): number {
    const { results } = this.#tasks;
    return (results.after(sequence) ?? results.all()).filter(isOver).length;
  }

  /** Whether the results of all tasks that ended or were dead-lettered on the branch are already known here. */
  knowsAllOf(copy: BranchCopy): boolean {
    return toTakeOver(copy, this.#tasks.results).length === 0;
  }

  /** Whether the results of all tasks that ended after a step are still remembered. */
  remembersSince(sequence: number): boolean {
    return sequence >= this.sequence || this.#tasks.results.after(sequence) !== undefined;
  }

  /** Calls `done` once a majority of the replicas has the step. */
  afterStep(sequence: number, done: () => void): void {
    this.#tasks.afterStep(sequence, done);
    this.#instance.acknowledge();
  }

  /**
   * The agent is idle and its state is still the one from which the branch began: the branch's state can replace it.
   */
  mayFastForward({ base }: BranchCopy): boolean {
    const { sequence, state } = this.#history.newest();
    return this.#instance.isFree && sequence === base.sequence && state.checksum === base.checksum;
  }

  /**
   * Replaces the agent's state by that of the branch. `done` is called once a majority of the replicas has it. Returns
   * a text with the reason when this is impossible.
   */
  fastForward(copy: BranchCopy, value: Uint8Array, done: () => void): string | undefined {
    const mailbox = this.#join(copy, '');
    if (typeof mailbox === 'string') return mailbox;
    this.#takeOver(copy);
    const own = changeBetween(joined(this.#history.state.own()()), ownPart(copy.state));
    const step = { task: mergeTaskOf(copy.branch, copy.number), ok: true, value };
    this.#tasks.afterStep(this.#instance.record(step, { own, mailbox }).sequence, done);
    this.#instance.restartCode();
    return undefined;
  }

  /** Lets the agent's code merge the branch, as a task of its own. `done` gets the final answer. */
  begin(copy: BranchCopy, done: (answer: MessageOf<'taskAnswer'>) => void): void {
    const task = mergeTaskOf(copy.branch, copy.number);
    this.#mergeTasks.add(task);
    const { nowMs, self } = this.#context;
    this.#instance.submit({
      task,
      kind: { type: 'merge' },
      payload: new Uint8Array(0),
      origin: self,
      merge: {
        hasDone: (id) => doneOn(copy).some((result) => result.task === id && result.ok),
        payload: () => this.#payloadOf(copy),
        mailbox: () => this.#join(copy, task),
        takeOver: () => this.#takeOver(copy),
        answered: (answer) => {
          if (this.#mergeTasks.delete(task)) done(answer);
        },
      },
      priority: limits.taskPriorityMax,
      deadlineMs: nowMs + limits.taskTtlMsMax,
      key: '',
      retry: '',
      progress: false,
    });
  }

  /** The branch, as the agent's code gets it. */
  #payloadOf(copy: BranchCopy): Uint8Array {
    const both = doneByBoth(copy, this.#tasks.results).map(({ task }) => task);
    return encodeMerge({ branch: copy.branch, both, base: ownPart(copy.baseState), theirs: ownPart(copy.state) });
  }

  clear(): void {
    this.#mergeTasks.clear();
  }

  #stepAfter(copy: BranchCopy): number {
    return this.sequence + toTakeOver(copy, this.#tasks.results).length + 1;
  }

  #join(copy: BranchCopy, over: string): Mailbox | string {
    const { results } = this.#tasks;
    return joinMailboxes(copy, this.#mail.over(over), this.#stepAfter(copy), results);
  }

  #takeOver(copy: BranchCopy): void {
    this.#isTakingOver = true;
    for (const { task, ok, value, valueDropped, cancelled, aside, contentHash } of toTakeOver(
      copy,
      this.#tasks.results,
    )) {
      const before = aside === undefined ? [] : this.#tasks.results.aside();
      this.#instance.record({
        task,
        ok,
        value,
        valueDropped,
        ...(cancelled !== undefined && { cancelled }),
        ...(contentHash !== undefined && { contentHash }),
        ...(aside !== undefined && { aside }),
      });
      if (aside !== undefined) this.#tasks.reportDeadLetter(task, aside.tries, aside.reason, before);
    }
    this.#isTakingOver = false;
  }
}
