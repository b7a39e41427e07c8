import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { ReturnCause } from '../../kernel/interface/event.ts';
import type { AgentTasksView } from '../../kernel/interface/views.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { MessageOf, NodeId, Position, TaskResult, TraceContext } from '../../kernel/wire/message.ts';
import { noBytes, reasonBytes, toBytes, whyIn } from '../../lib/text.ts';
import { isThread } from '../model/agent-type.ts';
import type { StateSize } from '../model/inspection.ts';
import type { Migration } from '../model/migration.ts';
import { changeFor, isRollback, type VersionChange } from '../model/rollout.ts';
import {
  type StatePart,
  type StateUpdate,
  type StepChanges,
  stateBytesMaxOf,
  whatIsTooLarge,
} from '../model/state-change.ts';
import type { OnLost, PinnedRows } from '../replication/replica.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import { Replication } from '../replication/replication.ts';
import { StateRecovery } from '../replication/state-recovery.ts';
import { AgentTasks } from '../tasks/agent-tasks.ts';
import { Mail, type MailHost } from '../tasks/mail.ts';
import type { MailTable } from '../tasks/mail-table.ts';
import { deadLettersOf, type MailPage, mailPageOf } from '../tasks/mail-view.ts';
import type { ResultTable } from '../tasks/result-table.ts';
import type { Cancelled, QueuedTask, StepDraft, TaskHost } from '../tasks/task-queue.ts';
import { AgentHistory } from './agent-history.ts';
import { lengthOfChunks, StateChunks, StateSizeWarning } from './agent-state.ts';
import { type Assignment, type HistoryRules, type InstanceEvents, isSameWork, nameOf, rulesOf } from './assignment.ts';
import { BranchMerges, type MergeHost } from './branch-merges.ts';
import { noteTidying, whatFillsBranch, writeBase, writeBranchResult } from './branch-rows.ts';
import { Closure } from './closure.ts';
import { Handover, WindDown } from './handover.ts';
import { type CodeHost, InstanceRunner } from './instance-runner.ts';
import { MoveSeal, type SealHost } from './move-seal.ts';
import { StateBytes } from './state-bytes.ts';
import { StateHistory, type StateRead, StateReads } from './state-reads.ts';
import { startTask } from './store-session.ts';

