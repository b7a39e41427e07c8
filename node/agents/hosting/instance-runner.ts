import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { EffectOf } from '../../kernel/interface/effect.ts';
import { limits } from '../../kernel/model/settings.ts';
import { noRows, rowsUnder } from '../../lib/rows/rows.ts';
import { joined, whyIn } from '../../lib/text.ts';
import { isLocalCode, isThread } from '../model/agent-type.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import type { VersionChange } from '../model/rollout.ts';
import { spaces } from '../model/row-spaces.ts';
import { kindOf } from '../model/task.ts';
import type { QueuedTask, StepDraft, TaskRunner } from '../tasks/task-queue.ts';
import type { AgentHistory } from './agent-history.ts';
import type { Assignment, InstanceEvents } from './assignment.ts';
import { DraftRows } from './draft-rows.ts';
import { Restarts } from './restarts.ts';
import { noStoreIfAutonomous, StoreDrafts } from './store-drafts.ts';

/** The instance whose code is executed. */
export interface CodeHost {
  /** The name of the instance: see `instanceName`. */
  readonly name: string;
  /** The assignment of the current epoch. */
  readonly assignment: Assignment;
  /** The id of the running task or, if there is none, of the next one. */
  readonly currentTask: string | undefined;
  readonly history: Pick<AgentHistory, 'rows' | 'isLost'>;
}

/** The runner of an instance's code, as the core sees it: whether it is ready, and how often it failed. */
export class InstanceRunner implements TaskRunner {
  readonly #context: Context;
  readonly #instance: CodeHost;
  readonly #leader: Pick<InstanceEvents, 'relinquish' | 'reportHealth'>;
  readonly #restarts: Restarts;
  /** Counts refused tasks while a new version of the code is watched. */
  readonly refusals: Refusals;
  /** The rows of the running code, if that is part of the node's program. */
  #rows: DraftRows | undefined;
  /** What other code has written to its `store`, and no step has yet. */
  #drafts = new StoreDrafts(noRows);
  #isReady = false;
  #starts = 0;
  /** The epoch in which the running code was started. */
  #startEpoch: number | undefined;
  /** The epoch by which the runner knows the running code now. */
  #runnerEpoch: number | undefined;
  /** The turn of the outbox in which the code was last started or stopped. */
  #orderTurn: number | undefined;
  /** The agent is sealed, or a branch of it runs here, so the agent's own code is stopped. */
  #isSuspended = false;
  /** See `whyPaused`. Kept apart from `#isSuspended`, since the end of a seal must not end a pause. */
  isPaused = false;
  /** Why this node cannot run the agent. Repeated to the leader until another epoch begins. */
  #givenUp: string | undefined;

  constructor(
    context: Context,
    { isWatched }: Pick<Assignment, 'isWatched'>,
    instance: CodeHost,
    leader: Pick<InstanceEvents, 'relinquish' | 'reportHealth'>,
  ) {
    this.#context = context;
    this.#instance = instance;
    this.#leader = leader;
    const now = () => ({ agent: instance.name, epoch: instance.assignment.epoch });
    this.#restarts = new Restarts(
      (failures) => leader.reportHealth({ type: 'crashReport', body: { ...now(), ...failures } }),
      isWatched,
    );
    this.refusals = new Refusals(
      (refused) => leader.reportHealth({ type: 'refusing', body: { ...now(), ...refused } }),
      () => instance.currentTask,
      isWatched,
    );
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  get drafts(): StoreDrafts {
    return this.#drafts;
  }

  /** How often the code was started. */
  get starts(): number {
    return this.#starts;
  }

  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /** The code may take steps. */
  get mayRun(): boolean {
    return !this.#isSuspended && !this.isPaused;
  }

  /** Built-in code starts in a pause as well, because it answers the queries about runs. */
  get mayStart(): boolean {
    return !this.#isSuspended && (!this.isPaused || nodeCodeOf(this.#assignment.source) !== undefined);
  }

  /** The epoch by which the runner knows the running code. */
  get epoch(): number {
    return this.#runnerEpoch ?? this.#assignment.epoch;
  }

