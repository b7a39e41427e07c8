import type { Context } from '../../kernel/interface/context.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { joined } from '../../lib/bytes.ts';
import type { Mailbox } from '../model/mailbox.ts';
import { changeBetween, type StepChanges } from '../model/state-change.ts';
import { mergeTaskOf } from '../model/task-id.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';
import type { Mail } from '../tasks/mail.ts';
import { isOver } from '../tasks/result-table.ts';
import type { StepDraft } from '../tasks/task-host.ts';
import type { QueuedTask } from '../tasks/task-queue.ts';
import type { AgentHistory } from './agent-history.ts';
import { type BranchCopy, doneByBoth, doneOn, joinMailboxes, ownPart, toTakeOver } from './branch-copy.ts';
import { encodeMerge } from './merge-payload.ts';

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

  /** Calls `done` once a majority of the holders has the step. */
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
   * Replaces the agent's state by that of the branch. `done` is called once a majority of the holders has it. Returns a
   * text with the reason when this is impossible.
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
      if (aside !== undefined) this.#tasks.reportSetAside(task, aside.tries, aside.reason, before);
    }
    this.#isTakingOver = false;
  }
}
