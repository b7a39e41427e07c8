import type { ReturnCause } from '../../kernel/interface/event.ts';
import { joined, noBytes } from '../../lib/text.ts';
import type { CodeFile, OnReport, Order, OrderOf, Runner, StartedInstance } from '../runner/ports.ts';
import { chunkBytes } from '../runner/ports.ts';
import { localeOf } from '../runner/process-table.ts';
import { InstanceMap } from '../runner/runner-instances.ts';
import type { SeparatedAgents } from '../runner/separated-agents.ts';
import { thrownText } from '../runner/thrown-text.ts';
import { toMachineMs } from '../threads/thread-board.ts';
import type { WorkerLimits } from '../threads/worker-runner.ts';
import type { FromWorkerProcess, ToWorkerProcess } from './message.ts';
import { WorkerProcess, type WorkerProcessEnd, type WorkerProcessInit } from './process.ts';

export interface AgentsLimits extends WorkerLimits {
  /** Interval between pings to the worker process. */
  pingIntervalMs: number;
  /** Consecutive pings that the process may leave unanswered. */
  pingsMax: number;
  /** Bytes that the process may leave unread, and so may the node, apart from the answers to tasks. */
  unreadBytesMax: number;
}

export interface WorkerProcessUse {
  /** Processor time since the process started. */
  cpuMs: number;
  residentBytes: number;
}

export interface WorkerProcessRunnerInit
  extends Pick<WorkerProcessInit, 'program' | 'confinement' | 'type' | 'environment' | 'table' | 'scratch'> {
  /** Program of the threads: `worker.ts` or its build. */
  workerUrl: URL;
  separatedAgents: SeparatedAgents;
  /** Environment variables of the agents. Apart from these, agents see only their time zone, locale and home. */
  variables?: Readonly<Record<string, string>>;
  onReport: OnReport;
  limits?: Partial<AgentsLimits>;
  /** Receives each line that agents print. `agent` is undefined for output that bypasses the streams of the threads. */
  log?: (agent: string | undefined, line: string) => void;
  /** Called when the process has crashed or had to be ended. `lines`: its last output. */
  trouble?: (reason: string, lines: readonly string[]) => void;
  /** Called with the resource usage of the process each time that it answers a ping. */
  used?: (use: WorkerProcessUse) => void;
}

/** A task that an agent was given and has not answered. */
interface GivenTask {
  deadlineMs: number | undefined;
  isRecalled: boolean;
}

/** One start of an agent. */
interface Resident {
  readonly id: number;
  readonly agent: string;
  epoch: number;
  order: Omit<OrderOf<'startAgent'>, 'state' | 'more'>;
  isStarting: boolean;
  readonly tasks: Map<string, GivenTask>;
  thread: number | undefined;
  /** The state that the agent is being started from, if it is a single buffer. */
  from: Uint8Array | undefined;
  /** The writes that came ahead of the next `started` or `ran`. */
  rows?: Uint8Array | undefined;
  /** Set until the start is sent: the chunks of its state, and the messages that must follow it. */
  upload: { views: Uint8Array[]; at: number; behind: (() => void)[] } | undefined;
}

const defaults = { pingIntervalMs: 1_000, pingsMax: 10, unreadBytesMax: 256 * 1024 * 1024 };
/** Two processes may read the machine's clock with a difference of less than this. */
const clocksApartMs = 1;
/** Time after the end of an instance in which its last lines may still arrive. */
const lastLinesMs = 10_000;

/**
 * Runs the threads of one type's agents in a child process. An agent can fill a thread's memory in ways that end the whole
 * process, whatever limit the thread has, and the node must survive that. The process starts with the first agent, or
 * earlier if `keep` is called. When it ends, another one takes its place.
 */
