import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { ReturnCause } from '../../kernel/interface/event.ts';
import type { AgentTasksView } from '../../kernel/interface/views.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { MessageOf, NodeId, TaskResult, TraceContext } from '../../kernel/wire/message.ts';
import { noBytes, reasonBytes, toBytes, whyIn } from '../../lib/text.ts';
import { isThread } from '../model/agent-type.ts';
import type { Delivery, StateSize } from '../model/inspection.ts';
import { isEmpty, type Mailbox } from '../model/mailbox.ts';
import type { Migration } from '../model/migration.ts';
import { changeFor, isRollback, type VersionChange } from '../model/rollout.ts';
import {
  type StatePart,
  type StateUpdate,
  type StepChanges,
  stateBytesMaxOf,
  whatIsTooLarge,
} from '../model/state-change.ts';
import type { ReplicaStore, StoredStep } from '../replication/replica-store.ts';
import { Replication } from '../replication/replication.ts';
import {
  type RecoveredState,
  type RunningState,
  StateRecovery,
  type StateRecoveryInit,
} from '../replication/state-recovery.ts';
import { AgentTasks } from '../tasks/agent-tasks.ts';
import { Mail, type MailHost } from '../tasks/mail.ts';
import { MailboxFull } from '../tasks/mailbox-capacity.ts';
import { ResultAges } from '../tasks/result-table.ts';
import { howToTake } from '../tasks/task-answers.ts';
import type { Cancelled, QueuedTask, StepDraft, TaskHost } from '../tasks/task-queue.ts';
import { AgentHistory } from './agent-history.ts';
import { lengthOfChunks, StateChunks, StateSizeWarning } from './agent-state.ts';
import { type Assignment, type HistoryRules, type InstanceEvents, isSameWork, nameOf, rulesOf } from './assignment.ts';
import { BranchMerges, type MergeHost } from './branch-merges.ts';
import { Closure } from './closure.ts';
import { Handover, WindDown } from './handover.ts';
import { type CodeHost, InstanceRunner } from './instance-runner.ts';
import { MoveSeal, type SealHost } from './move-seal.ts';
import { StateHistory, type StateRead, StateReads } from './state-reads.ts';

const unacknowledgedMax = 256;
/** A step that ends no task. */
const taskless: StepDraft = { task: '', ok: true, value: noBytes };

/**
 * The phase of an instance within its epoch. `sealing`: it recovers the state from the previous replicas. `starting`:
 * the first code is about to run. `copying`: its replicas get the state. `active`: the log made the epoch active, so
 * the instance acknowledges tasks. `ended`: it does nothing any more.
 */
type Phase = 'sealing' | 'starting' | 'copying' | 'active' | 'ended';

/** The parts of an instance that belong to one epoch. */
interface Epoch {
  readonly assignment: Assignment;
  readonly replication: Replication;
  readonly reads: StateReads;
  /** Prepares a planned move to another host. */
  readonly handover: Handover;
  /** Recovers the state of earlier epochs; undefined for a new agent. */
  recovery: StateRecovery | undefined;
}

/** A runner's report of a task that has ended. */
interface Ran {
  task: string;
  ok: boolean;
  value: Uint8Array;
  update: StateUpdate;
  /** Messages and timers of the task, as its code returned them. */
  outputs: Uint8Array | undefined;
  /** Context of the span in which the code ran, if this node records traces. */
  trace?: TraceContext | undefined;
}

/**
 * One agent on its host. It seals the previous replicas, starts from the newest state that they have, copies that state
 * to its own replicas and waits until the log makes the epoch active. Then it runs tasks, and acknowledges each when a
 * majority of the replicas has the resulting step. If only the replicas change, the same happens in a new epoch while
 * the code keeps running.
 */
