import { setTimeout as delay } from 'node:timers/promises';
import { largeCodeOf } from '../../../agents/model/blob-references.ts';
import { nodeCodeOf } from '../../../agents/model/node-code.ts';
import type { TypeCode } from '../../../agents/model/rollout.ts';
import type {
  CreateRunner,
  OnReport,
  Order,
  OrderOf,
  Runner,
  RunnerReport,
  StartedInstance,
} from '../../../host/runner/ports.ts';
import { InstanceMap, type InstanceName } from '../../../host/runner/runner-instances.ts';
import { thrownText } from '../../../host/runner/thrown-text.ts';
import type { EventOf } from '../../../kernel/interface/event.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { isInbox } from '../../hub/protocol.ts';
import type { Blobs } from '../protocol.ts';
import type { CodeFiles } from './code-files.ts';
import { InOrder } from './in-order.ts';
import { largeReplyIn, needsBlob, storeResult, wholeReply, withoutStore } from './large-results.ts';

export interface BlobRunnerInit {
  onReport: OnReport;
  /** Creates the runner that this one wraps. */
  create: CreateRunner;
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
 * Middleware that keeps blobs from both the core and the runners: reads large code before a start and a large result
 * before its reply, and stores a large result before its step. Later orders and reports of the instance wait meanwhile.
 */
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
    instance?.reports.add(() => {
      if (report.type === 'agentFailed') this.#forget(instance);
      return report.type === 'taskRan' ? this.#onRan(instance, report) : onReport(report);
    });
  }

  #start(order: OrderOf<'startAgent'>): void {
    const { agent, epoch, change } = order;
    this.#forget(this.#byEpoch.get(order));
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
      this.#fail(instance, unreadable(error), 'agent');
    }
  }

  #run(instance: Instance, order: OrderOf<'runTask'>): Promise<void> | void {
    const large = largeReplyIn(order.task, order.payload);
    if (large === undefined) return this.#inner.send(order);
    return this.#patiently(instance, () => wholeReply(large, this.#init.blobs, instance.replyBytesMax)).then(
      (payload) => (this.#has(instance) ? this.#inner.send({ ...order, payload }) : undefined),
      (error) => this.#restart(instance, `the result in its task ${order.task} cannot be read: ${thrownText(error)}`),
    );
  }

  #onRan(instance: Instance, ran: EventOf<'taskRan'>): Promise<void> | void {
    const { onReport, blobs } = this.#init;
    if (!ran.ok || !needsBlob(ran.value)) return onReport(ran);
    // An agent of home can become the owner's while it runs, so each result asks anew.
    if (!instance.keepsLargeResults || this.#init.isOfHome(ran.agent))
      return onReport({ ...ran, value: withoutStore(ran.value) });
    return this.#patiently(instance, () => storeResult(ran.value, blobs)).then(
      (value) => (this.#has(instance) ? onReport({ ...ran, value }) : undefined),
      // The code has run, so the try counts: the task is dead-lettered before its outside effects repeat without end.
      (error) => this.#fail(instance, `the result of task ${ran.task} cannot be stored: ${thrownText(error)}`, 'task'),
    );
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
    this.#stop(instance);
    const why = {
      reason: reason.slice(0, limits.reasonLengthMax),
      innocent: blamed === 'nobody',
      atRest: blamed !== 'task',
    };
    this.#init.onReport({ type: 'agentFailed', agent, epoch, ...why });
  }
}