export class WorkerProcessRunner implements Runner {
  readonly #init: WorkerProcessRunnerInit;
  readonly #limits: typeof defaults & Partial<AgentsLimits>;
  readonly #residents = new Map<number, Resident>();
  readonly #byKey = new InstanceMap<Resident>();
  /** The agents under whose names the process may print, each with its number of recent instances. */
  readonly #printing = new Map<string, number>();
  /** Migrations for which agents are being prepared, by agent. */
  readonly #preparingMigrations = new Map<string, number>();
  readonly #uploads: Resident[] = [];
  #isUploading = false;
  /** Answers of the store that wait until the channel has room, by resident and task. A task waits for one at a time. */
  readonly #storeAnswers = new Map<string, { id: number; task: string; answer: Uint8Array }>();
  #process: WorkerProcess | undefined;
  #ids = 0;
  /** Number of idle threads to keep ready. Undefined: the process need not run before the first agent comes. */
  #sparesWanted: number | undefined;
  #isStopped = false;

  constructor(init: WorkerProcessRunnerInit) {
    this.#init = init;
    this.#limits = { ...defaults, ...init.limits };
  }

  /** Starts the process if there is none, and keeps that many idle threads ready in it. */
  keep(threads: number): void {
    this.#sparesWanted = threads;
    if (this.#process === undefined) this.#beginAnew();
    else this.#process.send({ type: 'keep', threads });
  }

  send(order: Order): void {
    if (this.#isStopped || order.type === 'keepThreads' || order.type === 'queryAgent') return;
    if (order.type === 'startAgent') return this.#start(order);
    if (order.type === 'prepareAgent') return this.#prepare(order);
    if (order.type === 'releaseAgent') return this.#release(order);
    const resident = order.type === 'renewAgent' ? this.#byKey.renew(order) : this.#byKey.get(order);
    if (resident === undefined) return;
    const { id } = resident;
    switch (order.type) {
      case 'runTask': {
        const { task, payload, merges = false, deadlineMs, trace } = order;
        resident.tasks.set(task, { deadlineMs, isRecalled: false });
        const untilMs = deadlineMs === undefined ? undefined : toMachineMs(deadlineMs);
        return this.#send(resident, { type: 'run', id, task, merges, untilMs, ...(trace && { trace }) }, payload);
      }
      case 'storeAnswer': {
        const isWaiting = this.#storeAnswers.size > 0;
        this.#storeAnswers.set(`${id} ${order.task}`, { id, task: order.task, answer: order.answer });
        return isWaiting ? undefined : this.#sendStoreAnswers();
      }
      case 'recallTasks':
        for (const given of resident.tasks.values()) given.isRecalled = true;
        return this.#send(resident, { type: 'recall', id });
      case 'cancelTask':
        return this.#send(resident, { type: 'cancel', id, task: order.task });
      case 'renewAgent':
        resident.epoch = order.epoch;
        return this.#send(resident, { type: 'renew', id, epoch: order.epoch });
      case 'stopAgent':
        this.#forget(resident);
        return this.#process?.send({ type: 'stop', id });
    }
  }

  #start({ state, more = [], ...order }: OrderOf<'startAgent'>): void {
    const { agent, epoch } = order;
    this.send({ type: 'stopAgent', agent, epoch });
    this.#ids += 1;
    const resident: Resident = {
      id: this.#ids,
      agent,
      epoch,
      order,
      isStarting: true,
      tasks: new Map<string, GivenTask>(),
      thread: undefined,
      from: more.length === 0 ? state : undefined,
      upload: undefined,
    };
    this.#residents.set(resident.id, resident);
    this.#printing.set(agent, (this.#printing.get(agent) ?? 0) + 1);
    this.#byKey.set(order, resident);
    try {
      const process = this.#ready();
      const { change } = order;
      const newer = change?.newer && withOwnFile(change.newer, process);
      resident.order = { ...withOwnFile(order, process), change: change && { ...change, newer } };
    } catch (error) {
      setImmediate(() => this.#fail(resident, `it cannot be started: ${thrownText(error)}`, false));
      return;
    }
    const views = state && [state, ...more];
    const size = views?.reduce((sum, { byteLength }) => sum + byteLength, 0) ?? 0;
    // When all agents restart at once, their code and states together may be more than the process may leave unread.
    if (size <= chunkBytes && !this.#process?.isBackedUp) return this.#sendStart(resident, views && [joined(views)]);
    const chunks = views && (size <= chunkBytes ? [joined(views)] : views.flatMap(pieces));
    resident.upload = { views: chunks ?? [], at: 0, behind: [] };
    this.#uploads.push(resident);
    if (this.#isUploading) return;
    this.#isUploading = true;
    setImmediate(() => this.#uploadNext());
  }

  #prepare(what: OrderOf<'prepareAgent'>): void {
    const { agent, migration } = what;
    this.#preparingMigrations.set(agent, migration);
    try {
      const process = this.#ready();
      process.send({ type: 'prepare', what: { ...withOwnFile(what, process), isolation: this.#isolationOf(what) } });
    } catch (error) {
      setImmediate(() => this.#onPrepared(agent, migration, `it cannot be started: ${thrownText(error)}`));
    }
  }

  #release({ agent, migration }: OrderOf<'releaseAgent'>): void {
    if (this.#preparingMigrations.get(agent) === migration) this.#preparingMigrations.delete(agent);
    this.#process?.send({ type: 'release', agent, migration });
  }

  async stopAll(): Promise<void> {
    this.#isStopped = true;
    this.#residents.clear();
    this.#byKey.clear();
    this.#preparingMigrations.clear();
    await this.#process?.close();
  }

  // ---- messages to the process ----

  /** Returns the process, started if there is none. Throws the system's error when no more processes can be started. */
  #ready(): WorkerProcess {
    if (this.#process !== undefined) return this.#process;
    const { workerUrl, variables } = this.#init;
    const locale = localeOf(variables);
    const { pingIntervalMs, pingsMax, unreadBytesMax, ...limits } = this.#limits;
    // If the constructor throws, the caller gets the error, and the end of that process is not reported as well.
    const made: { process?: WorkerProcess } = {};
    const begun = new WorkerProcess({
      ...this.#init,
      locale,
      pingIntervalMs,
      pingsMax,
      unreadBytesMax,
      onMessage: (message, bytes) => this.#onMessage(message, bytes),
      log: (line) => this.#init.log?.(undefined, line),
      onEnd: (end) => made.process && this.#onEnd(made.process, end),
    });
    made.process = begun;
    this.#process = begun;
    const inThreads = { ...variables, ...locale, ...begun.home };
    const directory = begun.codeDirectory;
    begun.send({ type: 'open', workerUrl: workerUrl.href, directory, variables: inThreads, limits, unreadBytesMax });
    if (this.#sparesWanted !== undefined) begun.send({ type: 'keep', threads: this.#sparesWanted });
    return begun;
  }

  /** Sends a message in order: after the agent's start, if that is not sent yet. */
  #send(resident: Resident, message: ToWorkerProcess, ...bytes: Uint8Array[]): void {
    if (resident.upload === undefined) this.#process?.send(message, ...bytes);
    else resident.upload.behind.push(() => this.#process?.send(message, ...bytes));
  }

  /** Many agents may read large values at once, which together are more than the process may leave unread. */
  #sendStoreAnswers(): void {
    const process = this.#process;
    for (const [key, { id, task, answer }] of this.#storeAnswers) {
      if (process?.isBackedUp) return process.whenTaken(() => this.#sendStoreAnswers());
      this.#storeAnswers.delete(key);
      if (this.#residents.has(id)) process?.send({ type: 'storeAnswer', id, task }, answer);
    }
  }

  #sendStart({ id, order }: Resident, last: Uint8Array[] = []): void {
    const fullOrder = { ...order, isolation: this.#isolationOf(order) };
    this.#process?.send({ type: 'start', id, order: fullOrder }, ...last);
  }

  /**
   * Sends the starts that wait, one after the other. A chunk of a large state waits until the one before is written;
   * starts with small states go together until the channel is backed up.
   */
  #uploadNext(): void {
    const process = this.#process;
    for (let resident = this.#uploads[0]; resident !== undefined; resident = this.#uploads[0]) {
      const { upload } = resident;
      if (upload === undefined || process === undefined || this.#residents.get(resident.id) !== resident) {
        this.#uploads.shift();
        continue;
      }
      const piece = upload.views.slice(upload.at, upload.at + piecesWithin(upload.views, upload.at));
      upload.at += piece.length;
      if (upload.at < upload.views.length) process.send({ type: 'state', id: resident.id }, ...piece);
      else {
        this.#uploads.shift();
        this.#sendStart(resident, piece);
        resident.upload = undefined;
        for (const say of upload.behind) say();
      }
      const isWhole = piece.length === upload.views.length;
      if (!isWhole || process.isBackedUp) return process.whenTaken(() => setImmediate(() => this.#uploadNext()));
    }
    this.#isUploading = false;
  }

  #isolationOf({ agent, isolation }: Pick<StartedInstance, 'agent' | 'isolation'>): StartedInstance['isolation'] {
    return this.#init.separatedAgents.has(agent) ? 'agent' : isolation;
  }

  // ---- messages from the process ----

  #onMessage(message: FromWorkerProcess, bytes: Uint8Array[]): void {
    if (message.type === 'pong') return this.#init.used?.(message);
    if (message.type === 'printed') return this.#onPrinted(message.agent, message.line);
    if (message.type === 'prepared') return this.#onPrepared(message.agent, message.migration, message.reason);
    if (message.type === 'chunk') this.#askForMore();
    const resident = this.#residents.get(message.id);
    // The agent was stopped in the meantime.
    if (resident === undefined) return;
    const { agent, epoch } = resident;
    const { onReport } = this.#init;
    const [first = noBytes, second = noBytes] = bytes;
    const { rows } = resident;
    resident.rows = message.type === 'rows' ? first : undefined;
    if (message.type === 'rows') return;
    if (message.type === 'assigned') resident.thread = message.thread;
    else if (message.type === 'storeCall')
      onReport({ type: 'storeCall', agent, epoch, task: message.task, call: first });
    else if (message.type === 'chunk') onReport({ type: 'stateChunk', agent, epoch, bytes: first });
    else if (message.type === 'failed') this.#fail(resident, message.reason, message.innocent, message.atRest);
    else if (message.type === 'started') {
      const state = bytes.length === 0 ? (resident.from ?? noBytes) : first;
      resident.isStarting = false;
      resident.from = undefined;
      onReport({ type: 'agentStarted', agent, epoch, state, rows });
    } else if (message.type === 'returned') this.#onReturned(resident, message.tasks, message.cause);
    else if (resident.tasks.has(message.task)) {
      const { task } = message;
      if (message.type === 'progress') return onReport({ type: 'taskProgress', agent, epoch, task, value: first });
      const { ok, change, leads } = message;
      resident.tasks.delete(task);
      const state = change && { ...change, inserted: second };
      const outputs = leads ? bytes.at(-1) : undefined;
      onReport({ type: 'taskRan', agent, epoch, task, ok, value: first, state, outputs, rows });
    }
  }

  /** Agents can write to the channel, so the name of an agent that does not run in this process counts for nothing. */
  #onPrinted(agent: string, line: string): void {
    this.#init.log?.(this.#printing.has(agent) ? agent : undefined, line);
  }

  /**
   * Accepts a returned task only if it was recalled or its deadline has passed. Otherwise the process could return the
   * same task without end.
   */
  #onReturned(resident: Resident, tasks: readonly string[], cause: ReturnCause): void {
    const nowMs = performance.now() + clocksApartMs;
    const returned = [...new Set(tasks)].filter((task) => resident.tasks.has(task));
    for (const task of returned) {
      const { isRecalled = false, deadlineMs = Number.POSITIVE_INFINITY } = resident.tasks.get(task) ?? {};
      if (!isRecalled && deadlineMs > nowMs) return this.#process?.end('it returned a task that was not recalled');
    }
    for (const task of returned) resident.tasks.delete(task);
    this.#init.onReport({
      type: 'tasksReturned',
      agent: resident.agent,
      epoch: resident.epoch,
      tasks: returned,
      cause,
    });
  }

  /** Asks for the next chunk in a later turn, when the node has processed this one. */
  #askForMore(): void {
    const process = this.#process;
    setImmediate(() => process?.send({ type: 'more' }));
  }

  #onPrepared(agent: string, migration: number, reason: string): void {
    if (this.#preparingMigrations.get(agent) !== migration) return;
    this.#preparingMigrations.delete(agent);
    this.#init.onReport({ type: 'agentPrepared', agent, migration, reason });
  }

  #fail(resident: Resident, reason: string, innocent: boolean, atRest = false): void {
    if (this.#residents.get(resident.id) !== resident) return;
    this.#forget(resident);
    this.#init.onReport({
      type: 'agentFailed',
      agent: resident.agent,
      epoch: resident.epoch,
      reason,
      innocent,
      atRest,
    });
  }

  #forget(resident: Resident): void {
    this.#residents.delete(resident.id);
    setTimeout(this.#endPrinting.bind(this, resident.agent), lastLinesMs).unref();
    if (this.#byKey.get(resident) === resident) this.#byKey.take(resident);
  }

  #endPrinting(agent: string): void {
    const instances = this.#printing.get(agent) ?? 0;
    if (instances > 1) this.#printing.set(agent, instances - 1);
    else this.#printing.delete(agent);
  }

  // ---- the end of the process ----

  #onEnd(ended: WorkerProcess, { reason, thread, lines }: WorkerProcessEnd): void {
    if (this.#process !== ended) return;
    this.#process = undefined;
    this.#storeAnswers.clear();
    const residents = [...this.#residents.values()];
    const preparing = [...this.#preparingMigrations];
    this.#init.trouble?.(`the process of the agents has ended: ${reason}`, lines);
    const guilty = toBlame(residents, thread);
    // With several suspects, a thread for each would cost more than it is worth.
    const known = thread === undefined && guilty.size > 1 ? [] : guilty;
    for (const { agent, order, thread: of } of known)
      if (order.isolation === 'type' && (of === thread || thread === undefined)) this.#init.separatedAgents.add(agent);
    // The next process starts now, so that it is ready when the agents restart. If this one ended before its first
    // answer, no other is started.
    if (ended.hasAnswered && (this.#sparesWanted !== undefined || residents.length > 0)) this.#beginAnew();
    for (const resident of residents) {
      const isInnocent = guilty.size > 0 && !guilty.has(resident);
      this.#fail(resident, reasonFor(resident, guilty, reason), isInnocent);
    }
    for (const [agent, migration] of preparing)
      this.#onPrepared(agent, migration, `the process that prepared it has ended: ${reason}`);
  }

  #beginAnew(): void {
    if (this.#isStopped) return;
    try {
      this.#ready();
    } catch {
      // The next start of an agent tries again and reports the error.
    }
  }
}

/** Large code is a file of the node, which the process cannot read. */
function withOwnFile<C extends CodeFile>(code: C, process: WorkerProcess): C {
  return code.file === undefined ? code : { ...code, file: process.copyIn(code.file) };
}

function pieces(view: Uint8Array): Uint8Array | Uint8Array[] {
  if (view.byteLength <= chunkBytes) return view;
  return Array.from({ length: Math.ceil(view.byteLength / chunkBytes) }, (_, at) =>
    view.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
}

/** Number of views, counted from `from`, that make up one chunk. */
function piecesWithin(views: readonly Uint8Array[], from: number): number {
  let at = from;
  let bytes = 0;
  for (; at < views.length && bytes < chunkBytes; at++) bytes += views[at]?.byteLength ?? 0;
  return at - from;
}

/**
 * Agents that may have ended the process: those of the thread that ended it, if it is known, otherwise all. Agents
 * without a task are not suspected, unless all agents of the known thread were idle.
 */
function toBlame(residents: readonly Resident[], thread: number | undefined): Set<Resident> {
  const of = residents.filter((resident) => resident.thread === thread);
  const isKnown = thread !== undefined && of.length > 0;
  const suspects = isKnown ? of : residents;
  const atWork = suspects.filter(({ isStarting, tasks }) => isStarting || tasks.size > 0);
  return new Set(isKnown && atWork.length === 0 ? of : atWork);
}

function reasonFor(resident: Resident, guilty: ReadonlySet<Resident>, reason: string): string {
  const [culprit] = guilty;
  if (guilty.size === 1 && culprit !== resident)
    return `the process that it shared has ended because of agent ${culprit?.agent}: ${reason}`;
  if (guilty.size === 1) return `the process that it runs in has ended because of it: ${reason}`;
  return `the process that it shared with other agents has ended: ${reason}`;
}
