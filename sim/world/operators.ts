import type { Operation, OperationOf, Outcome } from '../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../node/kernel/model/errors.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';
import { retried } from './clients.ts';
import { anyCode, type CounterCode, codeOf, sourceOf } from './counter.ts';
import { constraintsOf, type Needs, needsOf } from './needs.ts';

/** Placement strategies: single ones, and a combination of two. */
export const deployStrategies = [
  'round_robin',
  'least_loaded',
  'capability_match',
  'resource_optimal',
  'affinity_based',
  'least_loaded=0.7,affinity_based=0.3',
];

/** Outcome of a command: done, or refused for a known reason. */
export type CommandResult = 'ok' | ErrorCode;

/** Is told of every command about an agent's name when the command is sent and when its outcome is known. */
export interface CommandLog {
  called(name: string, command: Command): number;
  returned(id: number, result: CommandResult): void;
  /** The client no longer waits for the command; it may take effect later, or never. */
  unknown(id: number): void;
}

export type Command = { type: 'deploy'; request: string } | { type: 'delete' };

/** Number of names for the agents that operators deploy and delete, beside the agents of the clients. */
const namesMax = 4;
/** Name and largest size of the group that operators declare. */
export const crewName = 'crew';
export const crewMax = 2;

const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'typeUpgrading'] as const);

/** Operators who deploy and delete agents and, as a user would, retry each command until its outcome is known. */
export class Operators {
  readonly #world: World;
  readonly #random: Random;
  readonly #log: CommandLog | undefined;
  readonly #busy = new Set<string>();
  readonly #existingAgents = new Set<string>();
  /** Nodes to which operators connect; all nodes when undefined. */
  entryNodes: readonly NodeId[] | undefined;
  #count = 0;
  /** Number of counter versions that operators requested. */
  #versions = 0;
  /** The sources of those that work, and of the first one. */
  readonly #soundSources = ['simulated'];

  readonly #isTight: boolean;
  #crew: OperationOf<'setGroup' | 'deleteGroup'> | undefined;

  /** `isTight`: the agents have requirements that only some nodes can meet. */
  constructor(world: World, log?: CommandLog, isTight = false) {
    this.#isTight = isTight;
    this.#world = world;
    this.#random = world.random.fork('operators');
    this.#log = log;
  }

