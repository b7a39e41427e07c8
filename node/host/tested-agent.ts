import { AgentCode, type CodeChange, progressPerSMax } from '../agents/hosting/agent-code.ts';
import { codeStore } from '../agents/hosting/code-store.ts';
import { encodeMerge } from '../agents/hosting/merge-payload.ts';
import { noStoreIfAutonomous, StoreDrafts } from '../agents/hosting/store-drafts.ts';
import { StoreLink, StoreSession, startTask } from '../agents/hosting/store-session.ts';
import { whatIsTooLarge } from '../agents/model/state-change.ts';
import { noOutputs, readOutputs, type Sending, type TimerSetting } from '../agents/tasks/agent-outputs.ts';
import { limits } from '../kernel/model/settings.ts';
import { applyBatch } from '../lib/rows/batch.ts';
import { Overlay } from '../lib/rows/overlay.ts';
import { allKeys } from '../lib/rows/rows.ts';
import { fromBytes, toBytes } from '../lib/text.ts';
import type { AgentContext, AgentModule, Store } from './agent-api/agent.ts';
import { agentSurroundings } from './agent-api/agent-surroundings.ts';
import { RateLimit } from './runner/agent-output.ts';
import { thrownText } from './runner/thrown-text.ts';

export interface TestedAgentOptions extends Partial<AgentContext> {
  /** Checkpoint to start from, for example one that an older version of the code made. Without it, `init` is called. */
  checkpoint?: Uint8Array;
}

/** Outcome of one task. */
export interface Answered<State, Result> {
  result: Result;
  /** State after the task, as its replicas keep it and as the next instance would restore it. */
  state: State;
  /** Values that the task passed to `context.progress`, in order. */
  progress: unknown[];
  /** Tasks for other agents, and timers. They are not carried out: the test decides what becomes of them. */
  send: Sending[];
  timers: TimerSetting[];
}

/**
 * The task was refused: `handle` threw, or its result or its state cannot be kept. The state is the one before the
 * task.
 */
export class TaskRefused extends Error {
  override readonly name = 'TaskRefused';
}

/** The agent has failed: it cannot start, or its restored state differs from the one that it had. */
export class AgentFailed extends Error {
  override readonly name = 'AgentFailed';
}

/**
 * The agent crashed in the middle of the task, because the test called `recover`. A cluster would run the task again.
 */
export class AgentCrashed extends Error {
  override readonly name = 'AgentCrashed';
}

type Ran = {
  ok: boolean;
  value: Uint8Array;
  state: Uint8Array;
  outputs: Uint8Array | undefined;
  rows: Uint8Array | undefined;
};

/** The rows of a tested agent. */
class TestedRows {
  readonly rows = new Overlay();
  /** Set for a branch, which only autonomous agents have. */
  refusal: string | undefined;

  apply(batch: Uint8Array | undefined): void {
    if (batch !== undefined) applyBatch(batch, this.rows);
  }

  copy(): TestedRows {
    const copy = new TestedRows();
    copy.apply(this.rows.batch());
    return copy;
  }

  get isEmpty(): boolean {
    return this.rows.scan(allKeys).next().done === true;
  }

  /** The reading half of a store. */
  reader(): Pick<Store, 'get' | 'list'> {
    const drafts = new StoreDrafts(this.rows);
    const link = new StoreLink((task, call) =>
      answerSoon(drafts.answer(task, call), (answer) => link.onAnswer(answer)),
    );
    const { get, list } = codeStore(
      new StoreSession(link, startTask),
      agentSurroundings,
      () => new Uint8Array(),
    ) as Store;
    return { get, list };
  }
}

const answerSoon = (answer: Uint8Array | undefined, take: (answer: Uint8Array) => void): void =>
  queueMicrotask(() => answer && take(answer));

/** One instance of the code, and the call that waits for its result. */
class Running<State, Task, Result> {
  readonly #code: AgentCode;
  readonly #drafts: StoreDrafts;
  #pendingResult: PromiseWithResolvers<Ran> | undefined;
  #progress: unknown[] = [];
  /** What the code threw when it last refused a task. */
  thrown: unknown;
  /** The state after the start. */
  readonly started: Promise<Uint8Array>;

