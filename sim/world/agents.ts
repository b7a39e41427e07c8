import { isRollback, noWayBack, type VersionChange } from '../../node/agents/model/rollout.ts';
import { changeBetween } from '../../node/agents/model/state-change.ts';
import { taskTimeMs, whyLate } from '../../node/agents/tasks/agent-outputs.ts';
import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Event, ReturnCause } from '../../node/kernel/interface/event.ts';
import { joined, noBytes, reasonBytes, whyIn } from '../../node/lib/text.ts';
import type { Instant } from '../../node/node.ts';
import type { Answer, Program, ProgramHost, Running, StoreWait } from '../engine/program.ts';
import type { Random } from '../engine/random.ts';

export interface RunnerSettings {
  startMsMin: number;
  startMsMax: number;
  runMsMin: number;
  runMsMax: number;
  /**
   * Time limit of a task, ms: a task that takes longer is cancelled, unless its deadline is later, as in production.
   */
  taskTimeoutMs: number;
  /** Time that a cancelled task has to end, ms; after that its instance is ended. */
  taskGraceMs: number;
  /** A larger state is passed to the node in chunks of this size, before the event that completes it. */
  chunkBytes: number;
  /** Probability that the reason of a failure is longer than a text in a message may be. */
  longReasons: number;
}

export const defaultRunner: RunnerSettings = {
  startMsMin: 5,
  startMsMax: 60,
  runMsMin: 0.1,
  runMsMax: 3,
  taskTimeoutMs: 10_000,
  taskGraceMs: 1_500,
  chunkBytes: 128 * 1024,
  longReasons: 0,
};

interface WaitingTask {
  task: string;
  payload: Uint8Array;
  merges: boolean;
  deadlineMs: number;
}

/** An instance in a registrant. */
export interface RemoteSession {
  /** Why the registrant no longer serves the session; undefined while it does. */
  whyOver(): string | undefined;
}

interface Instance {
  /** Only remote agents have one, from their start on. */
  session?: RemoteSession;
  agent: string;
  epoch: number;
  isInContainer: boolean;
  /** The agent type whose instances share a thread with this one; undefined when it has its own. */
  thread: string | undefined;
  /** Undefined until the instance has started. */
  running: Running | undefined;
  /** The checkpoint that the node knows. */
  knownState: Uint8Array;
  waiting: WaitingTask[];
  /** The running task. */
  task: string | undefined;
  /** The state after the start or after a task is on its way to the node, so no task begins. */
  isSending: boolean;
  /** Set while the running task waits for its store. */
  onStoreAnswer?: ((answer: Uint8Array) => void) | undefined;
  /** Incremented when a task ends, so that callbacks scheduled for an earlier task have no effect. */
  turn: number;
  /** The running task was cancelled. */
  cancelled: boolean;
  /** The running task was cancelled because its time limit has passed. */
  isLate: boolean;
  hangs: boolean;
  /** Factor by which the tasks of the instance take longer. */
  slowness: number;
}

/** Functions of the process in which the runner lives. */
export interface Process extends ProgramHost {
  feed(event: Event): void;
  /** Like `feed`, but the node gets the event together with those that follow within a moment. */
  gather(event: Event): void;
  /** Clocks of the machine. */
  instant(): Instant;
  /** An agent's code begins a task. */
  began(agent: string, task: string): void;
  /** The time that work of usually `ms` takes on the present hardware, ms. */
  scaled(ms: number): number;
  /** Starts a thread, which occupies a core of the machine. Returns how long that takes, ms. */
  threadMs(): number;
  /** Whether the container engine of the machine is stopped; it runs when omitted. */
  isEngineStopped?(): boolean;
  /** Opens the session of a remote agent in its registrant, or says why that is not possible. */
  openSession?(order: EffectOf<'startAgent'>): RemoteSession | string | undefined;
}

const refusal = (reason: string, { isLate }: Instance): Uint8Array => reasonBytes(reason, isLate ? { late: true } : {});
const waitingMax = 10_000;
/** Time to restore the state in a prepared environment, ms. */
const preparedStartMs = 1;
const failedPreparations = 0.05;
const slowPreparations = 0.1;
const slowTimes = 100;
const enginePingMs = 250;
const chunkPauseMsMax = 1;
/** Chunks of one state after which time passes. Simulated chunks may be tiny, and a pause after each would take long. */
const chunkPausesMax = 8;
const longReasonLength = 1_500;
const keyOf = (agent: string, epoch: number): string => `${agent}#${epoch}`;