export class Instance implements CodeHost, TaskHost, MailHost, MergeHost, SealHost {
  /** The name for disks, runners and messages about replicas: see `instanceName`. */
  readonly name: string;
  readonly #rules: HistoryRules;
  readonly #context: Context;
  readonly #replicaStore: ReplicaStore;
  readonly #events: InstanceEvents;
  readonly #history: AgentHistory;
  readonly #chunks: StateChunks;
  readonly #tasks: AgentTasks;
  readonly #mail: Mail;
  readonly #sizeWarning: StateSizeWarning;
  readonly runner: InstanceRunner;
  /** Merges branches of the agent into its state. */
  readonly merges: BranchMerges;
  /** The latest states, for people. */
  readonly states: StateHistory;
  /** Stops the agent while it moves to or from another cluster. */
  readonly seal: MoveSeal;
  readonly windDown: WindDown;
  /** Keeps new work out while the agent's deletion is decided. */
  readonly closure: Closure;
  #epoch: Epoch;
  /** The last epoch of which the leader was told that a majority of its replicas has the state. */
  #copiedEpoch: Epoch | undefined;
  #phase: Phase = 'sealing';
  /** The epoch in which the newest step was taken, or which continued from it; undefined before the first step. */
  #stepEpoch: number | undefined;
  /** How the running code converted the state that another version wrote; undefined if the version is the same. */
  #conversion: VersionChange | undefined;
  /** The leader no longer watches an upgrade of the agent. */
  #isUpgradeSettled = false;
  #retryMs = 0;

