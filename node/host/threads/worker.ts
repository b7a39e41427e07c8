import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { env } from 'node:process';
import { parentPort } from 'node:worker_threads';
import { AgentCode, progressPerSMax } from '../../agents/hosting/agent-code.ts';
import type { Versions } from '../../agents/model/rollout.ts';
import { changeBetween, type StateChange } from '../../agents/model/state-change.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { joined, noBytes } from '../../lib/text.ts';
import type { AgentContext } from '../agent-api/agent.ts';
import { agentSurroundings } from '../agent-api/agent-surroundings.ts';
import { RateLimit } from '../runner/agent-output.ts';
import { chunkBytes } from '../runner/ports.ts';
import { refuseSharedMemory } from './no-shared-memory.ts';
import { markOutput, ThreadBoard } from './thread-board.ts';

/**
 * Messages from the node to a thread. `open` comes first; only `load` may come before it. Then follow, for each slot:
 * `start` once, preceded by `state` chunks if the state is large; one `run` at a time; `cancel`, which asks the running
 * task to give up; `renew` for a new epoch; `more` after each `chunk`; `storeAnswer` after each `storeCall`; and `leave` at the end. `ping` is answered after
 * one round of the event loop, when everything that was ready is done.
 */
export type ToWorker =
  | { type: 'load'; moduleUrl: string; variables?: Record<string, string> | undefined }
  | { type: 'open'; board: SharedArrayBuffer; shared: boolean }
  | {
      type: 'start';
      slot: number;
      moduleUrl: string;
      context: AgentContext;
      state: Uint8Array | undefined;
      change?: ThreadChange | undefined;
      variables?: Record<string, string> | undefined;
    }
  | { type: 'state'; slot: number; bytes: Uint8Array }
  | { type: 'more'; slot: number }
  | { type: 'storeAnswer'; slot: number; answer: Uint8Array }
  | { type: 'run'; slot: number; task: string; payload: Uint8Array; merges: boolean; trace?: TraceContext }
  | { type: 'cancel'; slot: number; task: string; why: string | undefined }
  | { type: 'renew'; slot: number; epoch: number }
  | { type: 'leave'; slot: number }
  | { type: 'ping'; slot: number };

/** `newerUrl`: the module of version `from`, if that is the newer version. */
export interface ThreadChange extends Versions {
  newerUrl: string | undefined;
}

/** Messages from the thread to the node. After `failed` and `left` the slot is free. */
export type FromWorker =
  | { type: 'loaded'; reason: string }
  /** No state: it is the one that the agent was started from. */
  | { type: 'started'; slot: number; state: Uint8Array | undefined; rows: Uint8Array | undefined }
  | {
      type: 'ran';
      slot: number;
      task: string;
      ok: boolean;
      value: Uint8Array;
      change: StateChange | undefined;
      outputs: Uint8Array | undefined;
      rows: Uint8Array | undefined;
    }
  | { type: 'storeCall'; slot: number; task: string; call: Uint8Array }
  | { type: 'progress'; slot: number; task: string; value: Uint8Array }
  /**
   * A chunk that precedes the state of the next `started` or the inserted bytes of the next `ran`. The thread sends the
   * next chunk after `more`.
   */
  | { type: 'chunk'; slot: number; bytes: Uint8Array }
  /** An agent's code started a program that runs beside it, or that program has ended. */
  | { type: 'program'; pid: number; runs: boolean }
  | { type: 'failed'; slot: number; reason: string }
  | { type: 'left'; slot: number }
  | { type: 'pong'; slot: number };

refuseSharedMemory();

const send = (message: FromWorker): void => parentPort?.postMessage(message);
const now = performance.now.bind(performance);
const soon = setImmediate;

/** The agent whose code runs, also after an `await`. */
const residentNow = new AsyncLocalStorage<Resident>();
const residents = new Map<number, Resident>();
/** Chunks of large states whose agents have not started yet, by slot. */
const beginnings = new Map<number, Uint8Array[]>();
let board: ThreadBoard | undefined;
let isShared = false;

/** Refused tasks per second of which the stack trace is printed, for each agent. */
const placesPerSMax = 2;
const placeLinesMax = 6;
const printError = console.error.bind(console);

/**
 * Prints where in the code a task was refused. That is for the author of the code, not for the sender of the task, so
 * it goes to the agent's own output.
 */
function printPlace(error: unknown): void {
  try {
    const { stack } = error as { stack?: unknown };
    if (typeof stack === 'string') printError(`refused a task: ${stack.split('\n', placeLinesMax).join('\n')}`);
  } catch {
    // Code may throw anything.
  }
}

