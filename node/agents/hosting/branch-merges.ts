import type { Context } from '../../kernel/interface/context.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { BranchRecord, MessageOf, Position, TaskResult } from '../../kernel/wire/message.ts';
import type { Rows } from '../../lib/rows/rows.ts';
import { joined } from '../../lib/text.ts';
import type { BranchBase, BranchEntry } from '../model/branch.ts';
import { type AgentMessage, type BranchOutputs, readTimerId, type Timer } from '../model/mailbox.ts';
import { changeBetween, type StepChanges } from '../model/state-change.ts';
import { mergeTaskOf, replyIdOf } from '../model/task.ts';
import { isSamePosition } from '../replication/step-log.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';
import { isOver, type ResultTable } from '../tasks/result-table.ts';
import type { QueuedTask, StepDraft } from '../tasks/task-queue.ts';
import type { AgentHistory } from './agent-history.ts';
import { type BranchCopy, BranchIntake } from './branch-intake.ts';
import { lastWorkIn, noteTidying } from './branch-rows.ts';
import { encodeMerge } from './merge-payload.ts';

/** The step where a branch began, as its keepers name it. */
export const baseOf = (of: Pick<BranchRecord, 'baseEpoch' | 'baseSequence' | 'baseChecksum'>): BranchBase => {
  return { epoch: of.baseEpoch, sequence: of.baseSequence, checksum: of.baseChecksum };
};

/** Those of `results` whose tasks ended on the branch, in the order of its steps. */
export const doneOn = ({ results }: Pick<BranchCopy, 'results'>): TaskResult[] =>
  results
    .values()
    .filter(isOver)
    .toArray()
    .sort((a, b) => a.sequence - b.sequence);

/** Whether no task has ended on a branch, and its state is that of its base. */
export const hasDoneNothing = ({ baseState, state, results, stagedCount, isWhole }: BranchCopy): boolean =>
  isWhole && results.size + stagedCount === 0 && changeBetween(baseState, state) === undefined;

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
  const deadLettered = copy.results
    .values()
    .filter(({ task, aside }) => aside !== undefined && ours.get(task)?.aside === undefined);
  return [...deadLettered, ...doneOn(copy)].filter(({ task }) => endedIn(ours, task) === undefined);
}

/** The messages and timers of the majority's history. */
interface OurMail {
  payloadOf(id: string): Uint8Array | undefined;
  timer(name: string): Pick<Timer, 'id'> | undefined;
}

/**
 * The outputs of a branch that its merge adopts. Messages and timers are not added twice when another part of the branch
 * brought them already, or when both sides ran the task that made them. They are left out when that task failed or was
 * cancelled here.
 */
export function outputsToAdopt(copy: BranchCopy, mail: OurMail, results: Pick<ResultTable, 'get'>): BranchOutputs {
  const { letters, timers, takenBack } = copy.outputs;
  const isOverHere = (id: string): boolean => endedIn(results, id) !== undefined;
  // The majority's outcome of a task stands: it has made the messages and timers already, or the task has no effect.
  const again = new Set(doneByBoth(copy, results).map((result) => result.sequence));
  // A message whose reply has arrived was already handled with another part of the branch.
  const isOpen = ({ id, sequence }: AgentMessage): boolean =>
    mail.payloadOf(id) === undefined && !again.has(sequence) && !isOverHere(replyIdOf(id));
  // A repeating timer may have fired here since, which changes its id but not its `set`.
  const isOfBase = (name: string): boolean =>
    readTimerId(mail.timer(name)?.id ?? '').set === readTimerId(copy.baseTimers.get(name) ?? '').set;
  return {
    letters: letters.filter(isOpen),
    timers: timers.filter(({ id }) => !isOverHere(id) && !again.has(readTimerId(id).step)),
    takenBack: takenBack.filter(isOfBase),
  };
}

/** The instance of the agent, as merges see it. */
export interface MergeHost {
  /** The instance answers tasks and could begin one now. */
  readonly isFree: boolean;
  /** The instance may take a step that no task asks for. */
  readonly mayTidy: boolean;
  durableSequence(): number;
  /** Records a step without a task. */
  settle(): void;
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
  /** The tasks by which the agent's code merges branches. */
  readonly #mergeTasks = new Set<string>();
  #intake: BranchIntake | undefined;
  /** The last step that wrote or moved staged results. */
  #batchStep = 0;

  constructor(context: Context, instance: MergeHost, history: AgentHistory, tasks: AgentTasks) {
    this.#context = context;
    this.#instance = instance;
    this.#history = history;
    this.#tasks = tasks;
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
    return this.#history.results.get(task);
  }

