import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Demand, demandOf, type Majority } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';

/** Settings for a user's own agents in a run. */
export interface GuestSettings {
  type: string;
  /** Number of agents of that type. */
  count: number;
  /** Payloads of the tasks that each agent receives, in order and then from the beginning again; plain JSON. */
  tasks: readonly unknown[];
}

/** A task that was sent, and its answer. */
export interface GuestTask {
  payload: Uint8Array;
  sentMs: number;
  /** Time and content of the answer; undefined while there is none. */
  answered: { atMs: number; ok: boolean; value: Uint8Array | undefined } | undefined;
  attempts: number;
}

const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'agentUnplaceable'] as const);
const thinkMsMax = 200;
const encoder = new TextEncoder();
const taskIdOf = (agent: string, count: number): string => `${agent}-task-${count}`;

/** A user's agents and their clients. Each agent has one client, which retries every task until it is answered. */
export class Guests {
  readonly settings: GuestSettings;
  readonly #world: World;
  readonly #client: RetryingClient;
  readonly #random: Random;
  /** Sent tasks by agent and task id, in the order in which they were sent. */
  readonly sentTasks = new Map<string, Map<string, GuestTask>>();
  entryNodes: readonly NodeId[] | undefined;
  /** Factor by which clients wait longer between their tasks. */
  thinkFactor = 1;
  isDeployed = false;
  #isStopping = false;
  #openCount = 0;

  constructor(world: World, settings: GuestSettings) {
    this.#world = world;
    this.settings = settings;
    this.#random = world.random.fork('guests');
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
  }

  get agents(): string[] {
    const { type, count } = this.settings;
    return count === 1 ? [type] : Array.from({ length: count }, (_, i) => `${type}-${i + 1}`);
  }

  get isDrained(): boolean {
    return this.#openCount === 0;
  }

  /** Deploys the agents and then starts their clients. */
  begin(): void {
    const { type, count } = this.settings;
    this.#client.ask(deploymentOf(type, count, 3), (outcome) => {
      if (!outcome.ok) throw new Violation('guests', `deploy was refused: ${outcome.error.message}`);
      this.isDeployed = true;
      for (const agent of this.agents) {
        this.sentTasks.set(agent, new Map());
        this.#next(agent, this.#random.fork(agent), 1);
      }
    });
  }

  stop(): void {
    this.#isStopping = true;
  }

  /** Each agent must answer the next task of its client. */
  demands({ canRun }: Majority): Demand[] {
    return [...this.sentTasks].map(([agent, tasks]) => {
      const next = taskIdOf(agent, tasks.size + 1);
      const isAnswered = (): boolean => tasks.get(next)?.answered !== undefined;
      return demandOf(
        `${agent} answers a task`,
        (done) => done(isAnswered()),
        () => canRun(agent),
      );
    });
  }

  #next(agent: string, random: Random, count: number): void {
    this.#world.timeline.after(random.between(1, thinkMsMax) * this.thinkFactor, () => {
      if (this.#isStopping) return;
      const { tasks } = this.settings;
      const payload = encoder.encode(JSON.stringify(tasks[(count - 1) % tasks.length]));
      const task = taskIdOf(agent, count);
      const record: GuestTask = { payload, sentMs: this.#world.nowMs, answered: undefined, attempts: 0 };
      this.sentTasks.get(agent)?.set(task, record);
      this.#openCount += 1;
      const operation: Operation = { type: 'task', agent, task, payload, ttlMs };
      this.#client.ask(operation, (outcome, attempts) => {
        this.#openCount -= 1;
        record.attempts = attempts;
        const value = outcome.ok ? (outcome.result as Results['task']).value : undefined;
        record.answered = { atMs: this.#world.nowMs, ok: outcome.ok, value };
        this.#next(agent, random, count + 1);
      });
    });
  }
}
