import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NodeAgent } from '../agents/hosting/node-agent.ts';
import { joined, noBytes, reasonBytes, toBytes } from '../lib/text.ts';
import type { OnReport, Order, OrderOf, Runner, StartedInstance } from './runner/ports.ts';

interface Instance {
  agent: string;
  epoch: number;
  /** Undefined until the state is restored. */
  code: NodeAgent | undefined;
}

/** Rejects with the reason why the agent cannot start. */
type CreateCode = (instance: StartedInstance) => Promise<NodeAgent>;

/** The node answers others between two such parts of a state. */
const restoredBytesMax = 512 * 1024;

/** Runs the agents whose code is part of the node's program, in the node's own thread. */
export class NodeCodeRunner implements Runner {
  readonly #onReport: OnReport;
  readonly #create: CreateCode;
  readonly #instances = new Map<string, Instance>();

  constructor(onReport: OnReport, create: CreateCode) {
    this.#onReport = onReport;
    this.#create = create;
  }

  send(order: Order): void {
    if (order.type === 'keepThreads') return;
    const instance = this.#instances.get(order.agent);
    const { agent } = order;
    if (order.type === 'startAgent') {
      if (instance !== undefined) this.#stop(instance);
      void this.#start(order);
    } else if (order.type === 'prepareAgent') {
      setImmediate(() => this.#onReport({ type: 'agentPrepared', agent, migration: order.migration, reason: '' }));
    } else if (order.type === 'recallTasks') {
      // A task is done when `send` returns.
      this.#onReport({ type: 'tasksReturned', agent, epoch: order.epoch, tasks: [], cause: 'recall' });
    } else if (order.type === 'renewAgent') {
      if (instance?.epoch === order.from) instance.epoch = order.epoch;
    } else if (order.type !== 'releaseAgent' && instance?.epoch === order.epoch) {
      if (order.type === 'runTask') this.#run(instance, order);
      else if (order.type === 'stopAgent') this.#stop(instance);
      else if (order.type === 'queryAgent') this.#query(instance, order);
    }
  }

  async stopAll(): Promise<void> {
    for (const instance of this.#instances.values()) this.#stop(instance);
  }

  async #start(order: StartedInstance): Promise<void> {
    const { agent, epoch } = order;
    const instance: Instance = { agent, epoch, code: undefined };
    this.#instances.set(agent, instance);
    try {
      const code = await this.#create(order);
      const parts = order.state === undefined ? [] : [order.state, ...(order.more ?? [])];
      await restore(code, parts);
      if (this.#instances.get(agent) !== instance) return;
      instance.code = code;
      code.start(order.isPaused);
      // The versions of a type have the same state, but the node takes that of another version from its runner.
      const state = order.change === undefined ? noBytes : joined(parts);
      this.#onReport({ type: 'agentStarted', agent, epoch: instance.epoch, state });
    } catch (error) {
      this.#fail(instance, error, true);
    }
  }

  #run(instance: Instance, { agent, epoch, task, payload }: OrderOf<'runTask'>): void {
    const { code } = instance;
    if (code === undefined) return;
    try {
      const { result, change, rows, refusal, send = [], timers = [] } = code.run(task, payload);
      const ok = refusal === undefined;
      const value = ok ? toBytes(JSON.stringify(result)) : reasonBytes(refusal);
      const outputs = ok && send.length + timers.length > 0 ? toBytes(JSON.stringify({ send, timers })) : undefined;
      this.#onReport({ type: 'taskRan', agent, epoch, task, ok, value, state: ok ? change : undefined, outputs, rows });
      code.stepped?.();
    } catch (error) {
      this.#fail(instance, error, false);
    }
  }

  #query(instance: Instance, { request, question }: OrderOf<'queryAgent'>): void {
    try {
      instance.code?.query(question, (answer) => this.#onReport({ type: 'agentQueried', request, answer }));
    } catch (error) {
      this.#fail(instance, error, true);
    }
  }

  #stop({ agent, code }: Instance): void {
    this.#instances.delete(agent);
    code?.stop();
  }

  #fail(instance: Instance, error: unknown, atRest: boolean): void {
    const { agent, epoch } = instance;
    if (this.#instances.get(agent) !== instance) return;
    this.#stop(instance);
    const reason = error instanceof Error ? error.message : String(error);
    this.#onReport({ type: 'agentFailed', agent, epoch, reason, innocent: false, atRest });
  }
}

async function restore(code: NodeAgent, parts: readonly Uint8Array[]): Promise<void> {
  let bytes = 0;
  for (const part of parts) {
    for (let offset = 0; offset < part.byteLength; offset += restoredBytesMax) {
      const next = part.subarray(offset, offset + restoredBytesMax);
      code.restore(next);
      bytes += next.byteLength;
      if (bytes < restoredBytesMax) continue;
      bytes = 0;
      await nextTurn();
    }
  }
}