/**
 * Runs the simulated agent instances of one process; they end with the process. Each instance runs one task at a time.
 */
export class SimRunner {
  readonly #process: Process;
  readonly #random: Random;
  /** A generator of its own, so that the length of a reason changes nothing else in a run. */
  readonly #reasonRandom: Random;
  readonly #returnRandom: Random;
  readonly #programs: ReadonlyMap<string, Program>;
  readonly #settings: RunnerSettings;
  readonly #instances = new Map<string, Instance>();
  /** Agents that ended a shared thread, and have their own since then. */
  readonly #apart = new Set<string>();
  /** Number of starts: gives each start different random numbers. */
  #starts = 0;
  /** Environments prepared for agents that are to move here, by agent. */
  readonly #preparedEnvironments = new Map<string, { migration: number; source: string; isReady: boolean }>();
  /** The node cannot prepare any further environment. */
  isFull = false;

  constructor(process: Process, random: Random, programs: ReadonlyMap<string, Program>, settings: RunnerSettings) {
    this.#process = process;
    this.#random = random;
    this.#reasonRandom = random.fork('reasons');
    this.#returnRandom = random.fork('returns');
    this.#programs = programs;
    this.#settings = settings;
  }

  /** Prepares the environment for an agent. With small probabilities this fails or takes long. */
  prepare({ agent, agentType, source, migration }: EffectOf<'prepareAgent'>): void {
    const { startMsMin, startMsMax } = this.#settings;
    const prepared = { migration, source, isReady: false };
    this.#preparedEnvironments.set(agent, prepared);
    const slowness = this.#random.chance(slowPreparations) ? slowTimes : 1;
    const fails = this.#random.chance(failedPreparations) || this.isFull || !this.#programs.has(agentType);
    this.#process.later(this.#workMs(startMsMin, startMsMax) * slowness + this.#process.threadMs(), () => {
      if (this.#preparedEnvironments.get(agent) !== prepared) return;
      prepared.isReady = !fails;
      if (fails) this.#preparedEnvironments.delete(agent);
      const reason = fails ? this.#worded(`no thread for agent type "${agentType}"`) : '';
      this.#process.feed({ type: 'agentPrepared', agent, migration, reason });
    });
  }

  release(agent: string, migration: number): void {
    if (this.#preparedEnvironments.get(agent)?.migration === migration) this.#preparedEnvironments.delete(agent);
  }

  /** Agents whose prepared environment was neither used nor released. */
  prepared(): string[] {
    return [...this.#preparedEnvironments.keys()];
  }

  /** The instances that exist, running or starting. */
  instances(): { agent: string; epoch: number; task: string | undefined }[] {
    return [...this.#instances.values()].map(({ agent, epoch, task }) => ({ agent, epoch, task }));
  }

  start(order: EffectOf<'startAgent'>): void {
    const { agent, agentType, epoch, source, version, isolation, state: first, more = [], identity, change } = order;
    const state = first && joined([first, ...more]);
    const program = this.#program(agentType, source);
    if (program === undefined) return this.#failLater(order, `no code for agent type "${agentType}"`);
    const key = keyOf(agent, epoch);
    // As in production, a new instance replaces an existing one, which reports nothing more.
    const instance: Instance = {
      agent,
      epoch,
      isInContainer: order.container !== undefined,
      thread: isolation === 'type' && !this.#apart.has(agent) ? agentType : undefined,
      running: undefined,
      knownState: new Uint8Array(0),
      waiting: [],
      task: undefined,
      isSending: false,
      turn: 0,
      cancelled: false,
      isLate: false,
      hangs: false,
      slowness: 1,
    };
    this.#instances.get(key)?.running?.stop?.();
    this.#instances.set(key, instance);
    const { startMsMin, startMsMax } = this.#settings;
    const ready = this.#preparedEnvironments.get(agent);
    // As in production, an environment prepared for other code is kept.
    const wasReady = ready?.isReady === true && ready.source === source;
    if (wasReady) this.#preparedEnvironments.delete(agent);
    const startMs = wasReady
      ? this.#process.scaled(preparedStartMs)
      : this.#workMs(startMsMin, startMsMax) + this.#process.threadMs();
    this.#whenStartable(instance, startMs, () => {
      if (this.#instances.get(key) !== instance || program.stalls === true) return;
      if (order.remote) {
        const session = this.#process.openSession?.(order) ?? 'this node may call no containers';
        if (typeof session === 'string') return this.fail(agent, epoch, session);
        instance.session = session;
      }
      this.#starts += 1;
      const random = this.#random.fork(`${key} ${this.#starts}`);
      const wallMs = (): number => this.#process.instant().wallMs;
      const about = { type: agentType, ...(identity ?? { agent, epoch }), ...(version !== undefined && { version }) };
      const context = {
        ...about,
        ...(order.isPaused && { isPaused: order.isPaused }),
        rows: order.rows,
        startedMs: wallMs(),
        wallMs,
        random: () => random.next(),
      };
      const newer = change?.newer && this.#program(agentType, change.newer.source);
      const started = attempt(() => {
        const from = state && broughtBack(state.slice(), change, newer);
        return program.start(context, from, change, this.#process);
      });
      if (!started.ok) return this.fail(agent, epoch, started.reason);
      // The node has the bytes from which the instance started, even if a new checkpoint would be encoded differently.
      this.#onStarted(instance, started.value, change === undefined ? state : undefined);
    });
  }

  #onStarted(instance: Instance, running: Running, knownState: Uint8Array | undefined): void {
    instance.running = running;
    instance.knownState = knownState ?? running.state;
    // A large state that the node already has is not sent back.
    const isLarge = knownState !== undefined && knownState.byteLength > this.#settings.chunkBytes;
    this.#sendInChunks(instance, isLarge ? noBytes : running.state, (state) => {
      const { agent, epoch } = instance;
      this.#process.feed({ type: 'agentStarted', agent, epoch, state, rows: running.firstRows });
    });
  }

  /** As in production, the start of a container waits for its engine. */
  #whenStartable(instance: Instance, afterMs: number, start: () => void): void {
    this.#process.later(afterMs, () => {
      if (!instance.isInContainer || this.#process.isEngineStopped?.() !== true) start();
      else if (this.#isAt(instance, 0)) this.#whenStartable(instance, enginePingMs, start);
    });
  }

  #program(agentType: string, source: string): Program | undefined {
    const program = this.#programs.get(agentType);
    return program?.version?.(source) ?? program;
  }

  /**
   * Runs a task. A task for an instance that is gone is dropped: the node asked for that end or was told of it, and
   * runs the task again.
   */
  run({ agent, epoch, task, payload, merges = false, deadlineMs }: EffectOf<'runTask'>): void {
    const instance = this.#instances.get(keyOf(agent, epoch));
    if (instance === undefined) return;
    if (instance.waiting.length >= waitingMax) return this.fail(agent, epoch, 'too many tasks are waiting');
    instance.waiting.push({ task, payload: payload.slice(), merges, deadlineMs });
    this.#runNext(instance);
  }

  /** As all reports of a runner, the answer is a separate event. */
  query({ agent, epoch, request, question }: EffectOf<'queryAgent'>): void {
    const asked = attempt(() =>
      this.#instances.get(keyOf(agent, epoch))?.running?.query?.(question, (answer) => {
        this.#process.later(0, () => this.#process.feed({ type: 'agentQueried', request, answer }));
      }),
    );
    if (!asked.ok) this.fail(agent, epoch, asked.reason);
  }

  answerStore({ agent, epoch, answer }: EffectOf<'storeAnswer'>): void {
    const { runMsMin, runMsMax } = this.#settings;
    const resume = this.#instances.get(keyOf(agent, epoch))?.onStoreAnswer;
    if (resume !== undefined) this.#process.later(this.#workMs(runMsMin, runMsMax), () => resume(answer));
  }

  /** Returns the tasks that have not begun to the node. */
  recall(agent: string, epoch: number): void {
    const instance = this.#instances.get(keyOf(agent, epoch));
    if (instance === undefined) return;
    const { waiting } = instance;
    instance.waiting = [];
    this.#return(
      instance,
      waiting.map(({ task }) => task),
      'recall',
    );
  }

  #return(instance: Instance, tasks: string[], cause: ReturnCause): void {
    this.#process.later(0, () => {
      const { agent, epoch } = instance;
      if (this.#instances.get(keyOf(agent, epoch)) !== instance) return;
      this.#process.feed({ type: 'tasksReturned', agent, epoch, tasks, cause });
    });
  }

  /** Cancels the running task. Some code stops in the middle of the task; other code is told and continues. */
  cancel(agent: string, epoch: number, task: string): void {
    const instance = this.#instances.get(keyOf(agent, epoch));
    if (instance?.task !== task || instance.running === undefined || instance.hangs) return;
    instance.cancelled = true;
    // Code that waits for its store has begun, so only its own end takes the task back.
    if (instance.onStoreAnswer !== undefined) return;
    if (instance.running.endures === true || !this.#random.chance(0.7)) return;
    this.#endTask(instance);
    const value = refusal('it was given up on the way', instance);
    // As all reports of a runner, this one is a separate event and never comes while effects are being carried out.
    this.#process.later(0, () => {
      const { epoch: now } = instance;
      if (this.#instances.get(keyOf(agent, now)) !== instance) return;
      this.#process.feed({ type: 'taskRan', agent, epoch: now, task, ok: false, value, state: undefined });
      this.#runNext(instance);
    });
  }

  #endTask(instance: Instance): void {
    instance.task = undefined;
    instance.turn += 1;
  }

  stop(agent: string, epoch: number): void {
    this.#instances.get(keyOf(agent, epoch))?.running?.stop?.();
    this.#instances.delete(keyOf(agent, epoch));
  }

  /** Continues an instance under another epoch. As in production, nothing is reported when the instance is gone. */
  renew(agent: string, from: number, epoch: number): void {
    const instance = this.#instances.get(keyOf(agent, from));
    if (instance === undefined) return;
    this.#instances.delete(keyOf(agent, from));
    instance.epoch = epoch;
    this.#instances.set(keyOf(agent, epoch), instance);
    instance.running?.renew?.(epoch);
  }

  /**
   * Returns the fencing token that an instance passes to external systems; undefined before the start, or when the code
   * has none.
   */
  token(agent: string, epoch: number): number | undefined {
    return this.#instances.get(keyOf(agent, epoch))?.running?.token;
  }

  /** Crashes an instance, and all that share its thread. As in production, the guilty one then gets its own thread. */
  fail(agent: string, epoch: number, reason: string): void {
    const instance = this.#instances.get(keyOf(agent, epoch));
    if (instance === undefined) return;
    this.stop(agent, epoch);
    this.#failLater(instance, reason);
    if (instance.thread === undefined) return;
    this.#apart.add(agent);
    for (const other of this.#instances.values()) {
      if (other.thread !== instance.thread) continue;
      this.stop(other.agent, other.epoch);
      this.#failLater(other, `${agent} ended their thread: ${reason}`, true);
    }
  }

  /** Ends the running containers, as an engine does when it stops. Their agents are not to blame. */
  endContainers(): void {
    for (const instance of this.#instances.values()) {
      if (!instance.isInContainer || instance.running === undefined) continue;
      this.stop(instance.agent, instance.epoch);
      this.#failLater(instance, 'the container engine has stopped', true);
    }
  }

  /** Makes an instance hang in its current task, or in the next one. */
  hang(agent: string, epoch: number): void {
    const instance = this.#instances.get(keyOf(agent, epoch));
    if (instance !== undefined) instance.hangs = true;
  }

  /** From now on the tasks of an instance take `times` as long. */
  slow(agent: string, epoch: number, times: number): void {
    const instance = this.#instances.get(keyOf(agent, epoch));
    if (instance !== undefined) instance.slowness = times;
  }

  /** Ends the faults of all instances. One that hangs in a task already goes on to do so. */
  calm(): void {
    for (const instance of this.#instances.values()) {
      instance.slowness = 1;
      if (instance.task === undefined) instance.hangs = false;
    }
  }

  #failLater(failed: Pick<Instance, 'agent' | 'epoch'> & Partial<Instance>, why: string, innocent = false): void {
    const { agent, epoch, task, isSending } = failed;
    // As in production, a task counts as running until its outcome is reported.
    const atRest = task === undefined && (isSending !== true || failed.turn === 0);
    const blame = { ...(innocent && { innocent }), ...(atRest && { atRest }) };
    const event = { type: 'agentFailed', agent, epoch, reason: this.#worded(why), ...blame } as const;
    this.#process.later(0, () => this.#process.feed(event));
  }

  #worded(reason: string): string {
    return this.#reasonRandom.chance(this.#settings.longReasons)
      ? reason.padEnd(longReasonLength, ' and so on')
      : reason;
  }

  #runNext(instance: Instance): void {
    if (instance.task !== undefined || instance.isSending || instance.running === undefined) return;
    const { nowMs } = this.#process.instant();
    const late: string[] = [];
    let next = instance.waiting.shift();
    for (; next !== undefined && next.deadlineMs <= nowMs; next = instance.waiting.shift()) late.push(next.task);
    // As in production, the result of a quick task may pass the return of the expired tasks before it.
    const passes = late.length > 0 && instance.slowness === 1 && this.#returnRandom.chance(0.5);
    if (next !== undefined && passes) this.#begin(instance, next, true);
    if (late.length > 0) this.#return(instance, late, 'deadline');
    if (next !== undefined && !passes) this.#begin(instance, next);
  }

  #begin(instance: Instance, next: WaitingTask, isInstant = false): void {
    this.#process.began(instance.agent, next.task);
    instance.task = next.task;
    instance.cancelled = false;
    instance.isLate = false;
    instance.hangs ||= !next.merges && instance.running?.hangs?.(next.payload) === true;
    const { runMsMin, runMsMax } = this.#settings;
    const { turn } = instance;
    const { task, merges, deadlineMs } = next;
    const withinMs = taskTimeMs({ task, merges, leftMs: deadlineMs - this.#process.instant().nowMs }, this.#settings);
    const tookMs = isInstant ? 0 : this.#workMs(runMsMin, runMsMax) * instance.slowness;
    this.#process.later(Math.min(tookMs, withinMs), () => {
      if (instance.turn !== turn) return;
      if (!instance.hangs && tookMs < withinMs) return this.#answer(instance, next);
      this.#process.later(Math.max(0, withinMs - tookMs), () => {
        if (this.#isAt(instance, turn)) this.#timeOut(instance, next, withinMs, Math.max(0, tookMs - withinMs));
      });
    });
  }

  #workMs(msMin: number, msMax: number): number {
    return this.#process.scaled(this.#random.between(msMin, msMax));
  }

  #isAt(instance: Instance, turn: number): boolean {
    return instance.turn === turn && this.#instances.get(keyOf(instance.agent, instance.epoch)) === instance;
  }

  /** As in production, a task is cancelled at its time limit and then has `taskGraceMs` to end. */
  #timeOut(instance: Instance, next: WaitingTask, withinMs: number, leftMs: number): void {
    const { taskGraceMs } = this.#settings;
    const { turn } = instance;
    const late = `it did not answer task ${next.task}${whyLate(withinMs, this.#settings)} within ${taskGraceMs} ms`;
    instance.isLate = true;
    this.cancel(instance.agent, instance.epoch, next.task);
    this.#process.later(Math.min(leftMs, taskGraceMs), () => {
      if (!this.#isAt(instance, turn)) return;
      if (!instance.hangs && leftMs < taskGraceMs) this.#answer(instance, next);
      else this.fail(instance.agent, instance.epoch, late);
    });
  }

  #answer(instance: Instance, { task, payload, merges }: WaitingTask): void {
    const { agent, epoch, running } = instance;
    if (this.#instances.get(keyOf(agent, epoch)) !== instance || running === undefined) return;
    const lost = instance.session?.whyOver();
    if (lost !== undefined) {
      this.stop(agent, epoch);
      // As in production, only the first task of a session is blamed for its end.
      return this.#failLater(instance, lost, instance.turn > 0);
    }
    const { cancelled } = instance;
    this.#continue(instance, task, () =>
      merges
        ? (running.merge?.(payload) ?? cannotMerge(running))
        : (running.begin?.(payload, cancelled, task) ?? running.handle(payload, cancelled, task)),
    );
  }

  /** Runs the code until its task ends, or waits for the node. */
  #continue(instance: Instance, task: string, run: () => Answer | StoreWait): void {
    const { agent, epoch, running, turn } = instance;
    if (!this.#isAt(instance, turn) || running === undefined) return;
    instance.onStoreAnswer = undefined;
    const outcome = attempt(run);
    if (!outcome.ok) return this.fail(agent, epoch, outcome.reason);
    const answer = outcome.value;
    if ('call' in answer) {
      instance.onStoreAnswer = (bytes) => this.#continue(instance, task, () => answer.resume(bytes));
      return this.#process.feed({ type: 'storeCall', agent, epoch, task, call: answer.call });
    }
    this.#endTask(instance);
    instance.isSending = true;
    const { ok, value, state, outputs, rows, progress = [] } = answer;
    for (const report of progress) this.#process.feed({ type: 'taskProgress', agent, epoch, task, value: report });
    // As in production, the node receives only the changed part of the state.
    const change = ok ? (answer.change ?? changeBetween(instance.knownState, state)) : undefined;
    if (ok) instance.knownState = state;
    const result = ok ? value : refusal(whyIn(value).reason, instance);
    this.#sendInChunks(instance, change?.inserted ?? noBytes, (inserted) => {
      const outcome = { task, ok, value: result, state: change && { ...change, inserted }, outputs, rows };
      const event = { type: 'taskRan', agent, epoch: instance.epoch, ...outcome } as const;
      // As in production, the next task may begin, and even end, before the node has handled this outcome.
      if (instance.waiting.length > 0 && running.stepped === undefined) return this.#process.gather(event);
      this.#process.feed(event);
      const stepped = attempt(() => running.stepped?.());
      if (!stepped.ok) this.fail(agent, instance.epoch, stepped.reason);
    });
  }

  /**
   * Sends large bytes in chunks with time between them, as in production, and then begins the next task. `last` sends
   * the last chunk. An instance that ends meanwhile sends nothing more.
   */
  #sendInChunks(instance: Instance, bytes: Uint8Array, last: (rest: Uint8Array) => void, from = 0): void {
    const { chunkBytes } = this.#settings;
    instance.isSending = true;
    for (let at = from; this.#isAt(instance, instance.turn); at += chunkBytes) {
      const next = at + chunkBytes;
      if (next >= bytes.byteLength) {
        instance.isSending = false;
        last(bytes.slice(at));
        return this.#runNext(instance);
      }
      const { agent, epoch } = instance;
      this.#process.feed({ type: 'stateChunk', agent, epoch, bytes: bytes.slice(at, next) });
      if (next > chunkPausesMax * chunkBytes) continue;
      const pauseMs = this.#workMs(0, chunkPauseMsMax);
      return this.#process.later(pauseMs, () => this.#sendInChunks(instance, bytes, last, next));
    }
  }
}

