import { setTimeout as delay } from 'node:timers/promises';
import { delayAfter } from '../../../lib/backoff.ts';
import type { Executor, ExecutorEvents, ExecutorOrder, ExecutorReport } from '../../flows/hosting/ports.ts';
import type { FromExecutor, ToExecutor } from '../../flows/model/executor-protocol.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import { isInline, textOf, type Value, type ValueSource, valueOf } from '../../flows/model/value.ts';
import type { ExecutorProcess, ProcessEvents } from './executor-processes.ts';
import { readReport } from './reports.ts';

type Piece = Extract<ExecutorReport, { type: 'piece' }>;

const windowMs = 50;
const highSurrogate = /^[\ud800-\udbff]$/;

/**
 * Joins the pieces of a stream that follow each other closely. A piece costs a record of some hundred bytes, and in a
 * called run a message too, while a model sends a few characters at a time. The first piece after a pause waits for nothing.
 * No piece ends between the two surrogates of a character, since a reader could print neither half.
 */
export class JoinedPieces {
  readonly #pass: (report: ExecutorReport) => void;
  /** The held pieces by their step's key, for each execution that has passed a piece on within the window. */
  readonly #held = new Map<number, Map<string, Piece>>();
  /** By `<execution>/<key>`: the high surrogate with which a stream has ended so far. */
  readonly #halves = new Map<string, string>();

  constructor(pass: (report: ExecutorReport) => void) {
    this.#pass = pass;
  }

  add(report: ExecutorReport): void {
    if (!('key' in report)) return this.#join(report);
    const { type, execution, key } = report;
    const stream = `${execution}/${key}`;
    let text = (this.#halves.get(stream) ?? '') + (type === 'piece' ? report.text : '');
    this.#halves.delete(stream);
    if (type === 'piece' && highSurrogate.test(text.slice(-1))) {
      this.#halves.set(stream, text.slice(-1));
      text = text.slice(0, -1);
    }
    if (text !== '' && (type === 'piece' || type === 'done')) this.#join({ type: 'piece', execution, key, text });
    if (type !== 'piece') this.#join(report);
  }

  #join(report: ExecutorReport): void {
    const { execution } = report;
    const held = this.#held.get(execution);
    if (report.type !== 'piece') this.#release(execution);
    else if (held === undefined) this.#openWindow(execution);
    else {
      const text = (held.get(report.key)?.text ?? '') + report.text;
      const fits = text.length <= flowLimits.pieceLengthMax;
      if (!fits) this.#release(execution);
      return void held.set(report.key, fits ? { ...report, text } : report);
    }
    this.#pass(report);
  }

  #openWindow(execution: number): void {
    this.#held.set(execution, new Map());
    setTimeout(() => {
      if (!this.#held.get(execution)?.size) return void this.#held.delete(execution);
      this.#release(execution);
      this.#openWindow(execution);
    }, windowMs).unref();
  }

  #release(execution: number): void {
    const held = this.#held.get(execution);
    for (const piece of held?.values() ?? []) this.#pass(piece);
    held?.clear();
  }
}

export interface ProcessExecutorInit {
  /** Fetches the code, and returns the file that has it and the variables of the agent. May be called again. */
  prepare(): Promise<{ file: string; variables: Record<string, string> }>;
  start(events: ProcessEvents, file: string): ExecutorProcess;
  blobs: ValueSource['blobs'];
  events: ExecutorEvents;
  print(line: string): void;
  /** Hides the values of secrets in the text of an error. */
  mask?: ((text: string) => string) | undefined;
}

const retryPause = { msMin: 100, msMax: 10_000 };
/** Large values that are fetched at a time. */
const fetchesMax = 4;
/** A module that awaits something for ever still answers pings. */
const loadedWithinMs = 120_000;

/** The object and the field in which a message has users' JSON. */
function valuePlace(message: object): [holder: Record<string, Value>, field: string] | undefined {
  const holder = ('operation' in message ? message.operation : message) as Record<string, Value>;
  const field = ['value', 'input', 'details'].find((name) => holder[name] !== undefined);
  return field === undefined ? undefined : [holder, field];
}

/** Runs the jobs of each execution in their order. One that waits for a large value holds up no other execution. */
class Lanes {
  readonly #last = new Map<number, Promise<void>>();

  /** `prepare` gets the promise of the job before. */
  add(execution: number, prepare: ((before?: Promise<void>) => Promise<void>) | undefined, finish: () => void): void {
    const before = this.#last.get(execution);
    if (before === undefined && prepare === undefined) return finish();
    const last = Promise.all([before, prepare?.(before)]).then(() => {
      if (this.#last.get(execution) === last) this.#last.delete(execution);
      finish();
    });
    this.#last.set(execution, last);
  }
}

/** The conversation with one executor process. A large value is a reference on the node's side, and text on the other. */
export class ProcessExecutor implements Executor {
  readonly #init: ProcessExecutorInit;
  readonly #orders = new Lanes();
  readonly #reports = new Lanes();
  readonly #pieces = new JoinedPieces((report) => this.#pass(report));
  #process: ExecutorProcess | undefined;
  #unsent: string[] = [];
  /** The executions that are over and still have orders in their lane. */
  readonly #dropped = new Set<number>();
  /** The fetches that wait for their turn, and the number of those in flight. */
  readonly #fetches: (() => void)[] = [];
  #fetching = 0;
  #loadTimer: NodeJS.Timeout | undefined;
  #isLoaded = false;
  #isOver = false;