  constructor(
    module: AgentModule<State, Task, Result>,
    context: AgentContext,
    from: Uint8Array | undefined,
    rows: TestedRows,
    change?: CodeChange,
  ) {
    const started = Promise.withResolvers<Uint8Array>();
    this.started = started.promise;
    const drafts = new StoreDrafts(rows.rows, rows.refusal);
    this.#drafts = drafts;
    const rate = new RateLimit(progressPerSMax);
    this.#code = new AgentCode(agentSurroundings, {
      started: (state, writes) => {
        const problem = drafts.complete(startTask, writes);
        if (problem !== undefined) return started.reject(new AgentFailed(problem));
        rows.apply(drafts.takeStart());
        started.resolve(state);
      },
      ran: (ok, value, state, outputs, writes) =>
        this.#pendingResult?.resolve({ ok, value, state, outputs, rows: writes }),
      storeCall: (task, call) => answerSoon(drafts.answer(task, call), (answer) => this.#code.onStoreAnswer(answer)),
      progress: (value) => rate.passes(performance.now()) && this.#progress.push(JSON.parse(fromBytes(value))),
      threw: (error) => {
        this.thrown = error;
      },
      failed: (reason) => {
        started.reject(new AgentFailed(reason));
        this.#pendingResult?.reject(new AgentFailed(reason));
      },
    });
    this.#code.start(() => ({ default: module }), { ...context }, from?.slice(), change);
  }

  /** `merges`: the payload is a branch to merge. */
  async run(
    payload: Uint8Array,
    taskId: string,
    merges: boolean,
  ): Promise<Ran & { progress: unknown[]; unkept: string | undefined }> {
    this.#pendingResult = Promise.withResolvers();
    this.#progress = [];
    if (merges) this.#code.merge(payload, taskId);
    else this.#code.run(payload, taskId);
    const ran = await this.#pendingResult.promise;
    const unkept = this.#drafts.complete(taskId, ran.rows);
    return { ...ran, rows: this.#drafts.take(taskId), unkept, progress: this.#progress };
  }

  cancel(): void {
    this.#code.cancel();
  }

  /** Simulates a crash: the result of the running task is ignored. */
  crash(): void {
    this.#pendingResult?.reject(new AgentCrashed('it crashed in the middle of the task'));
  }
}

/** A task that is not answered yet. */
interface Given {
  begun: Promise<void>;
  answered: Promise<unknown>;
}

/**
 * One agent in memory, run by the same contract as on a node, without a cluster. After the start and after each task,
 * the checkpoint is restored beside the agent, and must give the same checkpoint again. Data that the module keeps
 * outside of the state survives a crash here, but not in a cluster.
 */
export class TestedAgent<State, Task, Result> {
  readonly #module: AgentModule<State, Task, Result>;
  #context: AgentContext;
  #running: Running<State, Task, Result>;
  #checkpoint: Uint8Array;
  readonly #rows: TestedRows;
  readonly #version: number;
  /** The last operation that was asked for. Operations run one after the other. */
  #last: Promise<unknown> = Promise.resolve();
  /** Unanswered tasks in order. The first one is running or will run next. */
  readonly #tasks = new Set<Given>();
  #tasksGiven = 0;
  /** Ids of the tasks that the agent has done; for a branch, those since it was created. */
  readonly #doneTasks = new Set<string>();
  #branches = 0;
  /** Number of tasks that have ended, including refused ones. */
  #steps = 0;
  /**
   * Only for a branch: its name, and the state, code version and number of tasks that the agent had when it was
   * created.
   */
  #branchOrigin: { name: string; base: Uint8Array; version: number; steps: number } | undefined;

  private constructor(
    module: AgentModule<State, Task, Result>,
    context: AgentContext,
    running: Running<State, Task, Result>,
    checkpoint: Uint8Array,
    rows: TestedRows,
    version = 1,
  ) {
    this.#module = module;
    this.#context = context;
    this.#running = running;
    this.#checkpoint = checkpoint;
    this.#rows = rows;
    this.#version = version;
  }

  /** Rejects with `AgentFailed`. */
  static async start<State, Task, Result>(
    module: AgentModule<State, Task, Result>,
    { checkpoint, ...given }: TestedAgentOptions,
  ): Promise<TestedAgent<State, Task, Result>> {
    const context = { agent: 'agent-1', type: 'agent', epoch: 1, ...given };
    const rows = new TestedRows();
    const running = new Running(module, context, checkpoint, rows);
    const started = new TestedAgent(module, context, running, await running.started, rows);
    await started.#checkRoundTrip(started.#checkpoint);
    return started;
  }

  get epoch(): number {
    return this.#context.epoch;
  }

  /** The bytes that the replicas would keep now. */
  get checkpoint(): Uint8Array {
    return this.#checkpoint.slice();
  }

