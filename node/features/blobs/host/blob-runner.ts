import { existsSync } from 'node:fs';
import { hashIn, largeCodeOf } from '../../../agents/model/blob-references.ts';
import type { TypeCode } from '../../../agents/model/rollout.ts';
import { ModuleFiles } from '../../../host/runner/module-files.ts';
import type {
  CodeFile,
  CreateRunner,
  OnReport,
  Order,
  OrderOf,
  Runner,
  RunnerReport,
} from '../../../host/runner/ports.ts';
import { InstanceMap, type InstanceName } from '../../../host/runner/runner-instances.ts';
import { thrownText } from '../../../host/runner/thrown-text.ts';
import { ConclaveError } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { fromBytes } from '../../../lib/text.ts';
import { earlierReplyIn } from '../../../migrations/large-results.ts';
import type { Blobs } from '../protocol.ts';

const filesMax = 32;

/**
 * Writes large code to a file once, so that a start passes on a path and not megabytes of text. Code is read by its hash
 * alone: after the loss of the shard that a version names, a new upload may have put the bytes into another.
 */
export class CodeFiles {
  readonly #directory: string;
  readonly #blobs: Blobs;
  /** By blob and extension, from the oldest. */
  readonly #files = new Map<string, Promise<string>>();
  #prefetched = new Set<string>();

  constructor(directory: string, blobs: Blobs) {
    this.#directory = directory;
    this.#blobs = blobs;
  }

  /** Adds the file to code that is a blob. Rejects if the blob cannot be read, or the file cannot be written. */
  async withFile<C extends TypeCode>(code: C): Promise<C & CodeFile> {
    const blob = largeCodeOf(code.source);
    if (blob === undefined) return { ...code, file: undefined };
    const extension = code.interpreter === undefined ? 'mjs' : 'code';
    const file = await this.#fileOf(blob, extension);
    if (existsSync(file)) return { ...code, file };
    this.#files.delete(`${blob}.${extension}`);
    return { ...code, file: await this.#fileOf(blob, extension) };
  }

  /** Brings code into the node's cache once, so that the recovery of an agent does not wait for that of a shard. */
  prefetch(blobs: readonly string[]): void {
    const before = this.#prefetched;
    this.#prefetched = new Set(blobs.filter((blob) => before.has(blob)));
    const next = blobs.find((blob) => !before.has(blob));
    if (next === undefined) return;
    this.#prefetched.add(next);
    // A start fetches the code itself, and reports a failure.
    this.#blobs.get(hashIn(next)).catch(() => {});
  }

  #fileOf(blob: string, extension: 'mjs' | 'code'): Promise<string> {
    const key = `${blob}.${extension}`;
    const known = this.#files.get(key);
    if (known !== undefined) return known;
    const write = (code: Uint8Array) => new ModuleFiles(this.#directory, filesMax, extension).fileOf(fromBytes(code));
    const file = this.#blobs.get(hashIn(blob)).then(write);
    file.catch(() => this.#files.delete(key));
    this.#files.set(key, file);
    const [oldest = key] = this.#files.keys();
    if (this.#files.size > filesMax) this.#files.delete(oldest);
    return file;
  }
}

/** Work that has to wait for something returns a promise, which never rejects. */
export type Work = () => Promise<void> | void;

/** Does work at once, unless earlier work has not ended. */
class InOrder {
  /** The first has begun. Limited by the tasks that the node gives an agent at a time. */
  #waiting: Work[] = [];

  add(work: Work): void {
    if (this.#waiting.push(work) === 1) this.#goOn();
  }

  /** Drops the work that has not begun. */
  clear(): void {
    this.#waiting.length = Math.min(this.#waiting.length, 1);
  }

  #goOn(): void {
    for (let [work] = this.#waiting; work !== undefined; [work] = this.#waiting) {
      const ended = work();
      if (ended instanceof Promise) {
        return void ended.then(() => {
          this.#waiting.shift();
          this.#goOn();
        });
      }
      this.#waiting.shift();
    }
  }
}

export interface BlobRunnerInit {
  onReport: OnReport;
  /** Creates the runner that this one wraps. */
  create: CreateRunner;
  blobs: Blobs;
  files: Pick<CodeFiles, 'withFile'>;
}

interface Instance {
  readonly agent: string;
  /** The epoch by which the node knows the instance, and that by which the inner runner does. */
  epoch: number;
  innerEpoch: number;
  readonly orders: InOrder;
}

const isLarge = (code: TypeCode | undefined): boolean => code !== undefined && largeCodeOf(code.source) !== undefined;
const unreadable = (error: unknown): string => `its code cannot be read: ${thrownText(error)}`;

/** Middleware that reads large code before a start. Later orders for the instance wait meanwhile. */
export class BlobRunner implements Runner {
  readonly #init: BlobRunnerInit;
  readonly #inner: Runner;
  readonly #byEpoch = new InstanceMap<Instance>();
  readonly #byInnerEpoch = new InstanceMap<Instance>();
  /** The migration for which each agent's code is being read. */
  readonly #preparing = new Map<string, number>();

  constructor(init: BlobRunnerInit) {
    this.#init = init;
    this.#inner = init.create((report) => this.#onReport(report));
  }

  send(order: Order): void {
    switch (order.type) {
      case 'startAgent':
        return this.#start(order);
      case 'stopAgent':
        return this.#stop(order);
      case 'renewAgent':
        return this.#renew(order);
      case 'prepareAgent':
        return this.#prepare(order);
      case 'releaseAgent':
        this.#endPreparing(order);
        return this.#inner.send(order);
      case 'keepThreads':
        return this.#inner.send(order);
      default: {
        const instance = this.#byEpoch.get(order);
        instance?.orders.add(() => (order.type === 'runTask' ? this.#run(instance, order) : this.#inner.send(order)));
      }
    }
  }

  #onReport(report: RunnerReport): void {
    const { onReport } = this.#init;
    if (report.type === 'agentStarted' || report.type === 'agentPrepared' || report.type === 'agentQueried')
      return onReport(report);
    const instance = this.#byInnerEpoch.get(report);
    if (instance === undefined) return;
    if (report.type === 'agentFailed') this.#forget(instance);
    onReport(report);
  }

  #start(order: OrderOf<'startAgent'>): void {
    const { agent, epoch, change } = order;
    this.#forget(this.#byEpoch.get(order));
    const instance = { agent, epoch, innerEpoch: epoch, orders: new InOrder() };
    this.#byEpoch.set(order, instance);
    this.#byInnerEpoch.set(order, instance);
    if (!isLarge(order) && !isLarge(change?.newer)) return this.#inner.send(order);
    this.#inner.send({ type: 'stopAgent', agent, epoch });
    instance.orders.add(() => this.#startWithFiles(instance, order));
  }

  async #startWithFiles(instance: Instance, order: OrderOf<'startAgent'>): Promise<void> {
    const { files } = this.#init;
    try {
      const newer = order.change?.newer && (await files.withFile(order.change.newer));
      const change = order.change && { ...order.change, newer };
      const withFiles = await files.withFile({ ...order, change });
      if (this.#has(instance)) this.#inner.send(withFiles);
    } catch (error) {
      this.#fail(instance, unreadable(error), false);
    }
  }

  #run(instance: Instance, order: OrderOf<'runTask'>): Promise<void> | void {
    const reply = earlierReplyIn(order.task, order.payload);
    if (reply === undefined) return this.#inner.send(order);
    const send = (result?: Uint8Array): void =>
      void (this.#has(instance) && this.#inner.send({ ...order, payload: reply.payload(result) }));
    return this.#init.blobs.get(reply.blob).then(send, (error) => {
      if (error instanceof ConclaveError && error.code === 'blobUnknown') return send();
      // The code has not seen the task, so the node tries it again without counting.
      this.#fail(instance, `the result in its task ${order.task} cannot be read: ${thrownText(error)}`, true);
    });
  }

  #renew(order: OrderOf<'renewAgent'>): void {
    const instance = this.#byEpoch.renew(order);
    if (instance === undefined) return;
    instance.epoch = order.epoch;
    instance.orders.add(() => {
      this.#byInnerEpoch.renew(order);
      instance.innerEpoch = order.epoch;
      this.#inner.send(order);
    });
  }

  #stop(name: InstanceName): void {
    const instance = this.#byEpoch.get(name);
    this.#forget(instance);
    this.#inner.send({ type: 'stopAgent', agent: name.agent, epoch: instance?.innerEpoch ?? name.epoch });
  }

