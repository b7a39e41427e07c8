import { nodeCodeOf } from '../../../agents/model/node-code.ts';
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
import { fromBytes, toBytes } from '../../../lib/text.ts';
import type { Caller } from './server.ts';

/** Undefined if an agent gets no variables. The promise rejects with the reason why the agent must not start here. */
export type VariablesOf = (caller: Caller) => Promise<Record<string, string>> | undefined;

type CodeOrder = Omit<StartedInstance, 'epoch' | 'state'>;

interface Instance {
  /** The callers that the instance stands for: itself, and its type. */
  names: string[];
  /** The start and the orders behind it, while they wait for the variables. */
  waiting: Order[] | undefined;
}

const nameOf = ({ agent, type }: Caller): string => `${type} ${agent}`;
const callerOf = ({ agent, identity, agentType: type }: CodeOrder): Caller => ({
  agent: identity?.agent ?? agent,
  type,
});

/**
 * Middleware of the runners: knows which agents run on this node, starts those in threads and processes with their
 * variables, and masks their errors.
 */
export class AgentAccess {
  readonly #variablesOf: VariablesOf;
  readonly #mask: (text: string) => string;
  readonly #instances = new InstanceMap<Instance>();
  readonly #counts = new Map<string, number>();
  /** The migrations whose preparation waits for variables, by agent. */
  readonly #preparing = new Map<string, number>();

  constructor(variablesOf: VariablesOf, mask: (text: string) => string) {
    this.#mask = mask;
    this.#variablesOf = variablesOf;
  }

  runsHere(caller: Caller): boolean {
    return this.#counts.has(nameOf(caller));
  }

  around(create: CreateRunner, onReport: OnReport): Runner {
    const runner = create((report) => {
      if (report.type === 'agentFailed') this.#forget(report);
      onReport(this.#masked(report));
    });
    return {
      send: (order) => this.#send(runner, order, onReport),
      stopAll: () => {
        for (const { waiting } of this.#instances.values()) waiting?.splice(0);
        this.#preparing.clear();
        return runner.stopAll();
      },
    };
  }

  #send(runner: Runner, order: Order, onReport: OnReport): void {
    if (order.type === 'startAgent') return this.#start(runner, order, onReport);
    if (order.type === 'prepareAgent') return this.#prepare(runner, order, onReport);
    if (order.type === 'stopAgent') this.#forget(order);
    else if (order.type === 'releaseAgent') this.#endPreparing(order);
    else if (order.type !== 'keepThreads') {
      const instance = order.type === 'renewAgent' ? this.#instances.renew(order) : this.#instances.get(order);
      if (instance?.waiting !== undefined) return void instance.waiting.push(order);
    }
    runner.send(order);
  }

  #masked(report: RunnerReport): RunnerReport {
    if (report.type === 'taskRan' && !report.ok)
      return { ...report, value: toBytes(this.#mask(fromBytes(report.value))) };
    return 'reason' in report ? { ...report, reason: this.#mask(report.reason) } : report;
  }

  /** Containers and registrants do not share the node's loopback. Flows ask for their variables by themselves. */
  #variablesFor(order: CodeOrder): ReturnType<VariablesOf> {
    if (order.remote || order.container !== undefined || nodeCodeOf(order.source) !== undefined) return undefined;
    return this.#variablesOf({ ...callerOf(order), ...(order.isolation === 'type' && { agent: '' }) });
  }

  #start(runner: Runner, order: OrderOf<'startAgent'>, onReport: OnReport): void {
    const { agent, epoch, agentType: type } = order;
    this.#forget(order);
    const instance: Instance = { names: [nameOf(callerOf(order)), nameOf({ agent: '', type })], waiting: undefined };
    this.#instances.set(order, instance);
    for (const name of instance.names) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
    const coming = this.#variablesFor(order);
    if (coming === undefined) return runner.send(order);
    runner.send({ type: 'stopAgent', agent, epoch });
    const waiting: Order[] = [order];
    instance.waiting = waiting;
    void coming.then(
      (variables) => {
        instance.waiting = undefined;
        for (const next of waiting) runner.send(next === order ? { ...order, variables } : next);
      },
      ({ message: reason }: Error) => {
        // The node tries again after a pause, and then leaves the agent to a node that may have the key.
        if (this.#instances.get(order) !== instance) return;
        this.#forget(order);
        onReport({ type: 'agentFailed', agent, epoch, reason, innocent: false, atRest: true });
      },
    );
  }

  #prepare(runner: Runner, order: OrderOf<'prepareAgent'>, onReport: OnReport): void {
    const coming = this.#variablesFor(order);
    if (coming === undefined) return runner.send(order);
    const { agent, migration } = order;
    this.#preparing.set(agent, migration);
    void coming.then(
      (variables) => this.#endPreparing(order) && runner.send({ ...order, variables }),
      ({ message: reason }: Error) =>
        this.#endPreparing(order) && onReport({ type: 'agentPrepared', agent, migration, reason }),
    );
  }

  /** Returns whether the preparation was still wanted. */
  #endPreparing({ agent, migration }: OrderOf<'prepareAgent' | 'releaseAgent'>): boolean {
    return this.#preparing.get(agent) === migration && this.#preparing.delete(agent);
  }

  #forget(ended: InstanceName): void {
    const instance = this.#instances.take(ended);
    instance?.waiting?.splice(0);
    for (const name of instance?.names ?? []) {
      const count = (this.#counts.get(name) ?? 1) - 1;
      if (count === 0) this.#counts.delete(name);
      else this.#counts.set(name, count);
    }
  }
}
