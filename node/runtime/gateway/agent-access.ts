import { inboxType } from '../../core/hub/inbox-name.ts';
import { nodeCodeOf } from '../../core/model/flows/node-code.ts';
import { fromBytes, toBytes } from '../../core/primitives/text.ts';
import type { Runner, RunnerEvents, StartedInstance } from '../runner/ports.ts';
import { instanceKey } from '../runner/runner-instances.ts';
import type { Caller } from './agent-keys.ts';

/** Undefined if an agent gets no variables. The promise rejects with the reason why the agent must not start here. */
export type VariablesOf = (caller: Caller) => Promise<Record<string, string>> | undefined;

type Order = Omit<StartedInstance, 'epoch' | 'state'>;

interface Instance {
  /** The callers that the instance stands for: itself, and its type. */
  names: string[];
  /** The runner's calls that wait for the variables; undefined once they have come. */
  waiting: (() => void)[] | undefined;
}

const nameOf = ({ agent, type }: Caller): string => `${type} ${agent}`;
const callerOf = ({ agent, identity, agentType: type }: Order): Caller => ({ agent: identity?.agent ?? agent, type });

/** Knows which agents run on this node, starts those in threads and processes with their variables, and masks their errors. */
export class AgentAccess {
  readonly #variablesOf: VariablesOf;
  readonly #mask: (text: string) => string;
  readonly #instances = new Map<string, Instance>();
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

  /** `create` makes the runner with the events that it has to report to. */
  around(events: RunnerEvents, create: (events: RunnerEvents) => Runner): Runner {
    const runner = create({
      ...events,
      failed: (agent, epoch, reason, ...rest) => {
        this.#forget(agent, epoch);
        events.failed(agent, epoch, this.#mask(reason), ...rest);
      },
      ran: (agent, epoch, task, ok, value, ...rest) =>
        events.ran(agent, epoch, task, ok, ok ? value : toBytes(this.#mask(fromBytes(value))), ...rest),
      prepared: (agent, migration, reason) => events.prepared(agent, migration, this.#mask(reason)),
    });
    return {
      ...runner,
      start: (order) => this.#start(runner, order, events),
      run: (agent, epoch, ...task) => this.#inTurn(agent, epoch, () => runner.run(agent, epoch, ...task)),
      recall: (agent, epoch) => this.#inTurn(agent, epoch, () => runner.recall(agent, epoch)),
      cancel: (agent, epoch, task) => this.#inTurn(agent, epoch, () => runner.cancel(agent, epoch, task)),
      stop: (agent, epoch) => {
        this.#forget(agent, epoch);
        runner.stop(agent, epoch);
      },
      renew: (agent, from, epoch) => {
        const instance = this.#instances.get(instanceKey(agent, from));
        this.#instances.delete(instanceKey(agent, from));
        if (instance !== undefined) this.#instances.set(instanceKey(agent, epoch), instance);
        this.#inTurn(agent, epoch, () => runner.renew(agent, from, epoch));
      },
      prepare: (what) => this.#prepare(runner, what, events),
      release: (agent, migration) => {
        if (this.#preparing.get(agent) === migration) this.#preparing.delete(agent);
        runner.release(agent, migration);
      },
      stopAll: () => {
        for (const { waiting } of this.#instances.values()) waiting?.splice(0);
        this.#preparing.clear();
        return runner.stopAll();
      },
    };
  }

  /** Containers and registrants do not share the node's loopback. Flows ask for their variables by themselves, and inboxes need none. */
  #variablesFor(order: Order): ReturnType<VariablesOf> {
    if (order.agentType === inboxType) return undefined;
    if (order.remote || order.container !== undefined || nodeCodeOf(order.source) !== undefined) return undefined;
    return this.#variablesOf({ ...callerOf(order), ...(order.isolation === 'type' && { agent: '' }) });
  }

  #start(runner: Runner, order: StartedInstance, events: RunnerEvents): void {
    const { agent, epoch, agentType: type } = order;
    this.#forget(agent, epoch);
    const instance: Instance = { names: [nameOf(callerOf(order)), nameOf({ agent: '', type })], waiting: undefined };
    this.#instances.set(instanceKey(agent, epoch), instance);
    for (const name of instance.names) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
    const coming = this.#variablesFor(order);
    if (coming === undefined) return runner.start(order);
    runner.stop(agent, epoch);
    let variables: Record<string, string> = {};
    const waiting = [() => runner.start({ ...order, variables })];
    instance.waiting = waiting;
    void coming.then(
      (given) => {
        variables = given;
        instance.waiting = undefined;
        for (const call of waiting) call();
      },
      (error: Error) => {
        // The node tries again after a pause, and then leaves the agent to a node that may have the key.
        if (this.#instances.get(instanceKey(agent, epoch)) !== instance) return;
        this.#forget(agent, epoch);
        events.failed(agent, epoch, error.message, false, true);
      },
    );
  }

  #prepare(runner: Runner, what: Parameters<Runner['prepare']>[0], events: RunnerEvents): void {
    const coming = this.#variablesFor(what);
    if (coming === undefined) return runner.prepare(what);
    this.#preparing.set(what.agent, what.migration);
    const { agent, migration } = what;
    const isWanted = (): boolean => this.#preparing.get(agent) === migration && this.#preparing.delete(agent);
    void coming.then(
      (variables) => isWanted() && runner.prepare({ ...what, variables }),
      (error: Error) => isWanted() && events.prepared(agent, migration, error.message),
    );
  }

  #inTurn(agent: string, epoch: number, call: () => void): void {
    const { waiting } = this.#instances.get(instanceKey(agent, epoch)) ?? {};
    if (waiting === undefined) call();
    else waiting.push(call);
  }

  #forget(agent: string, epoch: number): void {
    const instance = this.#instances.get(instanceKey(agent, epoch));
    this.#instances.delete(instanceKey(agent, epoch));
    instance?.waiting?.splice(0);
    for (const name of instance?.names ?? []) {
      const count = (this.#counts.get(name) ?? 1) - 1;
      if (count === 0) this.#counts.delete(name);
      else this.#counts.set(name, count);
    }
  }
}
