import type { Worker } from 'node:worker_threads';
import { progressBytesMax, progressPerSMax } from '../../agents/hosting/agent-code.ts';
import { startTask } from '../../agents/hosting/store-session.ts';
import { type TaskTimes, timeIsOver } from '../../agents/tasks/agent-outputs.ts';
import { joined, noBytes } from '../../lib/text.ts';
import { PrintedLines, RateLimit } from '../runner/agent-output.ts';
import { memoryIsOver, Overrun } from '../runner/overrun.ts';
import { chunkBytes } from '../runner/ports.ts';
import { killPrograms } from '../runner/process-table.ts';
import { timeOf, type WaitingTask } from '../runner/runner-instances.ts';
import { thrownText } from '../runner/thrown-text.ts';
import { readMarkedOutput, ThreadBoard } from './thread-board.ts';
import { checkedMessage } from './thread-message.ts';
import type { Culprit, SlotEvents, ThreadSlot, Work } from './thread-slot.ts';
import {
  beginGrace,
  extendedLeftMs,
  isAtIt,
  isBlocked,
  nextLookMs,
  silenceMsMax,
  ThreadTime,
  timeLeftMs,
} from './thread-time.ts';
import type { ToWorker } from './worker.ts';

/** Largest number of programs that are recorded for one thread. */
const programsMax = 1_000;

/**
 * Programs that a thread reported as started, and that would run on without it. Once a thread has ended by itself, the
 * system no longer knows which programs were its own.
 */
export class ThreadPrograms {
  readonly #pids = new Set<number>();