const unacknowledgedMax = 256;
const uncommittedBytesMax = 32 * 1024 * 1024;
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
  /** The task's writes to the agent's own rows. */
  rows?: Uint8Array | undefined;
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
  readonly history: AgentHistory;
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
  /** Whether the history has the agent's state, as a new one or from the replicas. */
  #hasState = false;
  /** How the running code converted the state that another version wrote; undefined if the version is the same. */
  #conversion: VersionChange | undefined;
  /** The leader no longer watches an upgrade of the agent. */
  #isUpgradeSettled = false;
  #retryMs = 0;

  constructor(context: Context, replicaStore: ReplicaStore, assignment: Assignment, events: InstanceEvents) {
    const { agent } = assignment;
    this.name = nameOf(assignment);
    this.#rules = rulesOf(assignment);
    this.#context = context;
    this.#replicaStore = replicaStore;
    this.#events = events;
    this.history = new AgentHistory(context, (cause) => context.out.complete(() => this.#onRowsLost(cause)));
    this.runner = new InstanceRunner(context, assignment, this, events);
    this.#tasks = new AgentTasks({
      context,
      agent: this.name,
      instance: this,
      runner: this.runner,
      clients: events,
    });
    this.#chunks = new StateChunks(context.settings.statePartBytes);
    this.states = new StateHistory(context, this.name, this.history.state);
    const carrier = { ...events, mayAcknowledge: () => this.#mayAcknowledge() };
    this.#mail = new Mail(context, { agent, sender: this.#rules.sender }, this, carrier);
    this.merges = new BranchMerges(context, this, this.history, this.#tasks);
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

  get mailTable(): MailTable {
    return this.history.mail;
  }

  get results(): ResultTable {
    return this.history.results;
  }

  /** The node's own code may wrap a value that has the size of a whole task. */
  get messageBytesMax(): number {
    const isNodeCode = this.#context.modules.nodeCodeIn(this.assignment.source) !== undefined;
    return isNodeCode ? limits.wrappedPayloadBytesMax : limits.payloadBytesMax;
  }

  mailPage(after?: string): MailPage {
    return mailPageOf(this.mailTable, this.#context.wallMs, (message) => this.#mail.deliveryOf(message), after);
  }

  /** Sequence number of the newest step. */
  get sequence(): number {
    return this.history.sequence;
  }

  /** The highest step that a majority of the replicas has on disk, with all steps before it. */
  durableSequence(): number {
    return this.replication.durableSequence();
  }

  /** The size of the agent's own state. */
  get stateSize(): StateSize {
    return { bytes: this.history.state.ownLength, bytesMax: stateBytesMaxOf(this.#rules.mayBeLarge) };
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
    const history = this.history;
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
      learners: assignment.learners,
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
    const { previousReplicas, isSeeded } = this.assignment;
    if (isSeeded) this.#startFrom(this.#replicaStore.get(this.name)?.tip);
    else if (previousReplicas === undefined) this.#startCode();
    else this.#recover(previousReplicas);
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
    if (!isInProgress || !this.#hasState || next.previousReplicas === undefined) return false;
    if (!this.runner.isReady || this.runner.isSuspended || this.#isOfOtherVersion || !this.merges.isIdle) return false;
    return isSameWork(this.assignment, next);
  }

  /** Seals the previous replicas, which fences the older epochs. */
  #recover(previousReplicas: readonly NodeId[]): void {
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
      onBehind: () => this.#dropState(),
      onFound: (step) => (this.#hasState && step !== undefined ? this.#continueFrom(step) : this.#startFrom(step)),
      onDeposed: () => this.depose(),
    });
    this.#epoch.recovery = recovery;
    recovery.begin();
  }

  /** Continues from the state of this instance: every replica has that state, or an earlier one of the same history. */
  #continueFrom(step: Position): void {
    const { agent, epoch } = this.assignment;
    this.history.continueFrom(step);
    if (this.runner.isReady) {
      this.runner.renew();
      this.#phase = 'copying';
      const text = `${agent} continues in epoch ${epoch} with other holders, without a restart of its code`;
      const busy = this.#tasks.activity === 'running';
      reportLocally(this.#context, 'agentWentOn', text, { agent, epoch, before: step.epoch, busy });
    } else this.#startCode();
    this.#replicate();
  }

  #replicate(): void {
    this.replication.begin((node) => this.recovery?.reportedBy(node));
  }

  /** Goes on as a new host would, because the replicas have another state than this instance. */
  #dropState(): void {
    if (!this.#hasState) return;
    const { agent, epoch } = this.assignment;
    const text = `${agent} restarts in epoch ${epoch}: its holders have another state than the code that ran here`;
    reportLocally(this.#context, 'agentWentBack', text, { agent, epoch });
    this.#hasState = false;
    this.runner.stop();
    this.#mail.clear();
    const waiting = this.#endTasks();
    this.history.use(undefined);
    for (const task of waiting) this.submit(task);
  }

  /** Reads the state of this node's replica, a large one in several turns. */
  #startFrom(step: Position | undefined): void {
    if (step === undefined) return this.runner.giveUp('no holder has a checkpoint');
    const reading = this.history.restore(this.#replicaStore.open(this.name), step);
    const read = (): void => {
      if (this.hasEnded) return;
      try {
        if (!reading.next().done) return this.#replicaStore.later(read);
      } catch (error) {
        return this.runner.giveUp(`its stored state cannot be read: ${String(error)}`);
      }
      if (!this.history.isLost) this.#onRestored(step);
    };
    read();
  }

  #onRestored(step: Position): void {
    const { assignment } = this;
    if (assignment.isSeeded) this.#writeBase();
    this.states.begin(step, false);
    this.#hasState = true;
    // After a planned move with the same version, the code is trusted at once. Otherwise the epoch waits until the code
    // has started, and its first tasks run one at a time.
    const isReady = assignment.planned && !this.#isOfOtherVersion;
    this.#tasks.restore(isReady);
    this.#startCode();
    // The thread for the agent is ready, so the epoch can become active while the code still starts.
    if (isReady && isThread(assignment)) this.#phase = 'copying';
    this.#replicate();
  }

  /** The next epoch repairs a damaged replica from the others, here or on another host. */
  #onRowsLost(cause: Parameters<OnLost>[0]): void {
    if (cause === 'damaged' && !this.hasEnded) this.runner.giveUp('its rows on this node are damaged');
    this.depose();
  }

  /** The log says that this epoch is active: from now on the instance acknowledges tasks. */
  onActive(): void {
    if (this.#phase !== 'copying') return;
    this.#phase = 'active';
    this.replication.activate();
    this.#tasks.pump();
    this.#onDurable();
  }

  /** The log says whether the agent has to move, and where. */
  onMigration(migration: Migration | undefined): void {
    if (this.#phase === 'active') this.handover.follow(migration);
  }

  /** The log says whether the agent is sealed for a move between clusters. */
  onSealedFor(move: number | undefined): void {
    this.seal.follow(move, this.#phase !== 'sealing' || this.#hasState);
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
    const { state } = this.history;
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
    if (this.#chunks.add(bytes) > limits.stateBytesMax)
      this.#failCode('its runner reported a state above the size limit');
  }

  /** The code reads its store, in a task or while it starts. */
  onStoreCall(task: string, call: Uint8Array): void {
    const isExpected = task === startTask ? !this.runner.isReady : this.#tasks.running(task) !== undefined;
    if (this.hasEnded || !isExpected) return;
    if (!this.runner.answerStore(task, call)) this.#failCode('its runner sent a malformed call to the store');
  }

  #failCode(reason: string): void {
    this.runner.stop();
    this.onFailed(reason);
  }

  /** The code has started: `state` is the first state of a new agent, or the state that the code converted. */
  onStarted(state: Uint8Array, rows?: Uint8Array): void {
    const { drafts } = this.runner;
    const unkept = drafts.complete(startTask, rows);
    if (unkept !== undefined) return this.#failCode(unkept);
    this.runner.onStarted();
    const { previousReplicas, version, epoch } = this.assignment;
    const isNew = this.#phase === 'starting' && previousReplicas === undefined;
    const chunks = this.#chunks.take();
    const bytes = lengthOfChunks(chunks) + state.byteLength;
    const problem = whatIsTooLarge(noBytes, bytes, this.#rules.mayBeLarge);
    if (problem !== undefined && (isNew || this.#isOfOtherVersion)) return this.runner.giveUp(problem);
    if (isNew) {
      this.history.begin(this.#replicaStore.open(this.name), state, version, chunks, drafts.takeStart());
      this.states.begin({ epoch, sequence: 0 }, true);
      this.#hasState = true;
    } else this.#onConverted(state, chunks);
    if (this.#phase === 'starting') {
      this.#phase = 'copying';
      this.#replicate();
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
    return changeFor(this.assignment, this.history.state.version) !== undefined;
  }

  /**
   * The code has converted the state of another version. After an upgrade, the replicas keep the old version's state
   * until a task has succeeded or the upgrade is no longer watched: a bad version leaves nothing behind. A rollback is
   * recorded at once.
   */
  #onConverted(own: Uint8Array, chunks: readonly StatePart[]): void {
    if (this.#conversion === undefined) return this.runner.drafts.drop(startTask);
    this.history.state.startedAs(own, this.#conversion.to, chunks);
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
    if (this.history.state.convertedTo !== undefined && this.#phase === 'active') this.#recordConversion();
  }

  #recordConversion(): void {
    this.record(taskless, {
      ...this.history.state.conversion(),
      rows: this.runner.drafts.takeStart(),
    });
  }

  // ---- tasks ----

  submit(task: QueuedTask): void {
    if (this.#phase === 'ended' || !this.runner.mayRun) return this.#tasks.refuse(task);
    const isKeptOut = this.seal.refuses(task.kind) || this.closure.refuses(task.kind);
    if (isKeptOut && !this.#tasks.isAsked(task)) return this.#tasks.refuse(task);
    if (task.kind.type === 'lateAnswer') return this.#submitLateAnswer(task, task.kind.message);
    const retried = task.retry !== '' && this.#mayDecideMail ? this.#mail.retry(task.task, task.retry) : undefined;
    if (retried === undefined) this.#tasks.submit(task);
    else this.#tasks.answerWith(task, retried);
    this.acknowledge();
  }

  /** Whether operators may retry and cancel dead-lettered messages. A merge would not carry that over from a branch. */
  get #mayDecideMail(): boolean {
    return this.isActive && this.#rules.sendsMessages;
  }

  /**
   * Handles a late reply to one of the agent's messages. The rows tell how, and are known only once the instance is
   * active. Until then the reply is refused, and its sender repeats it.
   */
  #submitLateAnswer(task: QueuedTask, message: string): void {
    const how = this.isActive ? this.#mail.howToTake(task, message) : 'wait';
    if (how === 'wait') return this.#tasks.refuse(task);
    if (how === 'heard') this.#tasks.endUnrun(task, true, toBytes('null'));
    else if (how === 'unknown') this.#tasks.endUnrun(task, false, reasonBytes('it no longer waits for that answer'));
    else if ('mail' in how) this.#tasks.endUnrun(task, true, toBytes('null'), { own: undefined, mail: how.mail });
    else this.#tasks.submit(how.run);
    this.acknowledge();
  }

  isAsked(task: QueuedTask): boolean {
    return this.#tasks.isAsked(task);
  }

  isWanted(task: QueuedTask): boolean {
    return this.#mail.isWanted(task);
  }

  whatFillsOutbox(): ReturnType<Mail['whatIsFull']> {
    const { rows, mail } = this.history;
    return this.#mail.whatIsFull() ?? (this.assignment.branch && whatFillsBranch(rows, mail.counts));
  }

  mayBegin(): boolean {
    if (this.#phase !== 'active' || !this.runner.isReady || this.history.isLost) return false;
    if ((this.handover.holds || this.seal.holds) && this.#tasks.activity !== 'starting') return false;
    const unacknowledged = this.sequence - this.durableSequence();
    return (
      unacknowledged <= unacknowledgedMax &&
      (unacknowledged === 0 || this.history.uncommittedBytes <= uncommittedBytesMax)
    );
  }

  get currentTask(): string | undefined {
    return this.#tasks.current;
  }

  /** The code has done or refused a task. */
  onRan(ran: Ran): void {
    const { task: id, ok, value } = ran;
    const chunks = this.#chunks.take();
    const task = this.#tasks.running(id);
    const rows = this.runner.writesOf(id, ok && task !== undefined, ran.rows);
    if (task === undefined) return;
    if (!ok && this.#tasks.isGivenUp(id, value)) {
      // The sender may no longer exist to retry the task, so the agent tries it once more with restarted code: the
      // runner may have been the reason why the task took too long.
      this.runner.stop();
      return this.onFailed(`it gave up task ${id}: ${whyIn(value).reason}`);
    }
    const changes = typeof rows === 'string' ? rows : this.#changesBy({ ...ran, rows }, chunks, task);
    if (changes === 'wrong') {
      // The runner reported a change to a different state: treat it as a crash.
      this.runner.stop();
      this.onFailed('its runner reported a change of another state');
    } else if (typeof changes === 'string') {
      // The code continued from a state that cannot be stored, so it restarts from the last stored one.
      this.runner.stop();
      this.#tasks.onUnkept(id, changes);
      this.restartCode();
    } else {
      if (ok) this.runner.onWell();
      if (ok) task.merge?.takeOver();
      this.#tasks.onRan(id, ok, value, changes);
      if (changes.rows !== undefined) this.runner.onRowsRecorded();
      this.#tasks.pump();
    }
  }

  /**
   * The changes of the next step, derived from a runner's report. Returns `wrong` when the report belongs to another
   * state, and another text when the outcome cannot be stored.
   */
  #changesBy(ran: Ran, chunks: readonly StatePart[], { task, merge, deadlineMs, trace: received }: QueuedTask) {
    // A node that records no traces passes the context on as it came, so that the trace stays connected.
    const { ok, value, update, outputs, rows, trace = received } = ran;
    const { state } = this.history;
    const own = state.changeIn(update, ok, chunks);
    if (own === 'wrong') return own;
    const leftMs = deadlineMs - this.#context.nowMs;
    const sends = ok && outputs !== undefined && merge === undefined;
    const mail = sends ? this.#mail.prepare(task, outputs, leftMs, trace) : undefined;
    if (typeof mail === 'string') return mail;
    const version = ok ? state.convertedTo : undefined;
    const problem = whatIsTooLarge(value, state.lengthAfter(own), this.#rules.mayBeLarge);
    // The step that records a conversion has the writes of `migrate`, too.
    return (
      problem ?? {
        own,
        mail,
        version,
        trace,
        rows: version === undefined ? rows : this.runner.drafts.takeStart(rows),
      }
    );
  }

  onReturned(tasks: readonly string[], cause: ReturnCause): void {
    for (const task of tasks) if (task !== startTask) this.runner.drafts.drop(task);
    this.#tasks.onReturned(tasks, cause);
  }

  onProgress(task: string, value: Uint8Array): void {
    if (value.byteLength <= limits.progressBytesMax) this.#tasks.onProgress(task, value);
  }

  /** Cancels a task. Returns false when the instance is not active. */
  cancel(task: string, done: (cancelled: Cancelled) => void, waitsElsewhere = false): boolean {
    if (!this.isActive) return false;
    const { sequence } = this;
    const step = this.#mayDecideMail ? this.#mail.cancel(task) : undefined;
    if (step === undefined) this.#tasks.cancel(task, done, waitsElsewhere);
    else this.#tasks.answerCancel(step, done, { ok: true, was: step.sequence > sequence ? 'setAside' : 'cancelled' });
    this.acknowledge();
    return true;
  }

  /** `after`: the last dead letter of the previous page. */
  tasks(after?: string): AgentTasksView {
    return { ...this.#tasks.view(), ...deadLettersOf(this.results, this.mailTable, after) };
  }

  // ---- steps ----

  recordTask(step: StepDraft, changes?: StepChanges): TaskResult {
    return this.record(this.runner.refusals.noted(step), changes);
  }

  /** Records a step without a task, in which settled messages leave the outbox. */
  settle(): void {
    this.record(taskless);
  }

  /** Adds the next step to the agent's history and sends it to the replicas. */
  record(step: StepDraft, changes?: StepChanges): TaskResult {
    const { aside } = (this.results.deadLetterCount > 0 && this.results.get(step.task)) || {};
    this.#mail.onStep(step, changes, aside);
    if (changes?.own !== undefined) this.states.beforeChange(this.assignment.epoch, this.sequence + 1, step.task);
    const result = this.history.add(step, changes ?? { own: undefined });
    this.merges.onRecorded(step.task);
    if (this.assignment.branch !== undefined) writeBranchResult(this.history.rows, result);
    this.replication.pump();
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
    if (this.#maySendMail) this.#mail.pump(this.durableSequence());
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
    this.#events.copied(this.name, this.assignment.epoch, this.history.from);
  }

  sendMail(): void {
    if (this.#maySendMail) this.#mail.send(this.durableSequence());
  }

  get #maySendMail(): boolean {
    return this.#rules.sendsMessages && this.isActive;
  }

  /** Answers every task whose step a majority of the replicas has, if acknowledging is allowed now. */
  acknowledge(): void {
    if (this.#phase !== 'active' || !this.#mayAcknowledge()) return;
    const durable = this.durableSequence();
    this.#tasks.acknowledge(durable);
    this.#epoch.reads.answer(durable);
  }

  #mayAcknowledge(): boolean {
    return !this.history.isLost && this.#events.mayAcknowledge();
  }

  /** Whether the instance may take a step that no task asks for. */
  get mayTidy(): boolean {
    return this.isActive && !this.handover.holds && !this.seal.holds;
  }

  /** Deletes results whose time is over. Returns the number of rows that it has read, at most `rowsMax`. */
  sweep(rowsMax: number): number {
    if (!this.mayTidy || this.assignment.branch !== undefined) return 0;
    const { read, hasDeleted } = this.results.sweep(
      rowsMax,
      this.assignment.idsKeptMs?.() ?? this.#context.settings.chosenIdsKeptMs,
    );
    if (hasDeleted && this.assignment.partition === 'autonomous') noteTidying(this.history.rows, this.sequence);
    if (hasDeleted) this.record(taskless);
    return read;
  }

  /** The agents whose messages this one remembers, so that it does not run a message twice. */
  senders(): string[] {
    return this.results.senders();
  }

  /** Forgets a sender. This is a step of the agent, so that all replicas do the same. */
  forgetSender(sender: string): void {
    if (!this.mayTidy) return;
    this.results.forgetSender(sender);
    this.record(taskless);
  }

  // ---- reads ----

  /**
   * Reads the current state, once a majority of the replicas has confirmed that this epoch is not fenced. Returns false
   * when the epoch is not active or too many reads are in progress. `done` gets no state when the epoch ends before.
   */
  read(done: (read: StateRead | undefined) => void): boolean {
    if (this.#phase !== 'active') return false;
    return this.#epoch.reads.begin(this.sequence, this.history.state, done, this.onConfirmed);
  }

  /** Like `read`, for all rows. Later steps do not change them. The caller releases them. */
  readRows(done: (pinned: PinnedRows | undefined) => void): boolean {
    if (this.#phase !== 'active') return false;
    this.replication.flush();
    const pinned = this.history.isLost ? undefined : this.#replicaStore.get(this.name)?.pin();
    const onRead = (read: StateRead | undefined): void => {
      if (read === undefined) pinned?.release();
      done(read && pinned);
    };
    const hasBegun = pinned !== undefined && this.read(onRead);
    if (!hasBegun) pinned?.release();
    return hasBegun;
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

  /** Whether this node's replica has every acknowledged step as committed, so that a branch can begin from those. */
  get hasBase(): boolean {
    return this.#phase === 'active' && this.durableSequence() >= 0;
  }

  /** Notes where a new branch begins, with the first entry of its log. */
  #writeBase(): void {
    const { rows, state, mail } = this.history;
    const { settings } = this.#context;
    const own = new StateBytes(state.own()(), settings.statePartBytes);
    writeBase(
      rows,
      { state: own, version: state.version, timers: mail.timers().toArray(), outbox: mail.counts },
      settings,
    );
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
    this.history.use(undefined);
    return this.#endTasks();
  }

  /** Gives up all tasks and returns them for the next instance, which is asked to merge branches anew. */
  #endTasks(): QueuedTask[] {
    this.merges.clear();
    return this.#tasks.end().filter(({ merge }) => merge === undefined);
  }

  #isRetryDue(): boolean {
    const { nowMs, settings } = this.#context;
    if (nowMs < this.#retryMs) return false;
    this.#retryMs = nowMs + settings.holderRetryMs * this.#events.timeoutScale();
    return true;
  }

  tick(): void {
    if (this.#maySendMail) this.#mail.tick(this.durableSequence());
    if (this.#phase === 'ended') return this.#isRetryDue() ? this.runner.repeatRelinquish() : undefined;
    if (this.runner.takeDue()) this.restartCode();
    if (this.#phase === 'active') {
      this.handover.tick();
      this.merges.tick();
      this.seal.look();
      this.#sizeWarning.look(this.stateSize);
    }
    this.#tasks.look();
    this.closure.look();
    if (!this.#isRetryDue()) return;
    if (this.#phase === 'sealing') this.recovery?.tick();
    this.replication.pump();
    this.#reportCopied();
    this.runner.repeatRelinquish();
    this.runner.sendReports();
    this.#epoch.reads.retry(this.onConfirmed);
    this.#tasks.tick();
    this.acknowledge();
  }
}
