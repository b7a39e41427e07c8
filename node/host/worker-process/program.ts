import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import type { EventOf } from '../../kernel/interface/event.ts';
import { noBytes } from '../../lib/text.ts';
import type { RunnerReport } from '../runner/ports.ts';
import { InstanceMap } from '../runner/runner-instances.ts';
import { fromMachineMs } from '../threads/thread-board.ts';
import { createWorkerRunner } from '../threads/worker-runner.ts';
import { type ChannelMessage, WorkerProcessChannel } from './channel.ts';
import { answerMbMax, type FromWorkerProcess, type ToWorkerProcess } from './message.ts';

const mb = 1024 * 1024;
/** While the node has more than this unread, log lines and progress messages are dropped. */
const unreadForWatching = 8 * mb;

/** Characters of an error text. A module may throw anything. */
const reasonLengthMax = 2_000;
const heardBytes = 64 * 1024;
/**
 * Chunks of large states, of all agents together, that may be on their way to the node. Limits what the node has to
 * process in one turn.
 */
const unreadChunksMax = 4;

/** A started agent, and the state that it was started from, if that came as one chunk. */
interface Known {
  readonly id: number;
  readonly agent: string;
  epoch: number;
  from: Uint8Array | undefined;
}

/**
 * Runs the threads of one type's agents in a process that may crash without the node. The node sends its commands over
 * one stream.
 */
class WorkerProcessProgram {
  readonly #channel: WorkerProcessChannel;
  #runner: ReturnType<typeof createWorkerRunner> | undefined;
  /** Chunks of large states whose agents have not started yet, by id. */
  readonly #beginnings = new Map<number, Uint8Array[]>();
  /** Running agents by id, and by agent and epoch, which the runner knows them by. */
  readonly #byId = new Map<number, Known>();
  readonly #byName = new InstanceMap<Known>();
  /** Number of chunks that the node has not processed yet, and the callbacks that send the next ones. */
  #unreadChunks = 0;
  readonly #chunkCallbacks: (() => void)[] = [];
  /** A node that leaves more than this unread has failed, and the process ends. Set by the first message. */
  #unreadBytesMax = 0;
  /**
   * The answers to tasks among the unread bytes. They do not count towards that limit, since any number of agents may
   * answer at once. They have their own: an agent begins its next task only when its answer is written.
   */
  #answerBytes = 0;