  note({ pid, runs }: { pid: number; runs: boolean }): void {
    if (!runs) this.#pids.delete(pid);
    else if (this.#pids.size < programsMax) this.#pids.add(pid);
  }

  end(): void {
    killPrograms([...this.#pids]);
  }
}

/** Posts the messages of one turn to a thread as one message, because waking the thread is most of the cost. */
export class ThreadPost {
  readonly #worker: Worker;
  #messages: ToWorker[] = [];
  #transferList: ArrayBuffer[] = [];
  #isClosed = false;

  constructor(worker: Worker) {
    this.#worker = worker;
  }

  send(message: ToWorker, transferred: readonly ArrayBuffer[] = []): void {
    this.#transferList.push(...transferred);
    if (this.#messages.push(message) === 1) queueMicrotask(() => this.#post());
  }

  /** Drops all messages that are not posted yet, and all later ones. */
  close(): void {
    this.#isClosed = true;
  }

  #post(): void {
    const messages = this.#messages;
    const transferred = this.#transferList;
    this.#messages = [];
    this.#transferList = [];
    if (!this.#isClosed) this.#worker.postMessage(messages, transferred);
  }
}

export interface AgentThreadLimits extends TaskTimes {
  /** Heap limit of the thread. */
  heapMbMax: number;
  /**
   * Limit for buffers outside the heap. They are measured at intervals, so a fast-growing thread exceeds it for a
   * moment.
   */
  externalMbMax: number;
  startTimeoutMs: number;
  /**
   * Limit of processor time for one task, and for code that runs between tasks without a pause. It is measured at
   * intervals, and counts from the first measurement.
   */
  taskCpuMsMax: number;
  /** Characters that are kept of each line that an agent prints. */
  lineLengthMax: number;
  /** Lines that are kept per second of each of the agent's two output streams. */
  linesPerSMax: number;
}

type SlotMessage = Exclude<NonNullable<ReturnType<typeof checkedMessage>>, { type: 'program' }>;
type ThreadStart = Omit<Extract<ToWorker, { type: 'start' }>, 'type' | 'slot'>;

export interface AgentThreadInit {
  worker: Worker;
  /** Number of slots. With more than one, agents share the thread, and all of them fail when one breaks it. */
  slotsMax: number;
  limits: AgentThreadLimits;
  /** Ends the thread itself, even a busy one. */
  end(worker: Worker): void;
}

const mb = 1024 * 1024;

/**
 * The node's side of a thread and its agents. When the thread breaks, all of its agents fail, and the agent that caused
 * it is reported.
 */
export class AgentThread {
  readonly #init: AgentThreadInit;
  readonly #isShared: boolean;
  readonly #board: ThreadBoard;
  readonly #slots: (ThreadSlot | undefined)[] = [];
  /** The last agent of each slot. Output may arrive after the agent that wrote it has left. */
  readonly #lastSlots: ThreadSlot[] = [];
  readonly #post: ThreadPost;
  readonly #programs = new ThreadPrograms();
  readonly #time: ThreadTime;
  readonly #buffers = new Overrun('memory');
  #heldMb = 0;
  #isMeasuring = false;
  #hasEnded = false;

  constructor(init: AgentThreadInit) {
    this.#init = init;
    this.#isShared = init.slotsMax > 1;
    this.#board = ThreadBoard.forSlots(init.slotsMax);
    this.#post = new ThreadPost(init.worker);
    this.#time = new ThreadTime({
      worker: init.worker,
      board: this.#board,
      isShared: this.#isShared,
      cpuMsMax: init.limits.taskCpuMsMax,
      warn: (slot, why) => this.cancel(slot, slot.work?.task ?? '', why),
    });
    this.#listen(init.worker);
    this.#post.send({ type: 'open', board: this.#board.memory, shared: this.#isShared });
  }

  /** Id of the thread in its process. */
  get id(): number {
    return this.#init.worker.threadId;
  }

  /** Limit for heap and buffers together, MB. */
  get mbMax(): number {
    return this.#init.limits.heapMbMax + this.#init.limits.externalMbMax;
  }

  /** Heap and buffers at the last measurement, MB. */
  get heldMb(): number {
    return this.#heldMb;
  }

  /** Whether any agent of the thread has work. */
  get isBusy(): boolean {
    return this.#slots.some((slot) => slot?.work !== undefined);
  }

  /** Whether the thread has no slot, or too little memory, for another agent. */
  get isFull(): boolean {
    const { slotsMax, limits } = this.#init;
    return this.#hasEnded || this.#residents().length >= slotsMax || this.#heldMb > limits.heapMbMax / 2;
  }

  /** Gives an agent a slot. Must not be called when the thread is full. */
  take(agent: string, events: SlotEvents): ThreadSlot {
    const { limits, slotsMax } = this.#init;
    const number = Array.from({ length: slotsMax }, (_, at) => at).find((at) => this.#slots[at] === undefined) ?? 0;
    const lines = (): PrintedLines => new PrintedLines({ ...limits, write: (line) => events.printed(line) });
    // The clocks of the thread and the node differ slightly, so more is accepted here than the thread lets through.
    const progressRate = new RateLimit(2 * progressPerSMax);
    const slot = {
      number,
      agent,
      events,
      progressRate,
      printed: [lines(), lines()],
      work: undefined,
      isLeaving: false,
      from: undefined,
    };
    this.#slots[number] = slot;
    for (const lines of this.#lastSlots[number]?.printed ?? []) lines.end(performance.now());
    this.#lastSlots[number] = slot;
    return slot;
  }

  /** `more`: the chunks of a large state that follow the one in `order`. */
  start(slot: ThreadSlot, order: ThreadStart, more: readonly Uint8Array[] = []): void {
    this.#beginWork(slot, undefined, 'it did not start', this.#init.limits.startTimeoutMs);
    // A large state is not kept here, since the node does not need it back.
    slot.from = more.length === 0 ? order.state : undefined;
    this.#startFrom(slot, order, order.state && [order.state, ...more], 0);
  }

  /** Sends a large state in chunks, one per turn, the last one with the start message itself. */
  #startFrom(slot: ThreadSlot, order: ThreadStart, views: readonly Uint8Array[] | undefined, from: number): void {
    if (this.#slots[slot.number] !== slot || slot.isLeaving) return;
    let bytes = 0;
    let to = from;
    for (; views !== undefined && to < views.length && bytes < chunkBytes; to++) bytes += views[to]?.byteLength ?? 0;
    // A copy, because posting a view posts the whole buffer behind it.
    const state = views && joined(views.slice(from, to));
    if (state === undefined || to === views?.length) {
      return this.#post.send(
        { type: 'start', slot: slot.number, ...order, state },
        state && [state.buffer as ArrayBuffer],
      );
    }
    this.#post.send({ type: 'state', slot: slot.number, bytes: state }, [state.buffer as ArrayBuffer]);
    setImmediate(() => this.#startFrom(slot, order, views, to));
  }

  run(slot: ThreadSlot, next: WaitingTask): void {
    const { task, payload, merges = false, trace } = next;
    this.#beginWork(slot, task, `it did not answer task ${task}`, timeOf(next, this.#init.limits));
    this.#post.send({ type: 'run', slot: slot.number, task, payload, merges, ...(trace && { trace }) });
  }

  answerStore(slot: ThreadSlot, answer: Uint8Array): void {
    if (this.#slots[slot.number] === slot) this.#post.send({ type: 'storeAnswer', slot: slot.number, answer });
  }

  /** Sets a new epoch, which the agent's code sees from its next task on. */
  renew(slot: ThreadSlot, epoch: number): void {
    if (!slot.isLeaving) this.#post.send({ type: 'renew', slot: slot.number, epoch });
  }

  /** `why`: the reason that the task's signal gives, if the task was not cancelled by its sender. */
  cancel(slot: ThreadSlot, task: string, why?: string): void {
    if (slot.work?.task === task) this.#post.send({ type: 'cancel', slot: slot.number, task, why });
  }

  /**
   * Removes an agent, whose events are no longer reported. Its running task may go on as long as others use the thread.
   */
  leave(slot: ThreadSlot): void {
    if (this.#hasEnded || this.#slots[slot.number] !== slot || slot.isLeaving) return;
    slot.isLeaving = true;
    if (this.#residents().every(({ isLeaving }) => isLeaving)) return this.end();
    if (slot.work === undefined) this.#beginWork(slot, undefined, 'it did not leave', this.#init.limits.taskTimeoutMs);
    this.#post.send({ type: 'leave', slot: slot.number });
  }

  /** Ends the thread with all of its agents. Their events are no longer reported. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#post.close();
    for (const slot of this.#residents()) this.#finish(slot);
    this.#programs.end();
    this.#init.end(this.#init.worker);
  }

  /** Ends the thread because its process cannot go on with it. */
  breakFor(reason: string): void {
    this.#break(this.#growing(), reason);
  }

  /** Checks the limits that the thread does not enforce by itself. */
  async measure(): Promise<void> {
    if (this.#isMeasuring || this.#hasEnded) return;
    this.#isMeasuring = true;
    const { worker, limits } = this.#init;
    try {
      const { used_heap_size: heapBytes, external_memory: externalBytes } = await worker.getHeapStatistics();
      this.#heldMb = (heapBytes + externalBytes) / mb;
      const { externalMbMax } = limits;
      const growing = this.#growing();
      const slot = growing === 'leftover' ? undefined : growing;
      const task = slot?.work?.task;
      const verdict = this.#buffers.judge(externalBytes, externalMbMax * mb, task, performance.now());
      if (verdict === 'ask' && slot) this.cancel(slot, task ?? '', memoryIsOver(externalMbMax, 'buffers'));
      if (verdict === 'end') {
        this.#break(growing, `it needs more than the ${externalMbMax} MB of buffers that ${this.#owner}`);
      } else {
        const overspent = await this.#time.judge(this.#residents());
        if (overspent !== undefined) this.#break(overspent.culprit, overspent.reason, true);
      }
    } catch {
      // The thread has ended, which its own events report, or this version of Node cannot measure it.
    } finally {
      this.#isMeasuring = false;
    }
  }

  // ---- messages from the thread ----

  #listen(worker: Worker): void {
    worker.on('message', (received: unknown) => this.#onMessage(received));
    worker.on('messageerror', () => this.#break(this.#current(), 'its thread sent an unreadable message'));
    worker.on('error', (error: unknown) => this.#break(this.#current(), this.#whyEnded(error)));
    worker.on('exit', (code) => this.#break(this.#current(), `its thread ended with code ${code}`));
    for (const [at, stream] of [worker.stdout, worker.stderr].entries()) {
      const print = (slot: number, text: string): void =>
        this.#lastSlots[slot]?.printed[at]?.push(text, performance.now());
      if (this.#isShared) readMarkedOutput(stream, print);
      else stream.setEncoding('utf8').on('data', (text: string) => print(0, text));
      stream.once('end', () => {
        for (const slot of this.#lastSlots) slot?.printed[at]?.end(performance.now());
      });
    }
  }

  #onMessage(received: unknown): void {
    const message = checkedMessage(received);
    if (message?.type === 'program') return this.#programs.note(message);
    const slot = message && this.#slots[message.slot];
    // An agent may leave or fail between a ping and its answer.
    if (message?.type === 'pong' && slot === undefined) return;
    if (message === undefined || slot === undefined || !this.#accept(slot, message)) {
      this.#break(this.#current() ?? slot, 'its thread sent an unexpected message');
    }
  }

  /** Whether the message was expected. */
  #accept(slot: ThreadSlot, message: SlotMessage): boolean {
    const { events, work, isLeaving } = slot;
    switch (message.type) {
      case 'progress': {
        const fits = message.task === work?.task && message.value.byteLength <= progressBytesMax;
        if (fits && !isLeaving && slot.progressRate.passes(performance.now()))
          events.progress(message.task, message.value);
        return true;
      }
      case 'pong':
        if (work?.pingedMs !== undefined) this.#extendOrBreak(slot, work);
        return true;
      case 'failed':
        this.#vacate(slot);
        if (!isLeaving) events.failed(message.reason, false, false);
        return true;
      case 'left':
        if (isLeaving) this.#vacate(slot);
        return isLeaving;
      default:
        break;
    }
    if (work === undefined || isLeaving) return isLeaving;
    if (message.type === 'chunk') {
      events.chunk(message.bytes, () => {
        if (this.#slots[slot.number] === slot) this.#post.send({ type: 'more', slot: slot.number });
      });
      return true;
    }
    if (message.type === 'storeCall') {
      const isOfWork = message.task === (work.task ?? startTask);
      if (isOfWork) events.storeCall(message.task, message.call);
      return isOfWork;
    }
    if (message.type === 'ran' ? message.task !== work.task : work.task !== undefined) return false;
    this.#finish(slot);
    if (message.type === 'started') {
      events.started(message.state ?? slot.from ?? noBytes, message.rows);
      slot.from = undefined;
    } else events.ran(message.task, message.ok, message.value, message.change, message.outputs, message.rows);
    return true;
  }

  #vacate(slot: ThreadSlot): void {
    this.#finish(slot);
    this.#slots[slot.number] = undefined;
    if (this.#residents().every(({ isLeaving }) => isLeaving)) this.end();
  }

  // ---- time limits ----

  #beginWork(slot: ThreadSlot, task: string | undefined, otherwise: string, withinMs: number): void {
    this.#finish(slot);
    this.#board.clear(slot.number);
    const givenMs = this.#board.nowMs();
    const work: Work = {
      task,
      otherwise,
      withinMs,
      givenMs,
      pingedMs: undefined,
      probe: undefined,
      isLate: false,
      othersBeforeMs: 0,
      measured: undefined,
      timer: undefined,
    };
    slot.work = work;
    this.#lookAfter(slot, work, nextLookMs(work, withinMs, givenMs, this.#init.limits));
  }

  #finish(slot: ThreadSlot): void {
    clearTimeout(slot.work?.timer);
    slot.work = undefined;
  }

  #lookAfter(slot: ThreadSlot, work: Work, ms: number): void {
    clearTimeout(work.timer);
    work.timer = setTimeout(() => this.#look(slot, work), Math.max(1, ms));
    work.timer.unref();
  }

  /**
   * Checks the time limit of an agent's work. In a shared thread, time counts from when the thread began the work, and
   * the limit that ends the thread is extended while other agents run.
   */
  #look(slot: ThreadSlot, work: Work): void {
    const begunMs = this.#board.begunMs(slot.number);
    const { limits } = this.#init;
    if (this.#isShared && begunMs === 0) return this.#lookWhetherHeard(slot, work, work.givenMs);
    const ping = (): void => this.#post.send({ type: 'ping', slot: slot.number });
    if (isBlocked(work, this.#board, limits, ping)) {
      return this.#break(this.#current() ?? slot, `it held up its thread for ${limits.taskTimeoutMs} ms`, true);
    }
    const leftMs = timeLeftMs(work, slot.number, this.#board);
    if (leftMs > 0) return this.#lookAfter(slot, work, nextLookMs(work, leftMs, this.#board.nowMs(), limits));
    const { withinMs } = work;
    // A task that was not begun cannot be given up.
    if (begunMs !== 0 && work.task !== undefined && !work.isLate) {
      beginGrace(work, slot.number, this.#board, limits);
      this.cancel(slot, work.task, timeIsOver(withinMs));
      return this.#lookAfter(slot, work, work.withinMs);
    }
    if (!this.#isShared) return this.#breakLate(slot, work);
    if (this.#board.currentSlot === slot.number) return this.#extendOrBreak(slot, work);
    if (work.pingedMs !== undefined) return this.#lookWhetherHeard(slot, work, work.pingedMs);
    // The answer may be on its way, or another agent may block the thread.
    work.pingedMs = this.#board.nowMs();
    ping();
    this.#lookAfter(slot, work, work.withinMs);
  }

  #lookWhetherHeard(slot: ThreadSlot, work: Work, givenMs: number): void {
    const withinMs = silenceMsMax(work, this.#init.limits);
    const leftMs = withinMs - (this.#board.nowMs() - Math.max(givenMs, this.#board.heardMs));
    // The thread may begin the work at any moment, and the work's own limit may be shorter than this wait.
    if (leftMs > 0) return this.#lookAfter(slot, work, Math.min(leftMs, work.withinMs));
    const current = this.#current();
    const heldUp = current && 'it held up the thread that it shares with others for';
    this.#break(current, `${heldUp ?? 'its thread read no message within'} ${withinMs} ms`, true);
  }

  #extendOrBreak(slot: ThreadSlot, work: Work): void {
    const leftMs = extendedLeftMs(work, slot.number, this.#board, this.#init.limits);
    if (leftMs <= 0) return this.#breakLate(slot, work);
    work.pingedMs = undefined;
    this.#lookAfter(slot, work, leftMs);
  }

  #breakLate(slot: ThreadSlot, { otherwise, withinMs }: Work): void {
    this.#break(slot, `${otherwise} within ${withinMs} ms`, true);
  }

  // ---- end of the thread ----

  #residents(): ThreadSlot[] {
    return this.#slots.filter((slot) => slot !== undefined);
  }

  get #owner(): string {
    return this.#isShared ? 'the agents of a thread share' : 'an agent has';
  }

  /** The agent whose code runs, or ran last. */
  #current(): Culprit | undefined {
    if (this.#board.currentSlot === this.#board.leftoverSlot) return 'leftover';
    return this.#slots[this.#isShared ? (this.#board.currentSlot ?? -1) : 0];
  }

  /** The agent that probably makes the thread's memory grow: the one whose code runs, or else the only busy one. */
  #growing(): Culprit | undefined {
    const busy = this.#residents().filter(({ work }) => work !== undefined);
    return this.#current() ?? (busy.length === 1 ? busy[0] : undefined);
  }

  #whyEnded(error: unknown): string {
    if (error instanceof Error && (error as NodeJS.ErrnoException).code === 'ERR_WORKER_OUT_OF_MEMORY') {
      return `it needs more than the ${this.#init.limits.heapMbMax} MB of memory that ${this.#owner}`;
    }
    return `it threw outside its tasks: ${thrownText(error)}`;
  }

  /**
   * Ends the thread. The agent that caused it fails with `reason`, the others with a reason that names that agent. If
   * no agent is known as the cause, all fail with `reason`. `isOfTime`: a time limit was exceeded, so work that the
   * thread had not begun is not the cause. Otherwise it may be, since a message that is too large to be received ends
   * the thread as well.
   */
  #break(culprit: Culprit | undefined, reason: string, isOfTime = false): void {
    if (this.#hasEnded) return;
    const residents = this.#residents().filter(({ isLeaving }) => !isLeaving);
    const atRest = new Set(isOfTime ? residents.filter((slot) => !isAtIt(slot, this.#board)) : []);
    this.end();
    if (this.#isShared && culprit !== 'leftover') culprit?.events.broke();
    const cause = culprit === 'leftover' ? 'code that a stopped agent left behind' : `agent ${culprit?.agent}`;
    const others = `the thread that it shared was ended because of ${cause}: ${reason}`;
    for (const slot of residents) {
      const isInnocent = culprit !== undefined && slot !== culprit;
      slot.events.failed(isInnocent ? others : reason, isInnocent, atRest.has(slot));
    }
  }
}
