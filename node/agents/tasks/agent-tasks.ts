import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { ReturnCause } from '../../kernel/interface/event.ts';
import type { AgentTasksView } from '../../kernel/interface/views.ts';
import { errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { DeadLetter, TaskResult } from '../../kernel/wire/message.ts';
import { noBytes, reasonBytes, whyIn } from '../../lib/text.ts';
import { agentErrors } from '../model/errors.ts';
import type { StepChanges } from '../model/state-change.ts';
import { isAnswered, isOver, type ResultTable } from './result-table.ts';
import { RunningTasks } from './running-tasks.ts';
import { TaskAnswers } from './task-answers.ts';
import {
  type CancelDone,
  type Cancelled,
  type QueuedTask,
  type RunningTask,
  type StepDraft,
  type TaskClients,
  type TaskHost,
  TaskQueue,
  type TaskRunner,
} from './task-queue.ts';

/**
 * After an unclean takeover, this many tasks write a durable start record first: the task that killed the last instance
 * may be retried.
 */
const probationTasks = 16;
/** Most pending requests to cancel one task. */
const cancelsMax = 64;
const retryMsMin = 100;
const retryMsMax = 60_000;
const outboxRetryMs = 1_000;

interface AgentTasksInit {
  context: Context;
  agent: string;
  instance: TaskHost;
  runner: TaskRunner;
  clients: TaskClients;
}

/**
 * The tasks of one agent at its host, from arrival to answer. Tasks are deduplicated by id, so each takes effect once.
 * After an instance has ended in the middle of a task, each of the next `probationTasks` tasks starts only when a
 * record of its attempt is durable. That counts the attempts of a poison task across crashes and hosts, so that it can
 * be dead-lettered.
 */
export class AgentTasks {
  readonly #context: Context;
  readonly #agent: string;
  readonly #instance: TaskHost;
  readonly #runner: TaskRunner;
  #queue = new TaskQueue();
  readonly #answers: TaskAnswers;
  readonly #confirmation: ConfirmationBatcher;
  readonly #runningTasks = new RunningTasks();
  /** The task whose start is recorded but not durable yet. */
  #heldTask: { task: QueuedTask; sequence: number; tries: number } | undefined;
  /** Number of tasks that are still to start with a durable record, see `probationTasks`. */
  #probationCount = 0;

  constructor({ context, agent, instance, runner, clients }: AgentTasksInit) {
    this.#context = context;
    this.#agent = agent;
    this.#instance = instance;
    this.#runner = runner;
    this.#answers = new TaskAnswers(context, agent, clients);
    this.#confirmation = new ConfirmationBatcher(instance);
  }

  get #results(): ResultTable {
    return this.#instance.results;
  }

  #known({ task }: QueuedTask): TaskResult | undefined {
    return this.#results.known(task, this.#instance.sequence);
  }

  /** The id of the running task or, if there is none, of the next one. */
  get current(): string | undefined {
    return (this.#runningTasks.first?.task ?? this.#heldTask?.task ?? this.#queue.all()[0])?.task;
  }

  get length(): number {
    return this.#queue.length + this.#runningTasks.count + (this.#heldTask === undefined ? 0 : 1);
  }

  /** Whether the agent is idle, about to start a task, or running one. */
  get activity(): 'idle' | 'starting' | 'running' {
    if (this.#runningTasks.count > 0) return 'running';
    return this.#heldTask === undefined ? 'idle' : 'starting';
  }

  /** Continues from the replicas' state. `wasIdle`: the previous instance is known to have ended between tasks. */
  restore(wasIdle: boolean): void {
    this.#probationCount = wasIdle ? 0 : probationTasks;
  }

  // ---- from arrival to begin ----

  /** Whether the same node asked for the task before and has no answer yet. */
  readonly isAsked = (task: QueuedTask): boolean => this.#answers.isAsked(task);

  submit(task: QueuedTask): void {
    if (this.isAsked(task)) return;
    const known = this.#known(task);
    const isDone = known !== undefined && isAnswered(task, known) && !this.#isRetrying(task);
    const full = this.#answers.whatIsFull(task, isDone);
    if (full !== undefined) {
      const afterMs = retryAfterMs(this.length, this.#runningTasks.meanTaskMs);
      return this.#answers.turnAway(task, { ...full, retryAfterMs: afterMs });
    }
    // The client is slowed before the code runs: afterwards the task may have changed outside systems.
    const isNew = task.kind.type === 'client' && known === undefined && task.wasAdmitted !== true && task.retry === '';
    const backlog = isNew ? this.#instance.whatFillsOutbox() : undefined;
    if (backlog !== undefined) return this.#answers.turnAway(task, { ...backlog, retryAfterMs: outboxRetryMs });
    const payload = task.retry === '' ? task.payload : known?.aside?.payload;
    if (payload === undefined && !isDone) {
      // A deposed host may not know the task, so a quorum of the replicas first confirms that this node is still the
      // host.
      this.#instance.confirm(
        () => this.#answers.refuse(task, 'taskUnknown'),
        () => this.refuse(task),
      );
      return;
    }
    const queued = { ...task, payload: payload ?? noBytes };
    this.#answers.ask(queued);
    if (isDone) this.#answerAgain(queued, known);
    else this.#queue.push(queued);
    this.#recall(false);
    this.pump();
  }

  /**
   * Answers a duplicate task with its stored result. This agent may have been deleted or replaced by now, and a client
   * may reuse the id for the next agent of that name. So a quorum first confirms the host, unless the answer waits for
   * the step to become durable anyway. No client can choose an id with `~`.
   */
  #answerAgain(task: QueuedTask, known: TaskResult): void {
    const { sequence } = known;
    if (task.kind.type !== 'client' || sequence > this.#instance.durableSequence())
      return this.#answers.await(task, known);
    this.#confirmation.await((isConfirmed) =>
      isConfirmed ? this.#answers.answer(task, known) : this.#answers.giveBack(task),
    );
  }

  /** Whether this retry is in progress for another node. Its record looks like that of a retry that has failed. */
  #isRetrying({ task, retry }: QueuedTask): boolean {
    if (retry === '') return false;
    const open = [this.#heldTask?.task, this.running(task), ...this.#queue.all()];
    return open.some((other) => other?.task === task && other.retry === retry);
  }

  /** Refuses a task that this instance does not run; it can be sent again. */
  refuse(task: QueuedTask): void {
    this.#answers.refuse(task, 'agentNotReady');
  }

  /** Ends a task without running the code, in a step like any other. */
  endUnrun(task: QueuedTask, ok: boolean, value: Uint8Array, changes?: StepChanges): void {
    if (this.isAsked(task)) return;
    this.#answers.ask(task);
    this.#record({ task: task.task, ok, value }, [task], changes);
  }

  /** Answers a request with the result of a step that is recorded already, once that is durable. */
  answerWith(task: QueuedTask, result: TaskResult): void {
    if (this.isAsked(task)) return;
    this.#answers.ask(task);
    this.#answers.await(task, result);
  }

  /** Starts all tasks that can start now. */
  pump(): void {
    while (this.#runningTasks.hasCapacity(this.#context.nowMs) && this.#instance.mayBegin()) {
      if (this.#heldTask !== undefined && !this.#beginHeld(this.#heldTask)) return;
      const task = this.#queue.take();
      if (task === undefined) return;
      const became = this.#begin(task);
      if (became === 'over') this.#queue.done(task);
      else if (became === 'waits') return this.#queue.putBack(task);
      else if (became === 'held') return;
    }
  }

  /**
   * Starts a task. `over`: it has its answer, or no longer needs one; `held`: its start record is not durable yet;
   * `waits`: the running tasks have to end first.
   */
  #begin(task: QueuedTask): 'over' | 'begun' | 'held' | 'waits' {
    const known = this.#known(task);
    if (known !== undefined && isAnswered(task, known)) {
      this.#answers.await(task, known);
      return 'over';
    }
    // A client may replace an expired id, so the refusal must not overtake an attempt that still runs.
    if (known === undefined && this.running(task.task) === undefined && this.#results.isExpired(task.task)) {
      this.#answers.giveBack(task, 'idExpired');
      return 'over';
    }
    if (task.deadlineMs <= this.#context.nowMs || (task.retry === '' && !this.#instance.isWanted(task))) {
      this.#answers.drop(task);
      return 'over';
    }
    if (task.follows !== undefined && this.#results.known(task.follows, this.#instance.sequence)?.ok !== true) {
      // Its sender repeats both, or has given up the earlier one and repeats this one alone.
      this.#answers.turnAway(task, { retryAfterMs: retryMsMin });
      return 'over';
    }
    // Two nodes may have asked for the same task.
    if (this.running(task.task) !== undefined) return 'waits';
    const isAlone = this.#probationCount > 0 || known !== undefined || !this.#runner.joins(task);
    if (isAlone && this.#runningTasks.count > 0) return 'waits';
    if (this.#probationCount === 0 && known === undefined) {
      this.#run(task, 0, isAlone);
      return 'begun';
    }
    const recorded = known?.tries ?? 0;
    const tries = recorded > 0 && recorded === task.wasInterrupted?.tries ? recorded - 1 : recorded;
    if (task.retry !== '' && known?.aside !== undefined) {
      // The record names the retry request: even if this host fails, no other one makes a second attempt for it.
      this.#hold(task, 0, { ...known.aside, retriedBy: task.retry });
    } else if (tries < limits.taskAttemptsMax) this.#hold(task, tries + 1);
    else {
      this.#deadLetter(task, tries, 'the process or thread of the agent ended each time before the task was done');
      return 'over';
    }
    return 'held';
  }

  /** Records that the task is about to start. It starts once that record is durable. */
  #hold(task: QueuedTask, tries: number, aside?: DeadLetter): void {
    task.wasInterrupted = undefined;
    const begun = aside === undefined ? { tries } : { aside, ...this.#contentOf(task) };
    const { sequence } = this.#instance.recordTask({ task: task.task, ok: false, value: noBytes, ...begun });
    this.#heldTask = { task, sequence, tries };
  }

  /**
   * Starts the held task once its record is durable. Returns true if the task has expired instead, so that the next one
   * can start.
   */
  #beginHeld({ task, sequence, tries }: { task: QueuedTask; sequence: number; tries: number }): boolean {
    if (sequence > this.#instance.durableSequence()) return false;
    this.#heldTask = undefined;
    if (task.deadlineMs > this.#context.nowMs) {
      this.#run(task, tries, true);
      return false;
    }
    // The task never started, so the recorded attempt is revoked.
    if (task.retry === '') this.#instance.recordTask({ task: task.task, ok: false, value: noBytes, tries: tries - 1 });
    this.#answers.drop(task);
    this.#queue.done(task);
    return true;
  }

  #run(task: QueuedTask, tries: number, isAlone: boolean): void {
    this.#runningTasks.add(task, tries, isAlone, this.#context.nowMs);
    this.#runner.run(task);
  }

  // ---- from begin to end ----

  /** A task that the code was given, by its id. */
  running(id: string): QueuedTask | undefined {
    return this.#runningTasks.get(id)?.task;
  }

  /** Ends a task that the code has done or refused. Its changes and its result become part of the state in one step. */
  onRan(id: string, ok: boolean, value: Uint8Array, changes?: StepChanges): void {
    const { first } = this.#runningTasks;
    const ran = this.#runningTasks.end(id, this.#context.nowMs);
    if (ran === undefined) return;
    this.#probationCount = Math.max(0, this.#probationCount - 1);
    const cancelled = !ok && ran.cancels.length > 0;
    this.#end(ran, { task: id, ok, value, ...(cancelled && { cancelled }) }, changes);
    this.#cancelFirst(first);
    this.#recall(false);
  }

  /**
   * True if the code refused the task only because the default time limit had passed. That counts as a failed attempt,
   * not as the task's answer.
   */
  isGivenUp(id: string, value: Uint8Array): boolean {
    const running = this.#runningTasks.get(id);
    return running !== undefined && !running.hasOwnTime && whyIn(value).late;
  }

  /** Fails a task whose outcome cannot be stored; the code that ran it has ended. */
  onUnkept(id: string, why: string): void {
    this.onRan(id, false, reasonBytes(why));
    this.#takeBackAll();
    this.pump();
  }

  /**
   * The code has crashed during a task. The task is retried, unless that has happened too often. `innocent`: the
   * task did not cause the crash, so the attempt does not count. The tasks behind it had not started.
   */
  onFailed(reason: string, innocent = false): void {
    const [failed, ...behind] = this.#runningTasks.takeAll();
    if (failed === undefined) return;
    const countsAsAttempt = !innocent || failed.cancels.length > 0;
    const returned = countsAsAttempt ? behind : [failed, ...behind];
    this.#putBack(returned);
    if (countsAsAttempt) this.#endAttempt(failed, reason);
    this.#cancelReturned(returned);
  }

  #endAttempt(failed: RunningTask, reason: string): void {
    const { task } = failed;
    const id = task.task;
    task.failures = (task.failures ?? 0) + 1;
    // The record that was made before the start counts this attempt already.
    const tries = failed.tries === 0 ? (this.#results.get(id)?.tries ?? 0) + 1 : failed.tries;
    if (failed.cancels.length > 0) {
      this.#end(failed, { task: id, ok: false, value: reasonBytes(reason), cancelled: true });
    } else if (task.retry !== '' || task.failures >= limits.taskFailuresMax) {
      this.#deadLetter(task, (this.#results.get(id)?.aside?.tries ?? tries - 1) + 1, reason);
      this.#queue.done(task);
    } else {
      this.#queue.putBack(task);
      if (failed.tries === 0) this.#instance.recordTask({ task: id, ok: false, value: noBytes, tries });
    }
  }

  /** The code returned these tasks without starting them. */
  onReturned(ids: readonly string[], cause: ReturnCause): void {
    const { first } = this.#runningTasks;
    const returned = this.#runningTasks.giveBack(ids, cause, this.#context.nowMs);
    this.#putBack(returned);
    this.#cancelReturned(returned);
    this.#cancelFirst(first);
    this.pump();
  }

  /** The code gets no more requests: all tasks that it was given go back to the queue. */
  onStopped(): void {
    this.#takeBackAll();
    this.pump();
  }

  #takeBackAll(): void {
    const returned = this.#runningTasks.takeAll();
    this.#putBack(returned);
    this.#cancelReturned(returned);
  }

  #putBack(given: readonly RunningTask[]): void {
    for (const { task, tries } of given) {
      this.#queue.putBack(task);
      if (tries > 0) this.#instance.recordTask({ task: task.task, ok: false, value: noBytes, tries: tries - 1 });
    }
  }

  #end(ended: RunningTask, step: StepDraft, changes?: StepChanges): void {
    const result = this.#record({ ...step, ...this.#contentOf(ended.task) }, [ended.task], changes);
    this.#queue.done(ended.task);
    this.#answerCancels(ended, result);
  }

  /** What is stored of the task with its result. An operator's retry has no hash, so the known one is kept. */
  #contentOf({ task, retry, contentHash, settledBelow }: QueuedTask): Pick<StepDraft, 'contentHash' | 'settledBelow'> {
    const hash = retry === '' ? contentHash : (contentHash ?? this.#results.get(task)?.contentHash);
    return { ...(hash !== undefined && { contentHash: hash }), ...(settledBelow !== undefined && { settledBelow }) };
  }

  #deadLetter(task: QueuedTask, tries: number, reason: string): void {
    const { key, priority, payload } = task;
    const shortReason = reason.slice(0, limits.reasonLengthMax);
    // An operator's retry does not name the agent that waits for the answer.
    const answerTo = task.answerTo ?? this.#results.get(task.task)?.aside?.answerTo;
    const waits = answerTo !== undefined && { answerTo };
    const aside = { payload, key, priority, tries, reason: shortReason, retriedBy: task.retry, ...waits };
    // The record names only the last retry, so a request for this one must not wait behind another.
    const isSame = (other: QueuedTask): boolean => other.task === task.task && other.retry === task.retry;
    const answered = task.retry === '' ? [task] : [task, ...this.#queue.remove(isSame)];
    const step = { task: task.task, ok: false, value: noBytes, aside, ...this.#contentOf(task) };
    this.#record(step, answered);
    this.reportDeadLetter(task.task, tries, shortReason);
  }

  reportDeadLetter(task: string, tries: number, reason: string): void {
    const agent = this.#agent;
    const text = `task ${task} of ${agent} was dead-lettered after ${tries} tries: ${reason}`;
    reportLocally(this.#context, 'taskSetAside', text, { agent, task, tries, reason });
  }

  /** Passes a running task's progress value on to the nodes that asked for progress. */
  onProgress(id: string, value: Uint8Array): void {
    const running = this.#runningTasks.get(id);
    if (running === undefined) return;
    running.progressCount += 1;
    this.#answers.progress(running.task, running.progressCount, value);
  }

  // ---- answers ----

  /** Records a step that answers these tasks. */
  #record(step: StepDraft, tasks: readonly QueuedTask[], changes?: StepChanges): TaskResult {
    const result = this.#instance.recordTask(step, changes);
    for (const task of tasks) this.#answers.awaitNew(task, result);
    return result;
  }

  /** Calls `done` once a majority of the replicas has the step and this host may acknowledge it. */
  afterStep(sequence: number, done: () => void): void {
    this.#answers.afterStep(sequence, done);
  }

  /** Answers all tasks whose steps are durable on a majority of the replicas. */
  acknowledge(durableSequence: number): void {
    this.#answers.acknowledge(durableSequence);
  }

  // ---- operators ----

  /** Cancels a task that waits here or elsewhere, is dead-lettered, or runs, if its code lets it. */
  cancel(id: string, done: CancelDone, waitsElsewhere = false): void {
    this.#cancel(id, done, waitsElsewhere);
    this.pump();
  }

  #cancel(id: string, done: CancelDone, waitsElsewhere: boolean): void {
    const known = this.#results.get(id);
    if (known !== undefined && isOver(known)) {
      const over: Cancelled = { ok: false, error: agentErrors.taskOver({ agent: this.#agent, task: id }) };
      return this.answerCancel(known, done, known.cancelled === true ? { ok: true, was: 'cancelled' } : over);
    }
    // The code that merges a branch was not told to leave this task out, so its effect may be about to count.
    if (this.#runningTasks.first?.task.merge?.hasDone(id)) return this.#refuseCancels([done]);
    const running = this.#runningTasks.get(id);
    if (running === undefined) this.#cancelWaiting(id, known?.aside !== undefined, done, waitsElsewhere);
    else this.#cancelRunning(running, done);
  }

  /** A task that is behind another one is recalled first. */
  #cancelRunning(running: RunningTask, done: CancelDone): void {
    if (running.cancels.length >= cancelsMax) {
      const what = `requests to cancel task "${running.task.task}"`;
      return done({ ok: false, error: errors.backlogFull({ what, max: cancelsMax }) });
    }
    running.cancels.push(done);
    if (running === this.#runningTasks.first) this.#runner.cancel(running.task);
    else this.#recall(true);
  }

  #cancelWaiting(id: string, isDeadLetter: boolean, done: CancelDone, waitsElsewhere: boolean): void {
    const waiting = this.#takeWaiting(id);
    if (waiting.length === 0 && !isDeadLetter && !waitsElsewhere) {
      const error = agentErrors.taskUnknown({ agent: this.#agent, task: id });
      return this.#instance.confirm(
        () => done({ ok: false, error }),
        () => this.#refuseCancels([done]),
      );
    }
    const step = { task: id, ok: false, value: reasonBytes('it was cancelled'), cancelled: true };
    const result = this.#record(step, waiting);
    this.answerCancel(result, done, { ok: true, was: isDeadLetter ? 'setAside' : 'waiting' });
  }

  /** Tells the code to cancel the task that is first now: it could not be told before the task had started. */
  #cancelFirst(before: RunningTask | undefined): void {
    const { first } = this.#runningTasks;
    if (first !== undefined && first !== before && first.cancels.length > 0) this.#runner.cancel(first.task);
  }

  /** Cancels the tasks that have come back and have cancel requests. */
  #cancelReturned(returned: readonly RunningTask[]): void {
    for (const { task, cancels } of returned) for (const done of cancels) this.#cancel(task.task, done, false);
  }

  /** Answers the cancel requests of a task that has ended. `result`: its last step. */
  #answerCancels({ task, cancels }: RunningTask, result: TaskResult): void {
    if (cancels.length === 0) return;
    const error = agentErrors.taskOver({ agent: this.#agent, task: task.task });
    const cancelled: Cancelled = result.cancelled === true ? { ok: true, was: 'running' } : { ok: false, error };
    for (const done of cancels) this.answerCancel(result, done, cancelled);
  }

  /** Answers once the step is durable. If this host ends first, a refusal makes the entry node ask again. */
  answerCancel(result: TaskResult, done: CancelDone, answer: Cancelled): void {
    const refuse = (): void => this.#refuseCancels([done]);
    this.#answers.afterStep(result.sequence, () => done(answer), refuse);
  }

  #refuseCancels(cancels: readonly CancelDone[]): void {
    if (cancels.length === 0) return;
    const error = errors.agentNotReady({ agent: this.#agent });
    for (const done of cancels) done({ ok: false, error });
  }

  #recall(isWanted: boolean): void {
    const { nowMs } = this.#context;
    if (this.#runningTasks.takeRecall(isWanted, this.#queue.priority, nowMs)) this.#runner.recall();
  }

  #takeWaiting(id: string): QueuedTask[] {
    const waiting = this.#queue.remove(({ task }) => task === id);
    if (this.#heldTask?.task.task !== id) return waiting;
    const { task } = this.#heldTask;
    this.#queue.done(task);
    this.#heldTask = undefined;
    return [...waiting, task];
  }

  view(): Omit<AgentTasksView, 'setAside' | 'setAsideCount'> {
    const waiting = [...(this.#heldTask === undefined ? [] : [this.#heldTask.task]), ...this.#queue.all()];
    const { nowMs } = this.#context;
    const [running, ...behind] = this.#runningTasks.all;
    const all = [...behind.map(({ task }) => task), ...waiting];
    return {
      running: running && { task: running.task.task, forMs: Math.round(nowMs - running.sinceMs) },
      waiting: all.length,
      first: all.slice(0, limits.tasksListedMax).map(({ task, priority, key }) => ({ task, priority, key })),
      meanTaskMs: Math.round(this.#runningTasks.meanTaskMs * 100) / 100,
    };
  }

  // ---- time and end ----

  /**
   * Called often: recalls the tasks behind one that takes long or before a more
   * urgent one.
   */
  look(): void {
    this.#recall(false);
  }

  tick(): void {
    for (const task of this.#queue.removeExpired(this.#context.nowMs)) this.#answers.drop(task);
  }

  /** Gives up all unanswered tasks and returns them for the agent's next instance or host. */
  end(): QueuedTask[] {
    const running = this.#runningTasks.takeAll();
    const begun = [...running, ...(this.#heldTask === undefined ? [] : [this.#heldTask])];
    for (const { task, tries } of begun) task.wasInterrupted = { tries };
    const tasks = [...this.#answers.end(), ...begun.map(({ task }) => task), ...this.#queue.all()];
    for (const task of tasks) task.wasAdmitted = true;
    this.#heldTask = undefined;
    // The instance may continue later. In a new queue no key is blocked by a task that nobody runs.
    this.#queue = new TaskQueue();
    this.#refuseCancels(running.flatMap(({ cancels }) => cancels));
    return tasks;
  }
}

/**
 * Time after which a client may send another task when `count` tasks wait that take `meanTaskMs` each: half of them
 * should be done by then. Between 100 ms and 60 s.
 */
function retryAfterMs(count: number, meanTaskMs: number): number {
  const ms = Math.round((count / 2) * meanTaskMs);
  return Math.min(retryMsMax, Math.max(retryMsMin, ms));
}

/**
 * Batches the quorum round trips that confirm the host, as Raft batches ReadIndex requests. An answer needs a round
 * that began after its task arrived, so tasks that arrive during one round share the next. The caller limits their
 * number.
 */
export class ConfirmationBatcher {
  readonly #host: Pick<TaskHost, 'confirm'>;
  #waiting: ((isConfirmed: boolean) => void)[] = [];
  #isInFlight = false;

  constructor(host: Pick<TaskHost, 'confirm'>) {
    this.#host = host;
  }

  await(done: (isConfirmed: boolean) => void): void {
    this.#waiting.push(done);
    if (!this.#isInFlight) this.#begin();
  }

  #begin(): void {
    const batch = this.#waiting;
    this.#waiting = [];
    this.#isInFlight = batch.length > 0;
    if (!this.#isInFlight) return;
    const end = (isConfirmed: boolean): void => {
      for (const done of batch) done(isConfirmed);
      this.#begin();
    };
    this.#host.confirm(
      () => end(true),
      () => end(false),
    );
  }
}