  constructor(init: ProcessExecutorInit) {
    this.#init = init;
    this.#start().catch((error: Error) => this.#break(`it cannot be started: ${error.message}`));
  }

  send(order: ExecutorOrder): void {
    const [holder, field = ''] = valuePlace(order) ?? [];
    const value = holder?.[field];
    const { execution } = order;
    const fetch = async (before?: Promise<void>): Promise<void> => {
      await before;
      Object.assign(order, { [field]: await this.#persist('A value', () => this.#fetch(execution, value ?? '')) });
    };
    if (order.type === 'drop') this.#dropped.add(execution);
    this.#orders.add(execution, typeof value === 'object' ? fetch : undefined, () => {
      if (order.type === 'drop') this.#dropped.delete(execution);
      else if (this.#dropped.has(execution)) return;
      if (this.#unsent.push(JSON.stringify(order)) === 1) queueMicrotask(() => this.#write());
    });
  }

  /** The values of one replay may be larger than the node's memory, so they are fetched as the process reads them. */
  async #fetch(execution: number, value: Value): Promise<string> {
    if (this.#dropped.has(execution)) return '';
    await new Promise<void>((resolve) => {
      this.#fetches.push(resolve);
      this.#beginFetches();
    });
    try {
      await this.#process?.drained?.();
      if (this.#isOver || this.#dropped.has(execution)) return '';
      const { blobs, events } = this.#init;
      return await textOf(value, { blobs, read: (large) => events.read(execution, large) });
    } finally {
      this.#fetching -= 1;
      this.#beginFetches();
    }
  }

  #beginFetches(): void {
    if (!this.#isLoaded) return;
    for (const begin of this.#fetches.splice(0, fetchesMax - this.#fetching)) {
      this.#fetching += 1;
      begin();
    }
  }

  /** The orders so far still arrive, so that steps see their signal. */
  close(): void {
    if (this.#isOver) return;
    this.#write();
    this.#isOver = true;
    clearTimeout(this.#loadTimer);
    this.#process?.end();
  }

  async #start(): Promise<void> {
    const prepared = await this.#persist('The code', this.#init.prepare);
    if (prepared === undefined || this.#isOver) return;
    const events: ProcessEvents = {
      line: (line) => this.#onLine(line),
      printed: this.#init.print,
      broken: (reason) => this.#break(reason),
    };
    this.#process = this.#init.start(events, prepared.file);
    const late = `its code was not loaded within ${loadedWithinMs / 1_000} s`;
    this.#loadTimer = setTimeout(() => this.#break(late), loadedWithinMs).unref();
    const load: ToExecutor<string> = { type: 'load', protocol: 1, ...prepared, file: this.#process.file };
    this.#process.send(JSON.stringify(load));
  }

  /** The store of blobs may be recovering, which is no fault of a run. Undefined once the executor is closed. */
  async #persist<T>(what: string, work: () => Promise<T>): Promise<T | undefined> {
    for (let failures = 1; !this.#isOver; failures++) {
      try {
        return await work();
      } catch (error) {
        this.#init.print(`${what} of a run is not ready, so the run waits: ${(error as Error).message}`);
        await delay(delayAfter(failures, retryPause), undefined, { ref: false });
      }
    }
    return undefined;
  }

  #write(): void {
    if (this.#isLoaded && !this.#isOver && this.#unsent.length > 0)
      this.#process?.send(this.#unsent.splice(0).join('\n'));
  }

  #onLine(line: string): void {
    let report: FromExecutor<string> | undefined;
    try {
      report = readReport(line, this.#init.mask);
    } catch (error) {
      return this.#break(`it sent a message, and ${(error as Error).message}`);
    }
    if (report === undefined) this.#init.print(line.slice(0, 2_000));
    else if (report.type === 'unloadable') this.#break(`its code cannot be loaded: ${report.reason}`);
    else if (report.type === 'worn') void (this.#isOver || this.#init.events.worn(report.stuck));
    else if (report.type === 'loaded') {
      this.#isLoaded = true;
      clearTimeout(this.#loadTimer);
      this.#write();
      this.#beginFetches();
    } else if (report.type !== 'pong') this.#pieces.add(report);
  }

  #pass(report: ExecutorReport): void {
    const [holder = {}, field = ''] = valuePlace(report) ?? [];
    const text = holder[field];
    const store = async (): Promise<void> => void (holder[field] = await valueOf(text as string));
    const isLarge = typeof text === 'string' && !isInline(text);
    this.#reports.add(
      report.execution,
      isLarge ? store : undefined,
      () => this.#isOver || this.#init.events.report(report),
    );
  }

  #break(reason: string): void {
    if (this.#isOver) return;
    // The agent drops its executions first, so that their steps get the reason by their signal.
    this.#init.events.broken(this.#init.mask?.(reason) ?? reason);
    this.close();
  }
}