  #prepare(order: OrderOf<'prepareAgent'>): void {
    const { agent, migration } = order;
    const { files, onReport } = this.#init;
    this.#preparing.delete(agent);
    if (!isLarge(order)) return this.#inner.send(order);
    this.#preparing.set(agent, migration);
    files.withFile(order).then(
      (withFile) => this.#endPreparing(order) && this.#inner.send(withFile),
      (error) =>
        this.#endPreparing(order) && onReport({ type: 'agentPrepared', agent, migration, reason: unreadable(error) }),
    );
  }

  /** Returns whether the preparation was still wanted. */
  #endPreparing({ agent, migration }: OrderOf<'prepareAgent' | 'releaseAgent'>): boolean {
    return this.#preparing.get(agent) === migration && this.#preparing.delete(agent);
  }

  stopAll(): Promise<void> {
    for (const instance of this.#byEpoch.values()) this.#forget(instance);
    this.#preparing.clear();
    return this.#inner.stopAll();
  }

  #has(instance: Instance): boolean {
    return this.#byEpoch.get(instance) === instance;
  }

  #forget(instance: Instance | undefined): void {
    if (instance === undefined || !this.#has(instance)) return;
    this.#byEpoch.take(instance);
    this.#byInnerEpoch.take({ agent: instance.agent, epoch: instance.innerEpoch });
    instance.orders.clear();
  }

  #fail(instance: Instance, why: string, innocent: boolean): void {
    if (!this.#has(instance)) return;
    const { agent, epoch } = instance;
    const reason = why.slice(0, limits.reasonLengthMax);
    this.#stop(instance);
    this.#init.onReport({ type: 'agentFailed', agent, epoch, reason, innocent, atRest: true });
  }
}
