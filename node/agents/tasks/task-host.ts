import type { Results } from '../../kernel/interface/operation.ts';
import type { ConclaveError } from '../../kernel/model/errors.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import type { StepChanges } from '../model/state-change.ts';
import type { QueuedTask } from './task-queue.ts';

/** A step of the replicated state before it has its sequence number. */
export type StepDraft = Omit<TaskResult, 'sequence' | 'valueDropped'> & { valueDropped?: boolean };

/**
 * The instance of the agent, as its tasks see it. No method calls into `AgentTasks` before it returns: what the holders
 * answer, such as that another host took over, comes as a message or a completion (`Outbox.complete`).
 */
export interface TaskHost {
  /** Whether a task can start now. */
  mayBegin(): boolean;
  /** Records the next step of the replicated state, to which a task led, with the changes that the task made. */
  recordTask(step: StepDraft, changes?: StepChanges): TaskResult;
  /** The highest step that a majority of the holders has on disk, with all steps before it. */
  durableSequence(): number;
  /**
   * Calls `done` once a majority of the holders has confirmed that this node is the agent's host. Calls `failed` if they
   * cannot be asked now, or the epoch ends first.
   */
  confirm(done: () => void, failed: () => void): void;
  /** Whether a task that the agent gave itself is still needed. */
  isWanted(task: QueuedTask): boolean;
}

/** What executes the agent's code. */
export interface TaskRunner {
  run(task: QueuedTask): void;
  /** Whether the code may have this task and others at the same time. */
  joins(task: QueuedTask): boolean;
  /** Asks the code to return the tasks that it was given and has not started. */
  recall(): void;
  cancel(task: QueuedTask): void;
}

/** The nodes that asked for tasks. */
export interface TaskClients {
  answer(task: QueuedTask, answer: MessageOf<'taskAnswer'>): void;
  progress(task: QueuedTask, progress: MessageOf<'taskProgress'>): void;
}

/** The outcome of a request to cancel a task. */
export type Cancelled = { ok: true; was: Results['taskCancel']['was'] } | { ok: false; error: ConclaveError };
export type CancelDone = (cancelled: Cancelled) => void;

/** A task that the code is running, or will run next. */
export interface RunningTask {
  task: QueuedTask;
  /** When the task started, as far as this node knows; for a task behind another one, when the code got it. */
  sinceMs: number;
  /** Number of tries, this one included, as recorded before the start; 0 if the task started without such a record. */
  tries: number;
  /** Number of progress values so far. */
  progressCount: number;
  /** Whether the task was given more time than the default. */
  hasOwnTime: boolean;
  /** Whether the code gets no other task beside this one. */
  isAlone: boolean;
  /** Callbacks of the requests to cancel the task. */
  cancels: CancelDone[];
}
