import type { Results } from '../../kernel/interface/operation.ts';
import type { SpanNumber } from '../../kernel/interface/span.ts';
import type { ConclaveError } from '../../kernel/model/errors.ts';
import type { MessageOf, NodeId, TaskResult, TraceContext } from '../../kernel/wire/message.ts';
import type { StepChanges } from '../model/state-change.ts';
import { kindOf, type TaskKind } from '../model/task.ts';
import type { ResultTable } from './result-table.ts';

/** A step of the replicated state before it has its sequence number. */
export type StepDraft = Omit<TaskResult, 'sequence' | 'valueDropped'> & { valueDropped?: boolean };

/**
 * The instance of the agent, as its tasks see it. No method calls into `AgentTasks` before it returns: what the
 * replicas answer, such as that another host took over, comes as a message or a completion (`Outbox.complete`).
 */
export interface TaskHost {
  readonly results: ResultTable;
  /** The number of the newest step. */
  readonly sequence: number;
  /** Whether a task can start now. */
  mayBegin(): boolean;
  /** Records the next step of the replicated state, to which a task led, with the changes that the task made. */
  recordTask(step: StepDraft, changes?: StepChanges): TaskResult;
  /** The highest step that a majority of the replicas has on disk, with all steps before it. */
  durableSequence(): number;
  /**
   * Calls `done` once a majority of the replicas has confirmed that this node is the agent's host. Calls `failed` if
   * they cannot be asked now, or the epoch ends first.
   */
  confirm(done: () => void, failed: () => void): void;
  /** Whether a task that the agent gave itself is still needed. */
  isWanted(task: QueuedTask): boolean;
  /** The limit that the agent's undelivered messages have reached; undefined if none. */
  whatFillsOutbox(): { full: string; fullMax: number } | undefined;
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
  /**
   * Number of attempts, this one included, as recorded before the start; 0 if the task started without such a record.
   */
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

/** Time after its deadline that a task keeps its place, ms: longer than a node takes to ask again. */
const expiredMs = 1_000;

/** A task of the agent's code that merges a branch into the agent's state. */
interface BranchMerge {
  /** Whether a task succeeded on the branch. */
  hasDone(task: string): boolean;
  /** The branch, as the code gets it in place of the task's payload. */
  payload(): Uint8Array;
  /** Adopts the results, messages and timers of the branch's tasks. Called right before the step that ends the merge. */
  takeOver(): void;
  /** Gets the answer in place of the node that asked. */
  answered(answer: MessageOf<'taskAnswer'>): void;
}

/** A task on its way through an agent's host. */
export interface QueuedTask {
  task: string;
  kind: TaskKind;
  payload: Uint8Array;
  /** Monotonic time of this node, ms; after it the task is not begun. */
  deadlineMs: number;
  /** Node that asked and gets the answer. */
  origin: NodeId;
  /** Set if this node gave the task to the agent itself, to merge a branch into its state. */
  merge?: BranchMerge;
  /** 0 to 9, higher first. */
  priority: number;
  /** Tasks with the same key run one after the other in order of arrival; empty: no key. */
  key: string;
  /** Id of an operator's request to retry this dead-lettered task; empty: the task is no such retry. */
  retry: string;
  /** Whether the node that asked wants the task's progress values. */
  progress: boolean;
  /** Hash of the payload, if the user chose the id. */
  contentHash?: number | undefined;
  /** The number of the request at the node that asked, which the answer repeats. */
  request?: number | undefined;
  /** Of a message: the sender's step below which its earlier messages have settled. */
  settledBelow?: number | undefined;
  /** Of a message: the `identityOf` the agent that is meant. */
  created?: number | undefined;
  /** Of a late answer: the payload has its `reply` already. */
  hasReply?: true;
  /** The agent that sent it and waits for the answer. */
  answerTo?: string | undefined;
  /** Of a pipelined message: the one that has to be done first. */
  follows?: string | undefined;
  /** Context of the request or message, if it is traced. It is no part of the task's content. */
  trace?: TraceContext;
  /** Open spans of a traced task: from its arrival, and from its last step, until its answer. */
  span?: SpanNumber | undefined;
  replicationSpan?: SpanNumber | undefined;
  /** This node has admitted the task before, so the queue's limits do not apply again. */
  wasAdmitted?: boolean;
  /** Number of crashes during this task that this node has seen. */
  failures?: number;
  /** This node itself ended the last recorded attempt, which therefore does not count against the task. */
  wasInterrupted?: { tries: number } | undefined;
}

/** A task that this or another node asks for, with its times by this node's clock. */
export function queuedTask(asked: MessageOf<'taskAsk'>, origin: NodeId, nowMs: number): QueuedTask {
  const { agent: _, provisional: _branch, ttlMs, ...ask } = asked;
  return { ...ask, kind: kindOf(ask.task), origin, deadlineMs: nowMs + ttlMs };
}

/** The answer when no instance is available. */
export const refusalOf = ({ task }: QueuedTask, agent: string): MessageOf<'taskAnswer'> => ({
  task,
  agent,
  ok: false,
  value: new Uint8Array(0),
  refusal: 'agentNotReady',
});

interface QueueEntry {
  task: QueuedTask;
  /** Number of the arrival: among tasks of one priority the earlier goes first. */
  arrival: number;
}

/**
 * Tasks in the order in which they start: the highest priority first, then the earliest. A task with a key stays behind
 * all earlier tasks with that key until they are done, whatever its priority. The caller limits the length of the
 * queue.
 */
export class TaskQueue {
  /** Tasks that may start, in order, beginning at `#head`. */
  #ready: QueueEntry[] = [];
  #head = 0;
  /** Tasks by key: first the one that goes next, queued or taken out, then those that wait for it. */
  readonly #entriesByKey = new Map<string, QueueEntry[]>();
  /** Tasks that were taken out and are not done. */
  readonly #takenEntries = new Map<QueuedTask, QueueEntry>();
  #behind = 0;
  #arrivals = 0;