/** One agent of this thread. */
class Resident {
  readonly slot: number;
  readonly #code: AgentCode;
  readonly #progressRate = new RateLimit(progressPerSMax);
  readonly #placesRate = new RateLimit(placesPerSMax);
  /** The last checkpoint that the node knows. */
  #lastCheckpoint: Uint8Array | undefined;
  /** Id of the running task. */
  #runningTask: string | undefined;
  /** A large state or change that is being sent in chunks, and the function that sends the last chunk. */
  #upload: { bytes: Uint8Array; at: number; last: (rest: Uint8Array) => void } | undefined;
  #isBusy = true;
  #isLeaving = false;
  /** The code waits for the node's answer to a read. */
  #isReading = false;

  constructor(slot: number) {
    this.slot = slot;
    this.#code = new AgentCode(agentSurroundings, {
      started: (state, rows) => {
        const isKnown = this.#lastCheckpoint !== undefined;
        this.#lastCheckpoint ??= state;
        if (isKnown) this.#done({ type: 'started', slot, state: undefined, rows });
        else this.#sendInChunks(state, (rest) => this.#done({ type: 'started', slot, state: rest, rows }));
      },
      ran: (ok, value, state, outputs, rows) => {
        const task = this.#runningTask ?? '';
        const change = ok ? this.#changeTo(state) : undefined;
        const ran = { type: 'ran', slot, task, ok, value, outputs, rows } as const;
        if (change === undefined) return this.#done({ ...ran, change });
        this.#sendInChunks(change.inserted, (inserted) => this.#done({ ...ran, change: { ...change, inserted } }));
      },
      storeCall: (task, call) => {
        // The node answers an agent that leaves no more, so its task would never end.
        this.#isReading = true;
        if (this.#isLeaving) this.#left();
        else send({ type: 'storeCall', slot, task, call });
      },
      progress: (value) => {
        const task = this.#runningTask;
        if (task !== undefined && !this.#isLeaving && this.#progressRate.passes(now()))
          send({ type: 'progress', slot, task, value });
      },
      threw: (error) => {
        if (this.#placesRate.passes(now())) printPlace(error);
      },
      failed: (reason) => {
        if (residents.get(slot) !== this) return;
        residents.delete(slot);
        send({ type: 'failed', slot, reason });
      },
    });
  }

  start({ moduleUrl, context, state, change }: Extract<ToWorker, { type: 'start' }>): void {
    const before = beginnings.get(this.slot) ?? [];
    beginnings.delete(this.slot);
    const from = before.length === 0 || state === undefined ? state : joined([...before, state]);
    this.#lastCheckpoint = change === undefined ? from : undefined;
    const { newerUrl } = change ?? {};
    const newer = newerUrl === undefined ? undefined : () => import(newerUrl);
    this.#enter(() => this.#code.start(() => import(moduleUrl), context, from, change && { ...change, newer }));
  }

  run({ task, payload, merges, trace }: Extract<ToWorker, { type: 'run' }>): void {
    this.#runningTask = task;
    this.#isBusy = true;
    this.#enter(() => (merges ? this.#code.merge(payload, task) : this.#code.run(payload, task, trace)));
  }

  renew(epoch: number): void {
    this.#code.renew(epoch);
  }

  onStoreAnswer(answer: Uint8Array): void {
    this.#isReading = false;
    this.#resume(() => this.#code.onStoreAnswer(answer));
  }

  cancel(task: string, why: string | undefined): void {
    if (task === this.#runningTask) this.#resume(() => this.#code.cancel(why));
  }

  /** Leaves when the current work is done, which is asked to give up. */
  leave(): void {
    this.#isLeaving = true;
    if (this.#isBusy && this.#upload === undefined) this.#resume(() => this.#code.cancel());
    if (!this.#isBusy || this.#upload !== undefined || this.#isReading) this.#left();
  }

  /** The change since the last checkpoint that the node knows. */
  #changeTo(state: Uint8Array): StateChange | undefined {
    const change = changeBetween(this.#lastCheckpoint ?? noBytes, state);
    this.#lastCheckpoint = state;
    return change;
  }

  /**
   * Sends bytes that are too many for one turn of the node in chunks, each when the one before is processed. `then`
   * sends the last chunk.
   */
  #sendInChunks(bytes: Uint8Array, then: (rest: Uint8Array) => void): void {
    // The node asks an agent that leaves for no further chunk, and `then` sends nothing of such an agent's state.
    if (bytes.byteLength <= chunkBytes || this.#isLeaving) return then(bytes);
    this.#upload = { bytes, at: 0, last: then };
    this.more();
  }

  more(): void {
    const upload = this.#upload;
    if (upload === undefined) return;
    const piece = upload.bytes.slice(upload.at, upload.at + chunkBytes);
    upload.at += piece.byteLength;
    const isLast = upload.at >= upload.bytes.byteLength;
    if (!isLast) parentPort?.postMessage({ type: 'chunk', slot: this.slot, bytes: piece }, [piece.buffer]);
    else {
      this.#upload = undefined;
      upload.last(piece);
    }
  }

  #done(message: FromWorker): void {
    this.#isBusy = false;
    this.#isReading = false;
    this.#runningTask = undefined;
    if (this.#isLeaving) this.#left();
    else send(message);
  }

  /** A task that waited for a read may still end afterwards, when the slot belongs to another agent. */
  #left(): void {
    if (residents.get(this.slot) !== this) return;
    residents.delete(this.slot);
    send({ type: 'left', slot: this.slot });
  }

  #enter(work: () => void): void {
    this.#resume(() => {
      board?.begin(this.slot);
      work();
    });
  }

