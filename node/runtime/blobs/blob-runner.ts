import { setTimeout as delay } from 'node:timers/promises';
import { isInbox } from '../../core/hub/inbox-name.ts';
import { largeCodeOf } from '../../core/model/flows/blob-references.ts';
import { nodeCodeOf } from '../../core/model/flows/node-code.ts';
import { limits } from '../../core/model/settings.ts';
import type { TypeCode } from '../../core/model/version-change.ts';
import type { Blobs } from '../../flows/model/value.ts';
import type { Runner, RunnerEvents, RunOptions, StartedInstance } from '../runner/ports.ts';
import { instanceKey } from '../runner/runner-instances.ts';
import { thrownText } from '../runner/thrown-text.ts';
import type { CodeFiles } from './code-files.ts';
import { InOrder, type Work } from './in-order.ts';
import { largeReplyIn, needsBlob, storeResult, wholeReply, withoutStore } from './large-results.ts';

export interface BlobRunnerInit {
  events: RunnerEvents;
  /** Makes the runner that this one wraps, with the events that it has to report to. */
  create(events: RunnerEvents): Runner;
  blobs: Blobs;
  files: Pick<CodeFiles, 'withFile'>;
  /** Whether another cluster sends the tasks of this agent. That cluster could not read this one's blobs. */
  isOfHome(agent: string): boolean;
  /** The pause before a failed request to the store is repeated. */
  pauseMs?: number;
  monotonicMs?(): number;
}

interface Instance {
  readonly agent: string;
  /** The epoch by which the core knows the instance, and that by which the inner runner does. */
  epoch: number;
  innerEpoch: number;
  readonly keepsLargeResults: boolean;
  readonly replyBytesMax: number;
  readonly orders: InOrder;
  readonly reports: InOrder;
}

/** A remote agent gets a task in one request, of which a registered program takes only so much. */
const remoteReplyBytesMax = 4 * 1024 * 1024;
/** An instance waits this long for a failing store. Its other tasks, cancellations and moves wait with it. */
const patienceMs = 120_000;

const isLarge = (code: TypeCode | undefined): boolean => code !== undefined && largeCodeOf(code.source) !== undefined;
const unreadable = (error: unknown): string => `its code cannot be read: ${thrownText(error)}`;

function replyBytesMaxOf({ agent, remote }: StartedInstance): number {
  if (isInbox(agent)) return limits.resultBytesMax;
  return remote ? remoteReplyBytesMax : limits.blobBytesMax;
}

/**
 * Keeps blobs from both the core and the runners: reads large code before a start and a large result before its reply,
 * and stores a large result before its step. Later orders and events of the same instance wait meanwhile.
 */
export class BlobRunner implements Runner {
  readonly #init: BlobRunnerInit;
  readonly #inner: Runner;
  readonly #byEpoch = new Map<string, Instance>();
  readonly #byInnerEpoch = new Map<string, Instance>();
  /** The migration for which each agent's code is being read. */
  readonly #preparing = new Map<string, number>();