  get length(): number {
    return this.#ready.length - this.#head + this.#behind;
  }

  /** Priority of the task that starts next; -1 if none can. */
  get priority(): number {
    return this.#ready[this.#head]?.task.priority ?? -1;
  }

  push(task: QueuedTask): void {
    this.#arrivals += 1;
    const entry = { task, arrival: this.#arrivals };
    const first = task.key === '' ? undefined : this.#entriesByKey.get(task.key);
    if (first === undefined) {
      if (task.key !== '') this.#entriesByKey.set(task.key, [entry]);
      this.#insert(entry);
    } else {
      first.push(entry);
      this.#behind += 1;
    }
  }

  /** Takes out the next task to start. `done` or `putBack` has to follow. */
  take(): QueuedTask | undefined {
    const entry = this.#ready[this.#head];
    if (entry === undefined) return undefined;
    this.#head += 1;
    // Taken entries keep payloads that no limit counts, so they are dropped once they outnumber the waiting ones.
    if (this.#head * 2 > this.#ready.length) {
      this.#ready = this.#ready.slice(this.#head);
      this.#head = 0;
    }
    this.#takenEntries.set(entry.task, entry);
    return entry.task;
  }

  /** Puts a task that was taken out back in the place that its arrival gave it. */
  putBack(task: QueuedTask): void {
    const entry = this.#takenEntries.get(task);
    if (entry === undefined) return;
    this.#takenEntries.delete(task);
    this.#insert(entry);
  }

  /** Ends a task that was taken out, so that the next one with its key may start. */
  done(task: QueuedTask): void {
    if (this.#takenEntries.delete(task)) this.#release(task.key);
  }

  /** Removes all waiting tasks that match, for good. */
  remove(isTaskMeant: (task: QueuedTask) => boolean): QueuedTask[] {
    const isMeant = ({ task }: QueueEntry): boolean => isTaskMeant(task);
    const ready = this.#ready.slice(this.#head);
    const removed = ready.filter(isMeant);
    this.#ready = ready.filter((entry) => !isMeant(entry));
    this.#head = 0;
    for (const [key, entries] of this.#entriesByKey) {
      const [first, ...behind] = entries;
      const meant = behind.filter(isMeant);
      if (first === undefined || meant.length === 0) continue;
      this.#behind -= meant.length;
      this.#entriesByKey.set(key, [first, ...behind.filter((entry) => !isMeant(entry))]);
      removed.push(...meant);
    }
    for (const { task } of removed) if (this.#entriesByKey.get(task.key)?.[0]?.task === task) this.#release(task.key);
    return removed.map(({ task }) => task);
  }

  /**
   * Removes tasks whose answer nobody waits for any more, since they count against the queue's limits. A task that may
   * soon be asked for again keeps its place.
   */
  removeExpired(nowMs: number): QueuedTask[] {
    return this.length === 0 ? [] : this.remove(({ deadlineMs }) => deadlineMs + expiredMs <= nowMs);
  }

  /** All waiting tasks, beginning with those that may start. */
  all(): QueuedTask[] {
    const behind = [...this.#entriesByKey.values()].flatMap(([, ...entries]) => entries);
    return [...this.#ready.slice(this.#head), ...behind].map(({ task }) => task);
  }

  #release(key: string): void {
    const entries = key === '' ? undefined : this.#entriesByKey.get(key);
    if (entries === undefined) return;
    entries.shift();
    const [next] = entries;
    if (next === undefined) {
      this.#entriesByKey.delete(key);
    } else {
      this.#behind -= 1;
      this.#insert(next);
    }
  }

  #insert(entry: QueueEntry): void {
    let low = this.#head;
    let high = this.#ready.length;
    // Most tasks go to the end: they have the usual priority and arrived last.
    if (high > low && !goesFirst(entry, this.#ready[high - 1] as QueueEntry)) low = high;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (goesFirst(entry, this.#ready[middle] as QueueEntry)) high = middle;
      else low = middle + 1;
    }
    this.#ready.splice(low, 0, entry);
  }
}

function goesFirst(a: QueueEntry, b: QueueEntry): boolean {
  if (a.task.priority !== b.task.priority) return a.task.priority > b.task.priority;
  return a.arrival < b.arrival;
}