  constructor(stream: Socket, fd: number) {
    this.#channel = new WorkerProcessChannel({
      stream,
      fd,
      // The answers that many threads give in one turn wake the node once.
      later: setImmediate,
      onMessage: (message) => this.#onMessage(message),
      onBroken: (error) => {
        throw error;
      },
    });
  }

  take(chunk: Uint8Array): void {
    this.#channel.take(chunk);
  }

  #send(message: FromWorkerProcess, ...bytes: Uint8Array[]): void {
    if (this.#channel.unreadBytes - this.#answerBytes > this.#unreadBytesMax) {
      process.stderr.write('its node did not read its output\n');
      process.exit(1);
    }
    this.#channel.send(message, ...bytes);
  }

  #onMessage({ head, bytes }: ChannelMessage): void {
    const message = head as ToWorkerProcess;
    const [first] = bytes;
    switch (message.type) {
      case 'open':
        this.#open(message);
        return this.#sendUsage();
      case 'state':
        this.#beginnings.set(message.id, [...(this.#beginnings.get(message.id) ?? []), ...bytes]);
        return;
      case 'start':
        return this.#start(message, bytes);
      case 'more':
        this.#unreadChunks -= 1;
        return this.#chunkCallbacks.shift()?.();
      case 'prepare':
        return this.#runner?.send(message.what);
      case 'release':
        return this.#runner?.send({ ...message, type: 'releaseAgent' });
      case 'keep':
        return this.#runner?.keep(message.threads);
      case 'warn':
        return this.#runner?.warnAll(message.why);
      case 'ping':
        return this.#sendUsage();
      default:
        return this.#control(message, first ?? noBytes);
    }
  }

  #control(
    message: Extract<ToWorkerProcess, { type: 'run' | 'storeAnswer' | 'recall' | 'cancel' | 'stop' | 'renew' }>,
    payload: Uint8Array,
  ): void {
    const { id } = message;
    this.#beginnings.delete(id);
    const known = this.#byId.get(id);
    if (known === undefined) return;
    const { agent, epoch } = known;
    switch (message.type) {
      case 'run': {
        const { task, merges, untilMs, trace } = message;
        const deadlineMs = untilMs === undefined ? undefined : fromMachineMs(untilMs);
        return this.#runner?.send({
          type: 'runTask',
          agent,
          epoch,
          task,
          payload,
          deadlineMs,
          merges,
          ...(trace && { trace }),
        });
      }
      case 'storeAnswer':
        return this.#runner?.send({ type: 'storeAnswer', agent, epoch, task: message.task, answer: payload });
      case 'recall':
        return this.#runner?.send({ type: 'recallTasks', agent, epoch });
      case 'cancel':
        return this.#runner?.send({ type: 'cancelTask', agent, epoch, task: message.task });
      case 'stop':
        this.#forget(known);
        return this.#runner?.send({ type: 'stopAgent', agent, epoch });
      case 'renew': {
        const order = { type: 'renewAgent', agent, from: epoch, epoch: message.epoch } as const;
        this.#byName.renew(order);
        known.epoch = order.epoch;
        return this.#runner?.send(order);
      }
    }
  }

  #start({ id, order }: Extract<ToWorkerProcess, { type: 'start' }>, last: Uint8Array[]): void {
    const pieces = [...(this.#beginnings.get(id) ?? []), ...last];
    this.#beginnings.delete(id);
    const [state, ...more] = pieces;
    const known = { id, agent: order.agent, epoch: order.epoch, from: more.length === 0 ? state : undefined };
    this.#byId.set(id, known);
    this.#byName.set(known, known);
    this.#runner?.send({ ...order, state, ...(more.length > 0 && { more }) });
  }

  #forget(known: Known): void {
    this.#byId.delete(known.id);
    this.#byName.take(known);
  }

  #open({ workerUrl, unreadBytesMax, ...given }: Extract<ToWorkerProcess, { type: 'open' }>): void {
    this.#unreadBytesMax = unreadBytesMax;
    this.#runner = createWorkerRunner({
      workerUrl: new URL(workerUrl),
      ...given,
      onReport: (report) => this.#onReport(report),
      log: (agent, line) => this.#sendIfRead({ type: 'printed', agent, line }),
      stuck: () => {
        writeSync(2, 'a thread that was ended waits for a program that it started, as execSync does, and cannot end\n');
        end();
      },
      assigned: (name, thread) => {
        const known = this.#byName.get(name);
        if (known !== undefined) this.#send({ type: 'assigned', id: known.id, thread });
      },
      // The answers that many threads give in one turn are written together, unless a thread waits for the write.
      afterRan: (next, isAwaited) => (isAwaited ? this.#channel.write(next) : this.#channel.afterWrite(next)),
      afterChunk: (more) => {
        if (this.#unreadChunks < unreadChunksMax) setImmediate(more);
        else this.#chunkCallbacks.push(more);
      },
    });
  }

  #onReport(report: RunnerReport): void {
    if (report.type === 'agentQueried') return;
    if (report.type === 'agentPrepared')
      return this.#send({ ...report, type: 'prepared', reason: report.reason.slice(0, reasonLengthMax) });
    const known = this.#byName.get(report);
    if (known === undefined) return;
    const { id, from } = known;
    switch (report.type) {
      case 'stateChunk':
        this.#unreadChunks += 1;
        return this.#send({ type: 'chunk', id }, report.bytes);
      case 'agentStarted':
        known.from = undefined;
        if (report.rows !== undefined) this.#sendAnswer({ type: 'rows', id }, report.rows);
        return this.#send({ type: 'started', id }, ...(report.state === from ? [] : [report.state]));
      case 'storeCall':
        return this.#sendAnswer({ type: 'storeCall', id, task: report.task }, report.call);
      case 'taskRan':
        return this.#sendRan(id, report);
      case 'tasksReturned':
        return this.#send({ type: 'returned', id, tasks: report.tasks, cause: report.cause });
      case 'taskProgress':
        return this.#sendIfRead({ type: 'progress', id, task: report.task }, report.value);
      case 'agentFailed': {
        const { reason, innocent = false, atRest = false } = report;
        this.#forget(known);
        return this.#send({ type: 'failed', id, reason: reason.slice(0, reasonLengthMax), innocent, atRest });
      }
    }
  }

  #sendRan(id: number, { task, ok, value, state: update, outputs, rows }: EventOf<'taskRan'>): void {
    // Threads report changes only, never a whole state.
    const change = update instanceof Uint8Array ? undefined : update;
    const bytes = [
      value,
      ...(change === undefined ? [] : [change.inserted]),
      ...(outputs === undefined ? [] : [outputs]),
    ];
    const size = bytes.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (size > answerMbMax * mb) {
      const reason = `it answered task ${task} with more than ${answerMbMax} MB`;
      this.#control({ type: 'stop', id }, noBytes);
      return this.#send({ type: 'failed', id, reason, innocent: false, atRest: false });
    }
    const { inserted: _, ...where } = change ?? {};
    const changeHead = change === undefined ? undefined : (where as Omit<typeof change, 'inserted'>);
    if (rows !== undefined) this.#sendAnswer({ type: 'rows', id }, rows);
    this.#sendAnswer({ type: 'ran', id, task, ok, change: changeHead, leads: outputs !== undefined }, ...bytes);
  }

  /** Sends a message for which its agent waits. */
  #sendAnswer(message: FromWorkerProcess, ...bytes: Uint8Array[]): void {
    const size = bytes.reduce((sum, { byteLength }) => sum + byteLength, 0);
    this.#send(message, ...bytes);
    this.#answerBytes += size;
    this.#channel.afterWrite(() => (this.#answerBytes -= size));
  }

  #sendUsage(): void {
    const { user, system } = process.cpuUsage();
    this.#send({ type: 'pong', cpuMs: (user + system) / 1_000, residentBytes: process.memoryUsage.rss() });
  }

  #sendIfRead(message: FromWorkerProcess, ...bytes: Uint8Array[]): void {
    if (this.#channel.unreadBytes <= unreadForWatching) this.#send(message, ...bytes);
  }
}

/** Kills this process and the programs that agents started. */
function end(): void {
  try {
    process.kill(-process.pid, 'SIGKILL');
  } catch {
    process.kill(process.pid, 'SIGKILL');
  }
}

const fd = 3;
const buffer = Buffer.alloc(heardBytes);
const stream = new Socket({
  fd,
  readable: true,
  writable: true,
  // All reads share one buffer, since most of them are small and frequent.
  onread: {
    buffer,
    callback(length) {
      program.take(buffer.subarray(0, length));
      return true;
    },
  },
});
stream.on('close', end);
stream.on('error', () => {});
const program = new WorkerProcessProgram(stream, fd);
stream.resume();