  /** Starts the code from a state or, if undefined, with `init`. `change`: another version wrote the state. */
  start(from: (() => Uint8Array[]) | undefined, change: VersionChange | undefined): void {
    this.#isReady = false;
    if (!this.mayStart) return;
    this.#starts += 1;
    this.#orderTurn = this.#context.out.turn;
    const { agent, agentType, epoch, source, interpreter, container, isolation, version, branch } = this.#assignment;
    this.#startEpoch = epoch;
    this.#runnerEpoch = epoch;
    const ofBranch = branch && { identity: { agent, epoch: branch.base.epoch } };
    const { remote, target } = this.#assignment;
    const runtime = { source, interpreter, container, isolation, version, change, ...(remote && { remote, target }) };
    const { stateChunkBytes } = this.#context.settings;
    const state = startedFrom(from?.(), isLocalCode(runtime) ? stateChunkBytes : Number.POSITIVE_INFINITY);
    this.#rows?.end();
    this.#rows = nodeCodeOf(source) === undefined ? undefined : new DraftRows(this.#instance.history);
    const isAutonomous = branch !== undefined || this.#assignment.partition === 'autonomous';
    const recorded = rowsUnder(this.#instance.history.rows, spaces.own);
    this.#drafts = new StoreDrafts(recorded, isAutonomous ? noStoreIfAutonomous : undefined);
    this.#context.out.push({
      type: 'startAgent',
      agent: this.#instance.name,
      agentType,
      epoch,
      ...runtime,
      ...state,
      ...ofBranch,
      ...(this.#rows && { rows: this.#rows }),
      ...(this.isPaused && { isPaused: true }),
    });
  }

  onStarted(): void {
    this.#isReady = true;
    this.#restarts.started(this.#context.nowMs);
  }