  /** Reads the rows that the tasks so far have left. */
  get store(): Pick<Store, 'get' | 'list'> {
    return this.#rows.reader();
  }

  /** The state as the next instance would restore it: a copy, made from the checkpoint. */
  async state(): Promise<State> {
    const { restore } = this.#module;
    if (restore === undefined) return JSON.parse(fromBytes(this.#checkpoint)) as State;
    return restore.call(this.#module, this.#checkpoint.slice(), { ...this.#context });
  }

  /**
   * Runs a task after the earlier ones. `id`: the task's `context.taskId`, for tests in which two calls are the same
   * task. Rejects with `TaskRefused`, `AgentFailed` or `AgentCrashed`.
   */
  task(task: Task, { id }: { id?: string } = {}): Promise<Answered<State, Result>> {
    const begun = Promise.withResolvers<void>();
    const answered = this.#next(() => {
      begun.resolve();
      return this.#runTask(task, id);
    });
    const given = { begun: begun.promise, answered };
    this.#tasks.add(given);
    const over = (): void => void this.#tasks.delete(given);
    answered.then(over, over);
    return answered;
  }

  /** Cancels the running task, or else the next one, as its sender can: the task's `context.signal` is aborted. */
  cancel(): void {
    const [task] = this.#tasks;
    void task?.begun.then(() => this.#running.cancel());
  }

  /**
   * Simulates a crash of the agent's process in the middle of the first unanswered task, if there is one. A new
   * instance starts from the last checkpoint. Rejects with `AgentFailed`.
   */
  async recover(): Promise<void> {
    const [task] = this.#tasks;
    if (task === undefined) return this.#next(() => this.#restart());
    await task.begun;
    this.#running.crash();
    await task.answered.catch((error: unknown) => {
      if (error instanceof AgentFailed) throw error;
    });
  }

  /**
   * Simulates a migration: when its tasks are done, the agent starts on another node in a new epoch. Rejects with
   * `AgentFailed`.
   */
  async move(): Promise<void> {
    await this.#next(() => {
      this.#context = { ...this.#context, epoch: this.epoch + 1 };
      return this.#restart();
    });
  }