  constructor(context: Context, replicaStore: ReplicaStore, assignment: Assignment, events: InstanceEvents) {
    const { agent, partition } = assignment;
    this.name = nameOf(assignment);
    this.#rules = rulesOf(assignment);
    this.#context = context;
    this.#replicaStore = replicaStore;
    this.#events = events;
    this.runner = new InstanceRunner(context, assignment, this, events);
    this.#tasks = new AgentTasks({
      context,
      agent: this.name,
      ages: new ResultAges(this.#rules.resultsAgeMsMax),
      instance: this,
      runner: this.runner,
      clients: events,
    });
    this.#history = new AgentHistory(context.settings, this.#tasks, partition === 'autonomous');
    this.#chunks = new StateChunks(context.settings.statePartBytes);
    this.states = new StateHistory(context, this.name, this.#history.state);
    this.#mail = new Mail(context, { agent, sender: this.#rules.sender }, this, events);
    this.merges = new BranchMerges(context, this, this.#history, this.#tasks, this.#mail);
    this.#sizeWarning = new StateSizeWarning(context, agent);
    this.seal = new MoveSeal(context, this, this.#tasks);
    this.windDown = new WindDown(context, this, this.runner);
    this.closure = new Closure(context, this, this.#tasks);
    this.#epoch = this.#epochOf(assignment);
  }

  get assignment(): Assignment {
    return this.#epoch.assignment;
  }

  get replication(): Replication {
    return this.#epoch.replication;
  }

  get recovery(): StateRecovery | undefined {
    return this.#epoch.recovery;
  }

  get handover(): Handover {
    return this.#epoch.handover;
  }

  get mailbox(): Mailbox {
    return this.#history.state.mailbox;
  }

  /** How far each message of the mailbox is. */
  deliveries(): Delivery[] {
    return this.#mail.deliveries();
  }

  /** Sequence number of the newest step. */
  get sequence(): number {
    return this.#history.sequence;
  }

  /** The highest step that a majority of the replicas has on disk, with all steps before it. */
  durableSequence(): number {
    return this.replication.durableSequence();
  }

  /** The size of the agent's own state. The mailbox has a limit of its own. */
  get stateSize(): StateSize {
    return { bytes: this.#history.state.ownLength, bytesMax: stateBytesMaxOf(this.#rules.mayBeLarge) };
  }

  get queueDepth(): number {
    return this.#tasks.length;
  }

  get hasEnded(): boolean {
    return this.#phase === 'ended';
  }

  /** The instance answers tasks. */
  get isActive(): boolean {
    return this.#phase === 'active' && this.runner.mayRun;
  }

  /** The instance has the agent's newest state: it is active, or would be without its pause. */
  get isCurrent(): boolean {
    return this.#phase === 'active' && !this.runner.isSuspended;
  }

  /** The instance answers tasks and could begin one now. */
  get isFree(): boolean {
    return this.isActive && this.runner.isReady && this.#tasks.activity === 'idle';
  }

  // ---- epochs ----

  #epochOf(assignment: Assignment): Epoch {
    const context = this.#context;
    const replicaStore = this.#replicaStore;
    const history = this.#history;
    const agent = this.name;
    const { epoch, holders, created, branch } = assignment;
    const { quorum } = this.#rules;
    const replication = new Replication({
      context,
      replicaStore,
      agent,
      epoch,
      created: branch === undefined ? created : undefined,
      holders,
      quorum,
      source: history,
      onProgress: () => this.#onDurable(),
      onDeposed: () => this.depose(),
    });
    return {
      assignment,
      replication,
      reads: new StateReads(context, replicaStore, { agent, epoch, holders, quorum }),
      handover: new Handover({
        context,
        agent,
        replication,
        history,
        tasks: this.#tasks,
        windDown: this.windDown,
        leader: this.#events,
      }),
      recovery: undefined,
    };
  }

  /**
   * Begins the epoch: from the initial state of a new agent, from the newest state of the previous replicas, or from
   * the state of this instance if only the replicas changed. In the last case the code keeps running, with its current
   * task. That is safe: the agent had one host in that epoch, so no replica can have a step that this host lacks.
   */
  begin(): void {
    this.#retryMs = this.#context.nowMs + this.#context.settings.holderRetryMs * this.#events.timeoutScale();
    const { previousReplicas, from } = this.assignment;
    const before = this.#stepEpoch;
    if (from !== undefined) this.#startFrom(from);
    else if (previousReplicas === undefined) this.#startCode();
    else if (before === undefined) this.#recover(previousReplicas, undefined, (best) => this.#startFrom(best));
    else {
      const runningState = () => this.#history.runningState(before);
      this.#recover(previousReplicas, runningState, (best, isRunning) =>
        isRunning ? this.#continueFrom(before) : this.#restartFrom(best),
      );
    }
  }

  /**
   * Continues with other replicas in a new epoch, while the code keeps running with its current task. Nothing is
   * acknowledged until that epoch is active. Returns false if that is impossible: the caller then has to start a new
   * instance, as on a new host.
   */
  changeReplicas(next: Assignment): boolean {
    if (!this.#mayContinue(next)) return false;
    // Answers that are still on their way to the old epoch are ignored.
    this.recovery?.end();
    this.replication.end();
    // The phase changes first, since the end of a read may begin another one, which this epoch would never answer.
    this.#phase = 'sealing';
    this.#epoch.reads.end();
    this.#epoch = this.#epochOf(next);
    this.begin();
    return true;
  }

  /** Whether the running code can continue under the next assignment, which may differ only in epoch and replicas. */
  #mayContinue(next: Assignment): boolean {
    const isInProgress = this.#phase === 'copying' || this.#phase === 'active' || this.#phase === 'sealing';
    if (!isInProgress || this.#stepEpoch === undefined || next.previousReplicas === undefined) return false;
    if (!this.runner.isReady || this.runner.isSuspended || this.#isOfOtherVersion || !this.merges.isIdle) return false;
    return isSameWork(this.assignment, next);
  }

  /**
   * Seals the previous replicas, which fences the older epochs. `runningState` returns the newest step of the instance,
   * if it keeps running.
   */
  #recover(
    previousReplicas: readonly NodeId[],
    runningState: (() => RunningState) | undefined,
    onFound: StateRecoveryInit['onFound'],
  ): void {
    const { epoch, created, branch, sealing, givenUpReplicas, loss } = this.assignment;
    const recovery = new StateRecovery({
      context: this.#context,
      replicaStore: this.#replicaStore,
      agent: this.name,
      epoch,
      created: branch === undefined ? created : undefined,
      previousReplicas,
      givenUpReplicas,
      loss,
      quorum: sealing,
      runningState,
      onFound,
      onDeposed: () => this.depose(),
    });
    this.#epoch.recovery = recovery;
    recovery.seal();
  }

  /** Continues from the state of this instance: every replica has that state, or an earlier one of the same history. */
  #continueFrom(before: number): void {
    const { agent, epoch } = this.assignment;
    this.#history.continueFrom(before);
    this.#stepEpoch = epoch;
    // A replica that has an earlier step of the same history gets only the changes since.
    const { recovery, replication } = this.#epoch;
    replication.beginFrom({ epoch: before, sequence: this.sequence }, (node) => recovery?.reportedStepOf(before, node));
    if (this.runner.isReady) {
      this.runner.renew();
      this.#phase = 'copying';
      const text = `${agent} continues in epoch ${epoch} with other holders, without a restart of its code`;
      const busy = this.#tasks.activity === 'running';
      reportLocally(this.#context, 'agentWentOn', text, { agent, epoch, before, busy });
    } else this.#startCode();
    this.replication.pump();
    this.#onDurable();
  }

  /** Restarts from the replicas' state, as a new host would, because it differs from the state of this instance. */
  #restartFrom(best: RecoveredState | undefined): void {
    const { agent, epoch } = this.assignment;
    const text = `${agent} restarts in epoch ${epoch}: its holders have another state than the code that ran here`;
    reportLocally(this.#context, 'agentWentBack', text, { agent, epoch });
    this.runner.stop();
    this.#mail.clear();
    const waiting = this.#endTasks();
    this.#startFrom(best);
    for (const task of waiting) this.submit(task);
  }

  /** Starts the code from a state that replicas kept. */
  #startFrom(best: RecoveredState | undefined): void {
    const { assignment, replication } = this;
    if (best === undefined) return this.runner.giveUp('no holder has a checkpoint');
    try {
      this.#history.restore(best);
    } catch (error) {
      return this.runner.giveUp(`its stored state cannot be read: ${String(error)}`);
    }
    this.states.begin(best, false);
    this.#stepEpoch = assignment.epoch;
    // After a planned move with the same version, the code is trusted at once. Otherwise the epoch waits until the code
    // has started, and its first tasks run one at a time.
    const isReady = assignment.planned && !this.#isOfOtherVersion;
    this.#tasks.restore(best.results, isReady);
    this.#startCode();
    // A branch that begins has no earlier steps on its keepers.
    if (assignment.from === undefined) replication.beginFrom(best);
    // The thread for the agent is ready, so the epoch can become active while the code still starts.
    if (isReady && isThread(assignment)) this.#phase = 'copying';
    replication.pump();
  }

  /** The log says that this epoch is active: from now on the instance acknowledges tasks. */
  onActive(): void {
    if (this.#phase !== 'copying') return;
    this.#phase = 'active';
    this.#tasks.pump();
    this.#onDurable();
  }

  /** The log says whether the agent has to move, and where. */
  onMigration(migration: Migration | undefined): void {
    if (this.#phase === 'active') this.handover.follow(migration);
  }

  /** The log says whether the agent is sealed for a move between clusters. */
  onSealedFor(move: number | undefined): void {
    this.seal.follow(move, this.#phase !== 'sealing' || this.#stepEpoch !== undefined);
    if (this.#phase === 'active') this.seal.look();
  }

  /** The log says whether the agent is paused. The code restarts from the same state, as far as it may. */
  onPaused(isPaused: boolean): void {
    if (isPaused === this.runner.isPaused || this.#phase === 'ended') return;
    this.runner.isPaused = isPaused;
    if (this.runner.starts > 0) this.runner.stop();
    if (isPaused) this.#refuseTasks();
    this.restartCode();
  }

  // ---- the agent's code ----

  #startCode(): void {
    const { state } = this.#history;
    const isNew = this.#phase === 'sealing' || this.#phase === 'starting';
    const hasState = !isNew || this.assignment.previousReplicas !== undefined;
    // A sealed or paused agent starts no code, so its epoch waits for none.
    const isStill = this.seal.sealedFor !== undefined || (hasState && this.runner.isPaused && !this.runner.mayStart);
    if (isNew) this.#phase = isStill ? 'copying' : 'starting';
    // The previous code will not complete what it was sending.
    this.#chunks.take();
    if (this.runner.mayStart) {
      this.#conversion = hasState ? changeFor(this.assignment, state.version) : undefined;
      state.startedAs(undefined, 0);
    }
    this.runner.start(hasState ? state.own() : undefined, this.#conversion);
    // The previous code will not return the tasks that were recalled from it.
    this.#tasks.onStopped();
  }

  /** Restarts the code from the current state, unless that state is still being recovered or the instance has ended. */
  restartCode(): void {
    if (this.#phase !== 'sealing' && this.#phase !== 'ended') this.#startCode();
  }

  /** Receives a chunk of a state that is too large for one message of the runner. */
  onChunk(bytes: Uint8Array): void {
    if (this.#chunks.add(bytes) <= limits.stateBytesMax) return;
    this.runner.stop();
    this.onFailed('its runner reported a state above the size limit');
  }

  /** The code has started: `state` is the first state of a new agent, or the state that the code converted. */
  onStarted(state: Uint8Array): void {
    this.runner.onStarted();
    const { previousReplicas, version, epoch } = this.assignment;
    const isNew = this.#phase === 'starting' && previousReplicas === undefined;
    const chunks = this.#chunks.take();
    const bytes = lengthOfChunks(chunks) + state.byteLength;
    const problem = whatIsTooLarge(noBytes, bytes, this.#rules.mayBeLarge);
    if (problem !== undefined && (isNew || this.#isOfOtherVersion)) return this.runner.giveUp(problem);
    if (isNew) {
      this.#history.begin(state, version, chunks);
      this.states.begin({ epoch, sequence: 0 }, true);
      this.#stepEpoch = epoch;
    } else this.#onConverted(state, chunks);
    if (this.#phase === 'starting') {
      this.#phase = 'copying';
      this.replication.pump();
      this.#onDurable();
    }
    this.#tasks.pump();
  }

  /** Handles the loss of the running code. The agent restarts here from its last state, unless it keeps failing. */
  onFailed(reason: string, innocent = false, atRest = false): void {
    if (this.#phase === 'ended') return;
    const inTask = this.#tasks.activity === 'running' && !atRest;
    // A placement target that does not take an agent back may be gone for good, and another one can take it at once.
    const isStart = this.#phase === 'starting' || (this.assignment.remote === true && !this.runner.isReady);
    const waitMs = this.runner.onFailed(reason, innocent || this.#phase === 'sealing', inTask);
    this.#tasks.onFailed(reason, innocent || atRest);
    if (waitMs === undefined || (!innocent && isStart)) this.runner.giveUp(reason);
    else if (waitMs === 0) this.restartCode();
    if (!innocent) this.runner.sendReports();
  }

  // ---- state of another version ----

  /** Whether another version of the code wrote the state. */
  get #isOfOtherVersion(): boolean {
    return changeFor(this.assignment, this.#history.state.version) !== undefined;
  }

  /**
   * The code has converted the state of another version. After an upgrade, the replicas keep the old version's state
   * until a task has succeeded or the upgrade is no longer watched: a bad version leaves nothing behind. A rollback is
   * recorded at once.
   */
  #onConverted(own: Uint8Array, chunks: readonly StatePart[]): void {
    if (this.#conversion === undefined) return;
    this.#history.state.startedAs(own, this.#conversion.to, chunks);
    if (isRollback(this.#conversion)) this.#recordConversion();
    else if (this.#isUpgradeSettled) this.#recordUpgrade();
  }

  /** The leader no longer watches an upgrade of the agent. */
  onUpgradeSettled(): void {
    this.#isUpgradeSettled = true;
    this.#recordUpgrade();
    this.runner.refusals.end();
  }

  #recordUpgrade(): void {
    if (this.#history.state.convertedTo !== undefined && this.#phase === 'active') this.#recordConversion();
  }

  #recordConversion(): void {
    this.record(taskless, { ...this.#history.state.conversion(), mailbox: this.mailbox });
  }

  // ---- tasks ----

  submit(task: QueuedTask): void {
    if (this.#phase === 'ended' || !this.runner.mayRun) return this.#tasks.refuse(task);
    const isKeptOut = this.seal.refuses(task.kind) || this.closure.refuses(task.kind);
    if (isKeptOut && !this.#tasks.isAsked(task)) return this.#tasks.refuse(task);
    if (task.kind.type === 'lateAnswer') return this.#submitLateAnswer(task);
    this.#tasks.submit(task);
    this.acknowledge();
  }

  /**
   * Handles a late reply to one of the agent's messages. The mailbox tells how, and is known only once the instance is
   * active. Until then the reply is refused, and its sender repeats it.
   */
  #submitLateAnswer(task: QueuedTask): void {
    const how = this.isActive ? howToTake(task, this.mailbox, this.#tasks.results, this.#mail.evicted) : 'wait';
    if (how === 'wait') return this.#tasks.refuse(task);
    if (how === 'heard') this.#tasks.endUnrun(task, true, toBytes('null'));
    else if (how === 'unknown') this.#tasks.endUnrun(task, false, reasonBytes('it no longer waits for that answer'));
    else this.#tasks.submit(how.run);
    this.acknowledge();
  }

  isAsked(task: QueuedTask): boolean {
    return this.#tasks.isAsked(task);
  }

  isWanted({ task, payload, kind }: QueuedTask): boolean {
    return this.#mail.isWanted(task, payload, kind);
  }

  mayBegin(): boolean {
    if (this.#phase !== 'active' || !this.runner.isReady) return false;
    if ((this.handover.holds || this.seal.holds) && this.#tasks.activity !== 'starting') return false;
    return this.sequence - this.durableSequence() <= unacknowledgedMax;
  }

  get currentTask(): string | undefined {
    const { running, first } = this.#tasks.view();
    return (running ?? first[0])?.task;
  }

  /** The code has done or refused a task. */
  onRan(ran: Ran): void {
    const { task: id, ok, value } = ran;
    const chunks = this.#chunks.take();
    const task = this.#tasks.running(id);
    if (task === undefined) return;
    if (!ok && this.#tasks.isGivenUp(id, value)) {
      // The sender may no longer exist to retry the task, so the agent tries it once more with restarted code: the
      // runner may have been the reason why the task took too long.
      this.runner.stop();
      return this.onFailed(`it gave up task ${id}: ${whyIn(value).reason}`);
    }
    const changes = this.#changesBy(ran, chunks, task);
    if (changes === 'wrong') {
      // The runner reported a change to a different state: treat it as a crash.
      this.runner.stop();
      this.onFailed('its runner reported a change of another state');
    } else if (typeof changes === 'string' || changes instanceof MailboxFull) {
      // The code continued from a state that cannot be stored, so it restarts from the last stored one.
      this.runner.stop();
      this.#tasks.onUnkept(id, changes);
      this.restartCode();
    } else {
      if (ok) this.runner.onWell();
      if (ok) task.merge?.takeOver();
      this.#tasks.onRan(id, ok, value, changes);
      this.#tasks.pump();
    }
  }

  /**
   * The changes of the next step, derived from a runner's report. Returns `wrong` when the report belongs to another
   * state, another text when the outcome can never be stored, and `MailboxFull` when it cannot be stored now.
   */
  #changesBy(ran: Ran, chunks: readonly StatePart[], { task, merge, deadlineMs, trace: received }: QueuedTask) {
    // A node that records no traces passes the context on as it came, so that the trace stays connected.
    const { ok, value, update, outputs, trace = received } = ran;
    const { state } = this.#history;
    const own = state.changeIn(update, ok, chunks);
    if (own === 'wrong') return own;
    const leftMs = deadlineMs - this.#context.nowMs;
    const merged = ok ? merge?.mailbox() : undefined;
    const mailbox = merged ?? this.#mail.afterTask(this.sequence + 1, task, ok ? outputs : undefined, leftMs, trace);
    if (typeof mailbox === 'string' || mailbox instanceof MailboxFull) return mailbox;
    const version = ok ? state.convertedTo : undefined;
    const problem = whatIsTooLarge(value, state.lengthAfter(own), this.#rules.mayBeLarge);
    return problem ?? { own, mailbox, version, trace };
  }

  readonly onReturned = (tasks: readonly string[], cause: ReturnCause): void => this.#tasks.onReturned(tasks, cause);

  onProgress(task: string, value: Uint8Array): void {
    if (value.byteLength <= limits.resultBytesMax) this.#tasks.onProgress(task, value);
  }

  /** Cancels a task. Returns false when the instance is not active. */
  cancel(task: string, done: (cancelled: Cancelled) => void, waitsElsewhere = false): boolean {
    if (!this.isActive) return false;
    this.#tasks.cancel(task, done, waitsElsewhere);
    this.acknowledge();
    return true;
  }

  tasks(): AgentTasksView {
    return this.#tasks.view();
  }

  // ---- steps ----

  recordTask(step: StepDraft, changes?: StepChanges): TaskResult {
    return this.record(this.runner.refusals.noted(step), changes);
  }

  /** Records a step without a task, in which settled messages leave the mailbox. */
  settle(): void {
    this.record(taskless);
  }

  /** Adds the next step to the agent's history and sends it to the replicas. */
  record(step: StepDraft, changes?: StepChanges): TaskResult {
    const before = changes?.mailbox ?? this.#mail.over(step.tries === undefined ? step.task : '');
    const { aside } = this.#tasks.results.get(step.task) ?? {};
    const mailbox = this.#mail.withLateAnswer(before, this.sequence + 1, step, aside, changes?.trace);
    if (changes?.own !== undefined) this.states.beforeChange(this.assignment.epoch, this.sequence + 1, step.task);
    const result = this.#history.add(step, { ...changes, own: changes?.own, mailbox }, this.durableSequence());
    if (!this.merges.isTakingOver && this.#phase !== 'sealing') this.replication.pump();
    return result;
  }

  onReplicated(from: NodeId, answer: MessageOf<'replicated'>): void {
    this.replication.onReplicated(from, answer);
  }

  /** Replicas may have new steps: everything that waits for these is checked again. */
  #onDurable(): void {
    // The leader needs one report for each epoch, not one for each replica; `tick` repeats a report that was lost.
    if (this.#copiedEpoch !== this.#epoch) this.#reportCopied();
    this.acknowledge();
    if (this.#phase === 'active') this.handover.look();
    this.#tasks.pump();
    this.#pumpMail();
    if (this.#phase === 'active') this.seal.look();
    this.closure.look();
  }

  /** Repeats the reports for which tasks wait. Those to the previous leader are lost. */
  onLeaderReady(): void {
    this.#reportCopied();
    if (this.#phase === 'active') this.handover.repeatReport();
  }

  repeatTo(node: NodeId): void {
    if (this.#phase !== 'copying' && this.#phase !== 'active') return;
    this.replication.repeatTo(node);
    this.#epoch.reads.retry(this.onConfirmed, [node]);
  }

  #reportCopied(): void {
    if (this.#phase !== 'copying' || this.durableSequence() < this.sequence) return;
    this.#copiedEpoch = this.#epoch;
    this.#events.copied(this.name, this.assignment.epoch, this.#history.from);
  }

  sendMail(): void {
    if (this.isActive) this.#mail.send(this.durableSequence());
  }

  #pumpMail(): void {
    if (!this.#rules.sendsMessages || !this.runner.mayRun) return;
    if (isEmpty(this.mailbox)) this.#mail.clear();
    else if (this.#phase === 'active') this.#mail.pump(this.durableSequence());
  }

  /** Answers every task whose step a majority of the replicas has, if acknowledging is allowed now. */
  acknowledge(): void {
    if (this.#phase !== 'active' || !this.#events.mayAcknowledge()) return;
    const durable = this.durableSequence();
    this.#tasks.acknowledge(durable);
    this.#epoch.reads.answer(durable);
  }

  /** The agents whose messages this one remembers, so that it does not run a message twice. */
  senders(): string[] {
    return this.#tasks.results.senders();
  }

  /** Forgets a sender. This is a step of the agent, so that all replicas do the same. */
  forgetSender(sender: string): void {
    this.record({ ...taskless, endedSender: sender });
  }

  // ---- reads ----

  /**
   * Reads the current state, once a majority of the replicas has confirmed that this epoch is not fenced. Returns false
   * when the epoch is not active or too many reads are in progress. `done` gets no state when the epoch ends before.
   */
  read(done: (read: StateRead | undefined) => void): boolean {
    if (this.#phase !== 'active') return false;
    return this.#epoch.reads.begin(this.sequence, this.#history.state, done, this.onConfirmed);
  }

  /** Like `read`, for the whole checkpoint. Later steps do not change it. */
  readCheckpoint(done: (step: StoredStep | undefined) => void): boolean {
    const step = { ...this.#history.newest(), epoch: this.assignment.epoch, results: this.#history.all() };
    return this.read((read) => done(read && step));
  }

  confirm(done: () => void, failed: () => void): void {
    if (!this.read((read) => (read ? done() : failed()))) failed();
  }

  readonly onConfirmed = (from: NodeId, confirmed: MessageOf<'confirmed'>): void => {
    const standing = this.#epoch.reads.onConfirmed(from, confirmed);
    if (standing === false) this.depose();
    if (standing === true) this.acknowledge();
  };

  // ---- branches ----

  /**
   * The step from which a branch of the agent can begin: the newest one that is durable, so surely part of its history.
   */
  base(): RecoveredState | undefined {
    return this.#phase === 'active' ? this.#history.base(this.assignment.epoch, this.durableSequence()) : undefined;
  }

  /**
   * Stops the agent's code because a branch begins here, or because the agent is sealed. Its tasks are refused, so that
   * their senders try elsewhere.
   */
  suspend(): void {
    if (this.#phase === 'ended' || this.runner.isSuspended) return;
    this.runner.suspend();
    this.#refuseTasks();
  }

  #refuseTasks(): void {
    this.merges.clear();
    for (const task of this.#tasks.end()) this.#tasks.refuse(task);
  }

  /** Restarts the agent from its own state: no branch runs here any more, and the agent is not sealed. */
  resume(): void {
    if (!this.runner.isSuspended) return;
    this.runner.resume();
    if (this.#phase !== 'ended') this.restartCode();
  }

  // ---- end ----

  /**
   * Ends the instance because a replica is sealed at a higher epoch: another host takes over. Nothing more is
   * acknowledged.
   */
  depose(): void {
    for (const task of this.end()) this.#tasks.refuse(task);
  }

  /**
   * Ends this instance for good and returns its unacknowledged tasks for the agent's next instance. Replies that are
   * still on their way, such as those of replicas or of the local disk, start nothing any more.
   */
  end(): QueuedTask[] {
    if (this.#phase === 'ended') return [];
    this.#phase = 'ended';
    this.recovery?.end();
    this.replication.end();
    this.runner.stop();
    this.#epoch.reads.end();
    this.seal.endWait();
    this.closure.endWait();
    this.#mail.clear();
    this.states.end();
    return this.#endTasks();
  }

  /** Gives up all tasks and returns them for the next instance, which is asked to merge branches anew. */
  #endTasks(): QueuedTask[] {
    this.merges.clear();
    return this.#tasks.end().filter(({ merge }) => merge === undefined);
  }

  tick(): void {
    const { nowMs, settings } = this.#context;
    this.#pumpMail();
    if (this.#phase === 'ended') return;
    if (this.runner.takeDue()) this.restartCode();
    if (this.#phase === 'active') {
      this.handover.tick();
      this.seal.look();
      this.#sizeWarning.look(this.stateSize);
    }
    this.#tasks.look();
    this.closure.look();
    if (nowMs < this.#retryMs) return;
    this.#retryMs = nowMs + settings.holderRetryMs * this.#events.timeoutScale();
    if (this.#phase === 'sealing') this.recovery?.tick();
    if (this.#phase === 'copying' || this.#phase === 'active') this.replication.pump();
    this.#reportCopied();
    this.runner.repeatRelinquish();
    this.runner.sendReports();
    this.#epoch.reads.retry(this.onConfirmed);
    this.#tasks.tick(this.sequence);
    this.acknowledge();
  }
}
