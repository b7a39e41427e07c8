import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import type { StateUpdate } from '../../core/model/state-change.ts';
import { noBytes } from '../../core/primitives/bytes.ts';
import type { RunnerEvents } from '../runner/ports.ts';
import { instanceKey } from '../runner/runner-instances.ts';
import { fromMachineMs } from '../threads/machine-clock.ts';
import { createWorkerRunner } from '../threads/worker-runner.ts';
import { type ChannelMessage, WorkerProcessChannel } from './channel.ts';
import type { FromWorkerProcess, ToWorkerProcess } from './message.ts';

const mb = 1024 * 1024;
/** While the node has more than this unread, log lines and progress messages are dropped. */
const unreadForWatching = 8 * mb;
/** Largest answer to a task: a result of 16 MB, and the rest. No node accepts a larger one. */
const answerMbMax = 24;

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
  agent: string;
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
  /** Running agents by id, and their ids by agent and epoch, which the runner knows them by. */
  readonly #byId = new Map<number, Known>();
  readonly #idOf = new Map<string, number>();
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
        return this.#runner?.prepare(message.what);
      case 'release':
        return this.#runner?.release(message.agent, message.migration);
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
    message: Extract<ToWorkerProcess, { type: 'run' | 'recall' | 'cancel' | 'stop' | 'renew' }>,
    payload: Uint8Array,
  ): void {
    const { id } = message;
    this.#beginnings.delete(id);
    const known = this.#byId.get(id);
    if (known === undefined) return;
    const { agent, epoch } = known;
    if (message.type === 'run') this.#run(known, message, payload);
    else if (message.type === 'recall') this.#runner?.recall(agent, epoch);
    else if (message.type === 'cancel') this.#runner?.cancel(agent, epoch, message.task);
    else if (message.type === 'stop') {
      this.#forget(id);
      this.#runner?.stop(agent, epoch);
    } else {
      this.#idOf.delete(instanceKey(agent, epoch));
      known.epoch = message.epoch;
      this.#idOf.set(instanceKey(agent, message.epoch), id);
      this.#runner?.renew(agent, epoch, message.epoch);
    }
  }

  #run(
    { agent, epoch }: Known,
    { task, merges, untilMs, trace }: Extract<ToWorkerProcess, { type: 'run' }>,
    payload: Uint8Array,
  ): void {
    const until = untilMs === undefined ? {} : { deadlineMs: fromMachineMs(untilMs) };
    this.#runner?.run(agent, epoch, task, payload, { merges, trace, ...until });
  }

  #start({ id, order }: Extract<ToWorkerProcess, { type: 'start' }>, last: Uint8Array[]): void {
    const pieces = [...(this.#beginnings.get(id) ?? []), ...last];
    this.#beginnings.delete(id);
    const [state, ...more] = pieces;
    const { agent, epoch } = order;
    this.#byId.set(id, { agent, epoch, from: more.length === 0 ? state : undefined });
    this.#idOf.set(instanceKey(agent, epoch), id);
    this.#runner?.start({ ...order, state, ...(more.length > 0 && { more }) });
  }

  #forget(id: number): void {
    const known = this.#byId.get(id);
    if (known === undefined) return;
    this.#byId.delete(id);
    this.#idOf.delete(instanceKey(known.agent, known.epoch));
  }

  #open({ workerUrl, unreadBytesMax, ...given }: Extract<ToWorkerProcess, { type: 'open' }>): void {
    this.#unreadBytesMax = unreadBytesMax;
    this.#runner = createWorkerRunner({
      workerUrl: new URL(workerUrl),
      ...given,
      events: this.#events(),
      log: (agent, line) => this.#sendIfRead({ type: 'printed', agent, line }),
      stuck: () => {
        writeSync(2, 'a thread that was ended waits for a program that it started, as execSync does, and cannot end\n');
        end();
      },
      assigned: (agent, epoch, thread) =>
        this.#withId(agent, epoch, (id) => this.#send({ type: 'assigned', id, thread })),
      // The answers that many threads give in one turn are written together, unless a thread waits for the write.
      afterRan: (next, isAwaited) => (isAwaited ? this.#channel.write(next) : this.#channel.afterWrite(next)),
      afterChunk: (more) => {
        if (this.#unreadChunks < unreadChunksMax) setImmediate(more);
        else this.#chunkCallbacks.push(more);
      },
    });
  }

  #events(): RunnerEvents {
    return {
      chunk: (agent, epoch, bytes) =>
        this.#withId(agent, epoch, (id) => {
          this.#unreadChunks += 1;
          this.#send({ type: 'chunk', id }, bytes);
        }),
      started: (agent, epoch, state) =>
        this.#withId(agent, epoch, (id, known) => {
          const isKnown = state === known.from;
          known.from = undefined;
          this.#send({ type: 'started', id }, ...(isKnown ? [] : [state]));
        }),
      ran: (agent, epoch, task, ok, value, state, outputs) =>
        this.#withId(agent, epoch, (id) => this.#sendRan(id, task, ok, value, state, outputs)),
      returned: (agent, epoch, tasks, cause) =>
        this.#withId(agent, epoch, (id) => this.#send({ type: 'returned', id, tasks, cause })),
      progress: (agent, epoch, task, value) =>
        this.#withId(agent, epoch, (id) => this.#sendIfRead({ type: 'progress', id, task }, value)),
      failed: (agent, epoch, reason, innocent, atRest) =>
        this.#withId(agent, epoch, (id) => {
          this.#forget(id);
          this.#send({ type: 'failed', id, reason: reason.slice(0, reasonLengthMax), innocent, atRest });
        }),
      prepared: (agent, migration, reason) =>
        this.#send({ type: 'prepared', agent, migration, reason: reason.slice(0, reasonLengthMax) }),
    };
  }

  #sendRan(
    id: number,
    task: string,
    ok: boolean,
    value: Uint8Array,
    update: StateUpdate,
    outputs: Uint8Array | undefined,
  ): void {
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
    this.#send({ type: 'ran', id, task, ok, change: changeHead, leads: outputs !== undefined }, ...bytes);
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

  #withId(agent: string, epoch: number, run: (id: number, known: Known) => void): void {
    const id = this.#idOf.get(instanceKey(agent, epoch));
    const known = id === undefined ? undefined : this.#byId.get(id);
    if (id !== undefined && known !== undefined) run(id, known);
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