const noMerge = new TextEncoder().encode('{"reason":"its code has no merge function"}');
const cannotMerge = ({ state }: Running): Answer => ({ ok: false, value: noMerge, state });
/** Converts the state of a newer version for an older version, by the rules of production. */
function broughtBack(state: Uint8Array, change: VersionChange | undefined, newer: Program | undefined): Uint8Array {
  if (change === undefined || !isRollback(change)) return state;
  if (newer === undefined) throw new Error(`${noWayBack}: version ${change.from} is not kept any more`);
  if (newer.rollback !== undefined) return newer.rollback(state, change);
  if (newer.migrates === true) throw new Error(`${noWayBack}: version ${change.from} has migrate and no rollback`);
  return state;
}

/** Maps the node's effects on agents to calls of its runner. */
export const runnerEffects = (runner: () => SimRunner | undefined) => ({
  startAgent: (effect: EffectOf<'startAgent'>) => runner()?.start(effect),
  stopAgent: ({ agent, epoch }: EffectOf<'stopAgent'>) => runner()?.stop(agent, epoch),
  renewAgent: ({ agent, from, epoch }: EffectOf<'renewAgent'>) => runner()?.renew(agent, from, epoch),
  prepareAgent: (effect: EffectOf<'prepareAgent'>) => runner()?.prepare(effect),
  releaseAgent: ({ agent, migration }: EffectOf<'releaseAgent'>) => runner()?.release(agent, migration),
  /** Simulated agents need no threads. */
  keepThreads: () => {},
  runTask: (effect: EffectOf<'runTask'>) => runner()?.run(effect),
  queryAgent: (effect: EffectOf<'queryAgent'>) => runner()?.query(effect),
  storeAnswer: (effect: EffectOf<'storeAnswer'>) => runner()?.answerStore(effect),
  recallTasks: ({ agent, epoch }: EffectOf<'recallTasks'>) => runner()?.recall(agent, epoch),
  cancelTask: ({ agent, epoch, task }: EffectOf<'cancelTask'>) => runner()?.cancel(agent, epoch, task),
});

type Attempt<T> = { ok: true; value: T } | { ok: false; reason: string };

function attempt<T>(run: () => T): Attempt<T> {
  try {
    return { ok: true, value: run() };
  } catch (error) {
    return { ok: false, reason: error instanceof Error ? error.message : String(error) };
  }
}