  /**
   * Agents that exist according to the outcomes that operators received. Exact except for the agents in `unsettled`.
   */
  get existingAgents(): string[] {
    return [...this.#existingAgents];
  }

  /** Agents with a command whose outcome is not known yet. */
  get unsettledAgents(): string[] {
    return [...this.#busy];
  }

  /** Returns the requirements of an agent, which depend only on its name. */
  needs(agent: string): Needs {
    const number = agent.startsWith('extra-') ? Number(agent.slice('extra-'.length)) : 0;
    return number === 0 ? { capabilities: [] } : needsOf(number, this.#isTight);
  }

  /** Declares a random number of agents for the group. */
  declare(random: Random): void {
    const replicas = random.below(crewMax + 1);
    const together = random.chance(0.5);
    this.#crew = {
      type: 'setGroup',
      group: crewName,
      agentType: 'counter',
      replicas,
      together,
      ...(this.#versions === 0 && { source: 'simulated' }),
      strategy: random.pick(deployStrategies),
      capabilities: [],
      holders: random.pick([1, 2, 3]),
    };
    this.#world.act('fault', 'world', `an operator wants ${replicas} agents of a group${together ? ', together' : ''}`);
    this.ask(this.#crew);
  }

  /** Scales or deletes the group, or declares it if there is none. */
  regroup(random: Random): void {
    if (this.#crew?.type !== 'setGroup') return this.declare(random);
    if (random.chance(0.4)) {
      this.#crew = { type: 'deleteGroup', group: crewName };
      this.#world.act('fault', 'world', 'an operator deletes the group');
      return this.ask(this.#crew);
    }
    const replicas = (this.#crew.replicas + 1 + random.below(crewMax)) % (crewMax + 1);
    this.#crew = { ...this.#crew, replicas };
    this.#world.act('fault', 'world', `an operator scales the group to ${replicas} agents`);
    this.ask({ type: 'scaleGroup', group: crewName, replicas });
  }

  /** The command that makes the group as it was last wanted, so that the end of a run can apply and check it. */
  get crew(): OperationOf<'setGroup' | 'deleteGroup'> | undefined {
    return this.#crew;
  }

  /** Deploys an agent with new code, or with code that the type has had. */
  deployCode(random: Random): void {
    const isNew = random.chance(0.5);
    this.deploy(
      isNew
        ? this.#sourceOf({ ...anyCode(random, ++this.#versions), breaks: undefined })
        : random.pick(this.#soundSources),
    );
  }

  #sourceOf(code: CounterCode): string {
    const source = sourceOf(code);
    if (code.breaks === undefined) this.#soundSources.push(source);
    return source;
  }

  /** After the first upgrade, new agents get the current version by default. */
  deploy(source = this.#versions === 0 ? 'simulated' : undefined): void {
    const free = Array.from({ length: namesMax }, (_, i) => `extra-${i + 1}`).filter((name) => !this.#busy.has(name));
    if (free.length === 0) return;
    const name = this.#random.pick(free);
    const needs = this.needs(name);
    const request = `deploy-${++this.#count}`;
    const holders = this.#random.pick([1, 2, 3, 3]);
    const drawn = this.#random.fork(request);
    const operation: Operation = {
      type: 'deploy',
      request,
      agentType: 'counter',
      ...(source !== undefined && { source }),
      name,
      count: 1,
      strategy: this.#random.pick(deployStrategies),
      capabilities: [...needs.capabilities],
      constraints: constraintsOf(needs),
      holders,
      priority: drawn.pick([0, 5, 9]),
      preempts: drawn.chance(0.5),
    };
    const code = source === undefined || this.#versions === 0 ? '' : ` and the code ${codeOf(source).serial}`;
    this.#world.act('fault', 'world', `an operator deploys ${name} with ${holders} holders${code}`);
    this.#command(name, { type: 'deploy', request }, operation, (result) => {
      if (result === 'ok') this.#existingAgents.add(name);
    });
  }

  /** Deletes one of the agents that operators have deployed, or the one with this name. */
  remove(only?: string): void {
    const names = this.existingAgents.filter((name) => !this.#busy.has(name) && name === (only ?? name));
    if (names.length === 0) return;
    const name = this.#random.pick(names);
    this.#world.act('fault', 'world', `an operator deletes ${name}`);
    this.#command(name, { type: 'delete' }, { type: 'delete', agent: name }, (result) => {
      if (result === 'ok' || result === 'agentUnknown') this.#existingAgents.delete(name);
    });
  }

  upgrade(random: Random): void {
    const rules = { maxFailures: random.pick([0, 1, 3]), settleMs: random.pick([20, 300, 2_000]) };
    const isBack = random.chance(0.15);
    const code = anyCode(random, ++this.#versions);
    this.#rollOut(isBack ? undefined : code, rules);
  }

  /**
   * Rolls out a version whose tasks hang. Each agent is watched until a task is likely to have reached it. No failure is
   * tolerated, since the faults end, and the version works, before a task has timed out several times.
   */
  upgradeToHanging(random: Random): void {
    this.#rollOut({ ...anyCode(random, ++this.#versions), breaks: 'hangs' }, { maxFailures: 0, settleMs: 2_000 });
  }

  /** Returns the command for a new version whose agents are watched only briefly. */
  quickUpgrade(random: Random): Operation {
    return { type: 'upgrade', agentType: 'counter', source: sourceOf(anyCode(random, ++this.#versions)), settleMs: 20 };
  }

  /** Without `code`, the previous version is rolled out. */
  #rollOut(code: CounterCode | undefined, rules: { maxFailures: number; settleMs: number }): void {
    const text = code === undefined ? 'the version before' : JSON.stringify(code);
    const version = code === undefined ? { previous: true as const } : { source: this.#sourceOf(code) };
    this.#world.act('fault', 'world', `an operator rolls out ${text} with ${JSON.stringify(rules)}`);
    this.ask({ type: 'upgrade', agentType: 'counter', ...version, ...rules });
  }

  cancelUpgrade(): void {
    this.#world.act('fault', 'world', 'an operator takes the rollout back');
    this.ask({ type: 'cancelUpgrade', agentType: 'counter' });
  }

  /** Sends an operation to any node, once. Only the log shows whether it took effect. */
  ask(operation: Operation): void {
    const node = this.#anyNode();
    if (node !== undefined) this.#world.request(node, operation);
  }

  #command(name: string, command: Command, operation: Operation, done: (result: CommandResult) => void): void {
    this.#busy.add(name);
    let id = this.#log?.called(name, command) ?? 0;
    let over = false;
    let unknown = 0;
    /** Requests that a node may still carry out. */
    const open = new Set<object>();
    const existed = this.#existingAgents.has(name);
    const finish = (result: CommandResult | undefined): boolean => {
      if (over) return true;
      if (result !== undefined && isFinal(command, result, unknown > 0, existed && open.size === 0)) {
        over = true;
        this.#busy.delete(name);
        this.#log?.returned(id, result);
        done(result);
        return true;
      }
      unknown += 1;
      if (command.type === 'delete') {
        // A deletion has no request id that would make a second one idempotent: each attempt is a command of its own.
        this.#log?.unknown(id);
        id = this.#log?.called(name, command) ?? 0;
      }
      return false;
    };
    const asking: Asking = { open, isOver: () => over, finish };
    this.#attempt(operation, asking);
    // Sometimes the command is sent through two nodes at once, as an impatient user does.
    if (command.type === 'delete' || !this.#random.chance(0.2)) return;
    unknown += 1;
    this.#attempt(operation, asking);
  }

  #attempt(operation: Operation, asking: Asking): void {
    const { open, finish } = asking;
    const again = (next = operation): void =>
      this.#world.timeline.after(this.#random.between(100, 400), () => {
        // Another request may have ended the command meanwhile.
        if (!asking.isOver()) this.#attempt(next, asking);
      });
    const node = this.#anyNode();
    if (node === undefined) return again();
    let over = false;
    const attempt = {};
    open.add(attempt);
    this.#world.request(node, operation, ({ outcome }) => {
      open.delete(attempt);
      if (over) return;
      over = true;
      const result = resultOf(outcome);
      // The operator agrees to lose what the refusal names.
      if (result === 'workUnfinished' && operation.type === 'delete') again({ ...operation, force: true });
      else if (!finish(result)) again();
    });
    // A paused node does not answer at all.
    this.#world.timeline.after(requestTimeoutMs, () => {
      if (over) return;
      over = true;
      if (!finish(undefined)) again();
    });
  }

  #anyNode(): NodeId | undefined {
    const there = (this.entryNodes ?? this.#world.nodes).filter((node) => this.#world.host(node).state !== 'off');
    return there.length === 0 ? undefined : this.#random.pick(there);
  }
}

/** One command, with all its requests and attempts. */
interface Asking {
  /** Requests that a node may still carry out. */
  open: Set<object>;
  isOver(): boolean;
  /** Reports a result and returns whether the command has ended. */
  finish(result: CommandResult | undefined): boolean;
}

/** Longer than a node takes to answer that the outcome is unknown, ms. */
const requestTimeoutMs = 17_000;

/**
 * Returns whether a result ends the whole command. It does not while an earlier attempt, whose answer was lost, may still
 * take effect, since the node that was asked keeps trying. `existed`: the agent existed before, and no such attempt is
 * left, so that the agent stays.
 */
function isFinal({ type }: Command, result: CommandResult, hasEarlierAttempt: boolean, existed: boolean): boolean {
  if (!hasEarlierAttempt || result === 'ok') return true;
  return type === 'delete' ? result === 'agentUnknown' : existed && result === 'agentExists';
}

/** Converts an outcome to a result; undefined when the command may or may not have taken effect. */
function resultOf(outcome: Outcome | undefined): CommandResult | undefined {
  if (outcome === undefined) return undefined;
  if (outcome.ok) return 'ok';
  return askedAgain.has(outcome.error.code) ? undefined : outcome.error.code;
}