  constructor(init: BlobRunnerInit) {
    this.#init = init;
    const { events } = init;
    this.#inner = init.create({
      ...events,
      chunk: (agent, epoch, bytes) => this.#report(agent, epoch, () => events.chunk(agent, epoch, bytes)),
      returned: (agent, epoch, tasks, cause) =>
        this.#report(agent, epoch, () => events.returned(agent, epoch, tasks, cause)),
      progress: (agent, epoch, ...what) => this.#report(agent, epoch, () => events.progress(agent, epoch, ...what)),
      ran: (...ran) => this.#report(ran[0], ran[1], (instance) => this.#onRan(instance, ran)),
      failed: (agent, epoch, ...why) =>
        this.#report(agent, epoch, (instance) => {
          this.#forget(instance);
          events.failed(agent, epoch, ...why);
        }),
    });
  }

  start(order: StartedInstance): void {
    const { agent, epoch, change } = order;
    this.#forget(this.#byEpoch.get(instanceKey(agent, epoch)));
    const instance = {
      agent,
      epoch,
      innerEpoch: epoch,
      // A branch has no majority, and so no store.
      keepsLargeResults: order.identity === undefined && nodeCodeOf(order.source) === undefined,
      replyBytesMax: replyBytesMaxOf(order),
      orders: new InOrder(),
      reports: new InOrder(),
    };
    this.#byEpoch.set(instanceKey(agent, epoch), instance);
    this.#byInnerEpoch.set(instanceKey(agent, epoch), instance);
    if (!isLarge(order) && !isLarge(change?.newer)) return this.#inner.start(order);
    this.#inner.stop(agent, epoch);
    instance.orders.add(() => this.#startWithFiles(instance, order));
  }

  async #startWithFiles(instance: Instance, order: StartedInstance): Promise<void> {
    const { files } = this.#init;
    try {
      const newer = order.change?.newer && (await files.withFile(order.change.newer));
      const change = order.change && { ...order.change, newer };
      const withFiles = await files.withFile({ ...order, change });
      if (this.#has(instance)) this.#inner.start(withFiles);
    } catch (error) {
      this.#fail(instance, unreadable(error), 'agent');
    }
  }

  run(agent: string, epoch: number, task: string, payload: Uint8Array, how?: RunOptions): void {
    const large = largeReplyIn(task, payload);
    this.#order(agent, epoch, (instance) => {
      if (large === undefined) return this.#inner.run(agent, epoch, task, payload, how);
      return this.#patiently(instance, () => wholeReply(large, this.#init.blobs, instance.replyBytesMax)).then(
        (whole) => (this.#has(instance) ? this.#inner.run(agent, epoch, task, whole, how) : undefined),
        (error) => this.#restart(instance, `the result in its task ${task} cannot be read: ${thrownText(error)}`),
      );
    });
  }

  #onRan(instance: Instance, ran: Parameters<RunnerEvents['ran']>): Promise<void> | void {
    const { events, blobs } = this.#init;
    const [agent, epoch, task, ok, value, state, outputs] = ran;
    if (!ok || !needsBlob(value)) return events.ran(...ran);
    // An agent of home can become the owner's while it runs, so each result asks anew.
    if (!instance.keepsLargeResults || this.#init.isOfHome(agent))
      return events.ran(agent, epoch, task, ok, withoutStore(value), state, outputs);
    return this.#patiently(instance, () => storeResult(value, blobs)).then(
      (kept) => (this.#has(instance) ? events.ran(agent, epoch, task, ok, kept, state, outputs) : undefined),
      // The code has run, so the try counts: the task is dead-lettered before its outside effects repeat without end.
      (error) => this.#fail(instance, `the result of task ${task} cannot be stored: ${thrownText(error)}`, 'task'),
    );
  }

  query(agent: string, epoch: number, request: string, question: string): void {
    this.#order(agent, epoch, () => this.#inner.query?.(agent, epoch, request, question));
  }

  recall(agent: string, epoch: number): void {
    this.#order(agent, epoch, () => this.#inner.recall(agent, epoch));
  }

  cancel(agent: string, epoch: number, task: string): void {
    this.#order(agent, epoch, () => this.#inner.cancel(agent, epoch, task));
  }

  renew(agent: string, from: number, epoch: number): void {
    const instance = this.#byEpoch.get(instanceKey(agent, from));
    if (instance === undefined) return;
    this.#byEpoch.delete(instanceKey(agent, from));
    instance.epoch = epoch;
    this.#byEpoch.set(instanceKey(agent, epoch), instance);
    instance.orders.add(() => {
      this.#byInnerEpoch.delete(instanceKey(agent, from));
      instance.innerEpoch = epoch;
      this.#byInnerEpoch.set(instanceKey(agent, epoch), instance);
      this.#inner.renew(agent, from, epoch);
    });
  }

  stop(agent: string, epoch: number): void {
    const instance = this.#byEpoch.get(instanceKey(agent, epoch));
    this.#forget(instance);
    this.#inner.stop(agent, instance?.innerEpoch ?? epoch);
  }

  prepare(what: Parameters<Runner['prepare']>[0]): void {
    const { agent, migration } = what;
    this.#preparing.delete(agent);
    if (!isLarge(what)) return this.#inner.prepare(what);
    this.#preparing.set(agent, migration);
    const isWanted = (): boolean => this.#preparing.get(agent) === migration && this.#preparing.delete(agent);
    this.#init.files.withFile(what).then(
      (withFile) => isWanted() && this.#inner.prepare(withFile),
      (error) => isWanted() && this.#init.events.prepared(agent, migration, unreadable(error)),
    );
  }

  release(agent: string, migration: number): void {
    if (this.#preparing.get(agent) === migration) this.#preparing.delete(agent);
    this.#inner.release(agent, migration);
  }

  keep(threads: number, weights: ReadonlyMap<string, number>): void {
    this.#inner.keep?.(threads, weights);
  }

  stopAll(): Promise<void> {
    for (const instance of this.#byEpoch.values()) this.#forget(instance);
    this.#preparing.clear();
    return this.#inner.stopAll();
  }

  #order(agent: string, epoch: number, work: (instance: Instance) => ReturnType<Work>): void {
    const instance = this.#byEpoch.get(instanceKey(agent, epoch));
    instance?.orders.add(() => work(instance));
  }

  #report(agent: string, epoch: number, work: (instance: Instance) => ReturnType<Work>): void {
    const instance = this.#byInnerEpoch.get(instanceKey(agent, epoch));
    instance?.reports.add(() => work(instance));
  }

  #has(instance: Instance): boolean {
    return this.#byEpoch.get(instanceKey(instance.agent, instance.epoch)) === instance;
  }

  #forget(instance: Instance | undefined): void {
    if (instance === undefined || !this.#has(instance)) return;
    this.#byEpoch.delete(instanceKey(instance.agent, instance.epoch));
    this.#byInnerEpoch.delete(instanceKey(instance.agent, instance.innerEpoch));
    instance.orders.clear();
    instance.reports.clear();
  }

  /** Repeats a request to the store. Rejects with the last error when the instance has ended, or waited too long. */
  async #patiently<T>(instance: Instance, request: () => Promise<T>): Promise<T> {
    const { pauseMs = 1_000, monotonicMs = () => performance.now() } = this.#init;
    const untilMs = monotonicMs() + patienceMs;
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (monotonicMs() >= untilMs) throw error;
        await delay(pauseMs, undefined, { ref: false });
        if (!this.#has(instance)) throw error;
      }
    }
  }

  /**
   * The code has not seen the task, so the core tries it again without counting. The steps that are being stored come
   * first, or their tasks would run again as well. Later orders wait until the instance has ended.
   */
  #restart(instance: Instance, reason: string): Promise<void> {
    return new Promise((resolve) => instance.reports.add(() => resolve(this.#fail(instance, reason, 'nobody'))));
  }

  #fail(instance: Instance, reason: string, blamed: 'task' | 'agent' | 'nobody'): void {
    if (!this.#has(instance)) return;
    const { agent, epoch } = instance;
    this.stop(agent, epoch);
    const why = reason.slice(0, limits.reasonLengthMax);
    this.#init.events.failed(agent, epoch, why, blamed === 'nobody', blamed !== 'task');
  }
}