  /**
   * Upgrades the agent's code when its tasks are done. Resolves with the agent under the new version, in a new epoch.
   * If the new version has `rollback`, this version must be able to start from its result. Rejects with `AgentFailed`.
   */
  upgrade<S, T, R>(module: AgentModule<S, T, R>): Promise<TestedAgent<S, T, R>> {
    return this.#next(async () => {
      const from = this.#version;
      const to = this.#version + 1;
      const context = { ...this.#context, epoch: this.epoch + 1 };
      const rows = this.#rows.copy();
      const running = new Running(module, context, this.#checkpoint, rows, { from, to });
      const upgraded = new TestedAgent(module, context, running, await running.started, rows, to);
      await upgraded.#checkRoundTrip(upgraded.#checkpoint);
      if (module.rollback !== undefined) {
        const back = { from: to, to: from, newer: () => ({ default: module }) };
        await new Running(this.#module, context, upgraded.#checkpoint, rows.copy(), back).started;
      }
      return upgraded;
    });
  }

  /**
   * Creates a branch: an agent that continues from this state by itself, as on the side of a partition without a
   * majority.
   */
  branch(): Promise<TestedAgent<State, Task, Result>> {
    return this.#next(async () => {
      const module = this.#module;
      const context = this.#context;
      const base = this.#checkpoint;
      if (!this.#rows.isEmpty) throw new AgentFailed(noStoreIfAutonomous);
      const rows = new TestedRows();
      rows.refusal = noStoreIfAutonomous;
      const running = new Running(module, context, base, rows);
      const branch = new TestedAgent(module, context, running, await running.started, rows, this.#version);
      this.#branches += 1;
      const name = [this.#branchOrigin?.name ?? 'branch', this.#branches].join('-');
      branch.#branchOrigin = { name, base, version: this.#version, steps: this.#steps };
      return branch;
    });
  }

  /**
   * Merges a branch when both agents are done with their tasks, and resolves with the merged state. The module's
   * `merge` is only called if both have done tasks. Rejects with `TaskRefused` if a cluster would keep the branch as a
   * fork, or with `AgentFailed`.
   */
  merge(branch: TestedAgent<State, Task, Result>): Promise<State> {
    const itsTasks = branch.#last;
    return this.#next(async () => {
      await itsTasks;
      if (branch.#branchOrigin === undefined) throw new TypeError('merge takes what branch() gave');
      const { name, base, version, steps } = branch.#branchOrigin;
      if (branch.#steps === 0) return this.state();
      if (version !== this.#version) throw new TaskRefused('another version of the code did the tasks of the branch');
      const isAhead = steps === this.#steps;
      this.#steps += 1;
      if (isAhead) {
        this.#checkpoint = branch.#checkpoint;
        await this.#restart();
      } else await this.#mergeIn(branch, name, base);
      for (const id of branch.#doneTasks) this.#doneTasks.add(id);
      return this.state();
    });
  }

  async #mergeIn(branch: TestedAgent<State, Task, Result>, name: string, base: Uint8Array): Promise<void> {
    const both = [...branch.#doneTasks].filter((id) => this.#doneTasks.has(id));
    const payload = encodeMerge({ branch: name, both, base, theirs: branch.#checkpoint });
    await this.#run(payload, name, true);
  }

  #next<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => {});
    return done;
  }

  async #runTask(task: Task, id?: string): Promise<Answered<State, Result>> {
    const payload = toBytes(JSON.stringify(task) ?? 'null');
    if (payload.byteLength > limits.payloadBytesMax) {
      throw new TaskRefused(`the task is ${payload.byteLength} bytes, at most ${limits.payloadBytesMax} are taken`);
    }
    this.#tasksGiven += 1;
    const taskId = id ?? [this.#branchOrigin?.name, `task-${this.#tasksGiven}`].filter(Boolean).join('-');
    this.#steps += 1;
    const answered = await this.#run(payload, taskId, false);
    this.#doneTasks.add(taskId);
    return answered;
  }

  async #run(payload: Uint8Array, taskId: string, merges: boolean): Promise<Answered<State, Result>> {
    const { ok, value, state, outputs, rows, unkept, progress } = await this.#running
      .run(payload, taskId, merges)
      .catch(async (error: unknown) => {
        if (error instanceof AgentCrashed) await this.#restart();
        throw error;
      });
    const parsed: unknown = JSON.parse(fromBytes(value));
    if (!ok) throw new TaskRefused((parsed as { reason: string }).reason, { cause: this.#running.thrown });
    const led = outputs === undefined ? noOutputs : readOutputs(outputs);
    const problem = typeof led === 'string' ? led : (unkept ?? whatIsTooLarge(value, state.byteLength));
    if (problem !== undefined || typeof led === 'string') {
      await this.#restart();
      throw new TaskRefused(problem);
    }
    await this.#checkRoundTrip(state);
    this.#checkpoint = state;
    this.#rows.apply(rows);
    return { result: parsed as Result, state: await this.state(), progress, ...led };
  }

  async #restart(): Promise<void> {
    this.#running = new Running(this.#module, this.#context, this.#checkpoint, this.#rows);
    await this.#running.started;
  }

  async #checkRoundTrip(checkpoint: Uint8Array): Promise<void> {
    const { restore, checkpoint: take } = this.#module;
    // JSON always gives the same state again.
    if (restore === undefined || take === undefined) return;
    let again: Uint8Array;
    try {
      again = take.call(this.#module, await restore.call(this.#module, checkpoint.slice(), { ...this.#context }));
    } catch (error) {
      throw new AgentFailed(`its state cannot be restored: ${thrownText(error)}`);
    }
    if (Buffer.compare(again, checkpoint) === 0) return;
    const [before, after] = [checkpoint, again].map((bytes) => excerpt(bytes, firstDifference(checkpoint, again)));
    throw new AgentFailed(`its checkpoint changes when it is restored: ${before} became ${after}`);
  }
}

const excerptBytes = 60;

function firstDifference(one: Uint8Array, other: Uint8Array): number {
  const at = one.findIndex((byte, index) => byte !== other[index]);
  return at === -1 ? one.byteLength : at;
}

function excerpt(bytes: Uint8Array, around: number): string {
  const from = Math.max(0, around - excerptBytes / 2);
  return Buffer.from(bytes.subarray(from, from + excerptBytes)).toString('utf8');
}

/** Starts one agent of a module in memory, for its author's tests. Rejects with `AgentFailed` when it cannot start. */
export function testAgent<State, Task, Result>(
  module: AgentModule<State, Task, Result>,
  options: TestedAgentOptions = {},
): Promise<TestedAgent<State, Task, Result>> {
  return TestedAgent.start(module, options);
}