  #resume(work: () => void): void {
    if (!isShared) return work();
    board?.enter(this.slot);
    residentNow.run(this, work);
    board?.enter(undefined);
  }
}

/** Slot of the agent whose code runs; undefined for code that an agent left behind when it ended. */
function runningSlot(): number | undefined {
  const resident = residentNow.getStore();
  return resident !== undefined && residents.get(resident.slot) === resident ? resident.slot : undefined;
}

/** From here on the board shows which agent's code runs, and output is marked with that agent's slot. */
function share(shown: ThreadBoard): void {
  isShared = true;
  // The timers of a stopped agent are not cleared: those that its module set for all agents count as its own, too.
  const shownSlot = (): number | undefined =>
    runningSlot() ?? (residentNow.getStore() === undefined ? undefined : shown.leftoverSlot);
  // Callbacks can nest, as with `AsyncResource.bind`, and the outer code continues after the inner.
  const outerSlots: (number | undefined)[] = [];
  createHook({
    before: () => {
      // Outside any callback no agent runs, even if the board still shows one whose uncaught error was handled.
      outerSlots.push(outerSlots.length === 0 ? undefined : shown.currentSlot);
      shown.enter(shownSlot());
    },
    after: () => shown.enter(outerSlots.pop()),
  }).enable();
  // The exception ends the thread, and the node reads from the board whose code threw it.
  process.on('uncaughtExceptionMonitor', () => shown.enter(shownSlot()));
  for (const stream of [process.stdout, process.stderr]) markOutput(stream, runningSlot);
}

/** Reports of programs that a module started before the thread had an agent. */
const early: FromWorker[] = [];
watchPrograms((pid, runs) => {
  const message = { type: 'program', pid, runs } as const;
  if (board === undefined) early.push(message);
  else send(message);
});

/** Messages that were received and not processed yet. */
let inbox: ToWorker[] = [];

parentPort?.on('message', (messages: ToWorker | ToWorker[]) => {
  const isAtIt = inbox.length > 0;
  inbox.push(...(Array.isArray(messages) ? messages : [messages]));
  if (!isAtIt) next();
});

/**
 * Processes one message per turn. So the answer of an agent is sent before the code of another one can block or end the
 * thread.
 */
function next(): void {
  const [message] = inbox;
  if (message !== undefined) take(message);
  inbox = inbox.slice(1);
  if (inbox.length > 0) soon(next);
}

function take(message: ToWorker): void {
  // Each thread has its own copy of the environment, and a module may read it as it is loaded.
  if ('variables' in message) Object.assign(env, message.variables);
  if (message.type === 'load') {
    const loaded = (reason: string): void => parentPort?.postMessage({ type: 'loaded', reason } satisfies FromWorker);
    void import(message.moduleUrl).then(
      () => loaded(''),
      (error: unknown) => loaded(`its code cannot be loaded: ${error}`),
    );
    return;
  }
  board?.hear();
  if (message.type === 'open') {
    board = new ThreadBoard(message.board);
    for (const earlier of early.splice(0)) send(earlier);
    if (message.shared) share(board);
    return;
  }
  const { slot } = message;
  if (message.type === 'state') {
    beginnings.set(slot, [...(beginnings.get(slot) ?? []), message.bytes]);
    return;
  }
  if (message.type === 'start') residents.set(slot, new Resident(slot));
  // The agent leaves before all of its state has arrived.
  else if (beginnings.delete(slot)) return send({ type: 'left', slot });
  const resident = residents.get(slot);
  if (message.type === 'ping') soon(() => soon(() => send({ type: 'pong', slot })));
  else if (message.type === 'start') resident?.start(message);
  else if (message.type === 'more') resident?.more();
  else if (message.type === 'storeAnswer') resident?.onStoreAnswer(message.answer);
  else if (message.type === 'renew') resident?.renew(message.epoch);
  else if (message.type === 'run') resident?.run(message);
  else if (message.type === 'cancel') resident?.cancel(message.task, message.why);
  else resident?.leave();
}

/**
 * Reports the start and the end of each program that the code of a thread starts. Programs that the thread waits for,
 * as with `execSync`, are not reported.
 */
function watchPrograms(notify: (pid: number, runs: boolean) => void): void {
  subscribe('child_process', (message) => {
    const { process: program } = message as { process: ChildProcess };
    const report = (runs: boolean) => () => program.pid !== undefined && notify(program.pid, runs);
    program.once('spawn', report(true)).once('exit', report(false));
  });
}