  run({ task, payload, deadlineMs, merge, trace, span }: QueuedTask): void {
    // The task may be done already, with its result in the rows that could not be read.
    if (this.#instance.history.isLost) return;
    const what = merge === undefined ? { payload } : { payload: merge.payload(), merges: true };
    this.#context.out.push({ type: 'runTask', ...this.#who, task, deadlineMs, ...what, ...(trace && { trace, span }) });
    this.refusals.begun();
  }

  /**
   * The task before may cancel the timer, and a merge replaces the state: neither may be in the runner's queue with
   * other tasks.
   */
  joins({ kind, merge }: QueuedTask): boolean {
    return isThread(this.#assignment) && kind.type !== 'timer' && merge === undefined;
  }

  /** Asks the runner to return the tasks that the code has not begun. */
  recall(): void {
    this.#context.out.push({ type: 'recallTasks', ...this.#who });
  }

  cancel({ task }: QueuedTask): void {
    this.#context.out.push({ type: 'cancelTask', ...this.#who, task });
  }

  get #assignment(): Assignment {
    return this.#instance.assignment;
  }

  get #who(): { agent: string; epoch: number } {
    return { agent: this.#instance.name, epoch: this.epoch };
  }

  /** Answers a read of the code. Returns false if the bytes are no call. */
  answerStore(task: string, call: Uint8Array): boolean {
    const answer = this.#drafts.answer(task, call);
    // Rows that could not be read look like rows that do not exist.
    if (answer !== undefined && !this.#instance.history.isLost)
      this.#context.out.push({ type: 'storeAnswer', ...this.#who, task, answer });
    return answer !== undefined;
  }

  /** All writes of a task that has ended, of which `last` came with its result; or why they cannot be kept. */
  writesOf(task: string, ok: boolean, last: Uint8Array | undefined): Uint8Array | string | undefined {
    if (this.#rows !== undefined) return ok ? last : undefined;
    const writes = ok ? (this.#drafts.complete(task, last) ?? this.#drafts.take(task)) : undefined;
    this.#drafts.drop(task);
    return writes;
  }

  /** The writes that the code has reported with a task are part of a step now. */
  onRowsRecorded(): void {
    this.#rows?.onRecorded();
  }

  stop(): void {
    this.#rows?.end();
    this.#orderTurn = this.#context.out.turn;
    this.#isReady = false;
    this.#context.out.push({ type: 'stopAgent', ...this.#who });
  }

  /** Continues the running code in the current epoch. The code sees the new epoch from its next task on. */
  renew(): void {
    const agent = this.#instance.name;
    const { epoch } = this.#assignment;
    this.#context.out.push({ type: 'renewAgent', agent, from: this.epoch, epoch });
    this.#runnerEpoch = epoch;
  }

  /**
   * Whether an event of that epoch comes from the running code. After a change of epoch, events of the previous one may
   * still arrive. Until the host has run an order to start or stop, all events are those of the previous code.
   */
  isOf(epoch: number): boolean {
    if (this.#orderTurn === this.#context.out.turn) return false;
    const now = this.#assignment.epoch;
    return epoch <= now && epoch >= (this.#startEpoch ?? now);
  }

  suspend(): void {
    this.#isSuspended = true;
    this.stop();
  }

  resume(): void {
    this.#isSuspended = false;
  }

  /**
   * Handles the loss of the running code. Returns the time until the restart, ms; undefined after too many failures on
   * this node. `inTask`: the code was running a task.
   */
  onFailed(reason: string, innocent: boolean, inTask: boolean): number | undefined {
    const agent = this.#instance.name;
    const { epoch } = this.#assignment;
    const text = `${agent} failed on ${this.#context.profile.name}: ${reason}`;
    reportLocally(this.#context, 'agentFailed', text, { agent, epoch, reason });
    this.#isReady = false;
    if (!innocent && inTask) this.refusals.failed(reason);
    return innocent ? 0 : this.#restarts.failed(reason, inTask, this.#context.nowMs);
  }

  /** Whether the code has to be restarted now. Returns true once per restart. */
  takeDue(): boolean {
    return this.#restarts.takeDue(this.#context.nowMs);
  }

  giveUp(reason: string): void {
    this.#givenUp = reason.slice(0, limits.reasonLengthMax);
    this.repeatRelinquish();
  }

  /** Repeats to the leader that this node cannot run the agent, if so. */
  repeatRelinquish(): void {
    if (this.#givenUp === undefined) return;
    this.#leader.relinquish(this.#instance.name, this.#assignment.epoch, this.#givenUp);
  }

  /** Reports to the leader: crashes or the recovery from them, and refused tasks of a new version. */
  sendReports(): void {
    this.refusals.sendReport();
    this.#restarts.sendReport(this.#context.nowMs);
  }

  /** The log says whether the agent is in a crash loop. */
  onCrashLoop(isFailing: boolean): void {
    this.#restarts.isInCrashLoop = isFailing;
  }

  onWell(): void {
    this.#restarts.proven();
  }
}

/** The state in the `startAgent` effect: in one piece up to `wholeBytesMax` bytes, else in several. */
function startedFrom(
  views: readonly Uint8Array[] | undefined,
  wholeBytesMax: number,
): Pick<EffectOf<'startAgent'>, 'state' | 'more'> {
  if (views === undefined) return { state: undefined };
  const bytes = views.reduce((sum, { byteLength }) => sum + byteLength, 0);
  const [first, ...more] = views;
  return first === undefined || bytes <= wholeBytesMax ? { state: joined(views) } : { state: first, more };
}

/** A report for the leader about the tasks of a new version. */
export interface Refused {
  /** Failed attempts: the task was refused, or the code crashed while it ran. */
  refused: number;
  /** The new version has completed a task. */
  done: boolean;
  /** The reason of the last failed attempt. */
  reason: string;
  /** The task that runs now or comes next, as long as the new version has completed none. */
  task?: string;
}

/** Counts the failed tasks of a new version since its instance began. Nothing is reported before the first task. */
export class Refusals {
  readonly #report: (refused: Refused) => void;
  /** The running task or, if there is none, the next one. */
  readonly #task: () => string | undefined;
  #isWatched: boolean;
  #hasReported = false;
  #refusedCount = 0;
  #hasSucceeded = false;
  #reason = '';

  constructor(report: (refused: Refused) => void, task: () => string | undefined, isWatched = false) {
    this.#report = report;
    this.#task = task;
    this.#isWatched = isWatched;
  }

  /** A task has begun. Until the first one succeeds, the leader is told and waits for its end. */
  begun(): void {
    if (!this.#hasSucceeded) this.sendReport();
  }

  /** Counts the task that the step ends, if it ends one. Returns the step unchanged. */
  noted(step: StepDraft): StepDraft {
    const { task, ok, value, tries, aside, cancelled } = step;
    const isEnd = tries === undefined && aside === undefined && cancelled !== true && kindOf(task).type !== 'merge';
    if (!this.#isWatched || this.#hasSucceeded || !isEnd) return step;
    if (ok) this.#hasSucceeded = true;
    else this.failed(whyIn(value).reason);
    this.sendReport();
    return step;
  }

  /** Counts a failed attempt. */
  failed(reason: string): void {
    this.#refusedCount += 1;
    this.#reason = reason.slice(0, limits.reasonLengthMax);
  }

  /** Sends the report again: an earlier one may be lost, and a new leader has none. */
  sendReport(): void {
    if (!this.#isWatched) return;
    const task = this.#hasSucceeded ? undefined : this.#task();
    this.#hasReported ||= task !== undefined || this.#refusedCount > 0;
    if (!this.#hasReported) return;
    const report = { refused: this.#refusedCount, done: this.#hasSucceeded, reason: this.#reason };
    this.#report(task === undefined ? report : { ...report, task });
  }

  /** The leader no longer watches the version. */
  end(): void {
    this.#isWatched = false;
  }
}