  /** The number of steps since one, without the latest ones that only deleted or staged results. */
  stepsSince(sequence: number): number {
    return Math.max(0, lastWorkIn(this.#history.rows, this.sequence) - sequence);
  }

  // ---- reading a branch ----

  /**
   * Reads on in the rows of a part, and returns it once it is read. Another part takes the place of the one before. Throws
   * if the rows are damaged.
   */
  read(entry: BranchEntry, rows: Rows & { tip: Position | undefined }): BranchCopy | undefined {
    const { settings } = this.#context;
    const { results } = this.#history;
    if (!isSamePosition(this.#intake?.position, rows.tip) || this.#intake?.copy.branch !== entry.id) {
      this.dropRead();
      if (!this.isIdle || results.staged.phase !== 'empty') return undefined;
      this.#intake = new BranchIntake(rows, rows.tip, entry, settings);
    }
    const intake = this.#intake;
    if (!intake.isDone && this.#mayTakeBatch && intake.advance(rows, results, settings.stateChunkBytes))
      this.#recordBatch();
    return intake.isDone ? intake.copy : undefined;
  }

  /** Gives up what was read, unless the agent's code is merging it. */
  dropRead(): void {
    if (this.isIdle) this.#intake = undefined;
  }

  onRecorded(task: string): void {
    if (task !== '') this.#intake?.onRecorded(task, this.#history.results);
  }

  /** Moves adopted results to their places, and deletes those that were staged in vain. */
  tick(): void {
    const { results } = this.#history;
    const { staged } = results;
    if (staged.phase === 'empty' || this.#intake !== undefined || !this.#mayTakeBatch) return;
    if (staged.phase === 'open') staged.clear();
    else for (const result of staged.take(this.#context.settings.stateChunkBytes)) results.add(result);
    this.#recordBatch();
  }

  get #mayTakeBatch(): boolean {
    return this.#instance.mayTidy && this.#instance.durableSequence() >= this.#batchStep;
  }

  #recordBatch(): void {
    noteTidying(this.#history.rows, this.sequence);
    this.#instance.settle();
    this.#batchStep = this.sequence;
  }

  // ---- merging it ----

  /** Whether the results of all tasks that ended or were dead-lettered on the branch are already known here. */
  knowsAllOf(copy: BranchCopy): boolean {
    return copy.stagedCount === 0 && toTakeOver(copy, this.#history.results).length === 0;
  }

  /** Whether the results of all tasks that ended after a step are still remembered. */
  remembersSince(sequence: number): boolean {
    return this.#history.results.remembersSince(sequence);
  }

  /** Calls `done` once a majority of the replicas has the step. */
  afterStep(sequence: number, done: () => void): void {
    this.#tasks.afterStep(sequence, done);
    this.#instance.acknowledge();
  }

  /**
   * The agent is idle and its state is still the one from which the branch began: the branch's state can replace it.
   */
  mayFastForward({ base, baseState }: BranchCopy): boolean {
    const { rows, sequence, state } = this.#history;
    if (!this.#instance.isFree || sequence < base.sequence || lastWorkIn(rows, sequence) > base.sequence) return false;
    return changeBetween(joined(state.own()()), baseState) === undefined;
  }

  /** Replaces the agent's state by that of the branch. `done` is called once a majority of the replicas has it. */
  fastForward(copy: BranchCopy, value: Uint8Array, done: () => void): void {
    this.#takeOver(copy);
    const own = changeBetween(joined(this.#history.state.own()()), copy.state);
    const step = { task: mergeTaskOf(copy.branch, copy.number), ok: true, value };
    this.#tasks.afterStep(this.#instance.record(step, { own }).sequence, done);
    this.#instance.restartCode();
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
        hasDone: (id) => (copy.results.get(id) ?? this.#history.results.staged.get(id))?.ok === true,
        payload: () => this.#payloadOf(copy),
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
    const both = doneByBoth(copy, this.#history.results).map(({ task }) => task);
    return encodeMerge({ branch: copy.branch, both, base: copy.baseState, theirs: copy.state });
  }

  clear(): void {
    this.#mergeTasks.clear();
    this.#intake = undefined;
    this.#batchStep = 0;
  }

  #takeOver(copy: BranchCopy): void {
    const { mail, results } = this.#history;
    const { letters, timers, takenBack } = outputsToAdopt(copy, mail, results);
    for (const { task, ok, value, valueDropped, cancelled, aside, contentHash } of toTakeOver(copy, results)) {
      this.#instance.record({
        task,
        ok,
        value,
        valueDropped,
        ...(cancelled !== undefined && { cancelled }),
        ...(contentHash !== undefined && { contentHash }),
        ...(aside !== undefined && { aside }),
      });
      if (aside !== undefined) this.#tasks.reportDeadLetter(task, aside.tries, aside.reason);
    }
    if (!copy.isWhole) results.markForgotten(this.sequence);
    const sequence = this.sequence + 1;
    results.staged.adopt(sequence);
    this.#intake = undefined;
    for (const name of takenBack) mail.removeTimer(name);
    for (const timer of timers) mail.setTimer(timer, sequence);
    for (const message of letters) mail.add({ ...message, sequence });
  }
}
