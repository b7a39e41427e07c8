import type { StoreKey, StoreListOptions, StoreRange } from '../../../node/agents/model/store-rows.ts';
import type { Operation, OperationOf, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import type { World } from '../../world/world.ts';
import { agentGlobalName, agentModule } from '../guests/agent-module.ts';

/** A put stores its tag so many times over. A list reads all of its range, in pages of `limit` rows. */
export type Call =
  | ['get', StoreKey]
  | ['put', StoreKey, tag: string, times: number]
  | ['delete', StoreKey]
  | ['deleteRange', StoreRange]
  | ['list', StoreListOptions];

export interface KeeperTask {
  calls: Call[];
  /** The code throws after its calls. */
  fails?: true;
  send?: { to: string; task: KeeperTask }[];
  timers?: { name: string; afterMs: number; task: KeeperTask }[];
}

export interface KeeperResult {
  /** Number of tasks that the agent has done, with this one. */
  count: number;
  /** What each `get` and `list` found, with values as `shown` gives them, and null for a missing row. */
  reads: unknown[];
}

/** A short form of a stored value, which tells any two apart. */
export function shown(value: string): string {
  const tag = value.slice(0, value.indexOf(';'));
  const times = value.length / (tag.length + 1);
  return value === `${tag};`.repeat(times) ? `${tag}*${times}` : value;
}

const source = `const shown = ${shown};
var ${agentGlobalName} = { default: {
  init: () => 0,
  async handle(count, { calls, fails, send = [], timers = [] }, { store }) {
    const reads = [];
    for (const [call, target, tag, times] of calls) {
      if (call === 'put') store.put(target, (tag + ';').repeat(times));
      else if (call === 'get') {
        const value = await store.get(target);
        reads.push(value === undefined ? null : shown(value));
      } else if (call === 'list') {
        const rows = [];
        for (let page = await store.list(target); page.length > 0 && rows.length < 1000; ) {
          rows.push(...page.map(({ key, value }) => [key, shown(value)]));
          page = await store.list({ ...target, after: page.at(-1).key });
        }
        reads.push(rows);
      } else store[call](target);
    }
    if (fails) throw new Error('refused on purpose');
    return { state: count + 1, result: { count: count + 1, reads }, send, timers };
  },
} };`;

/** A user's agent that makes the calls of each task to its `store`. */
export const keeper = agentModule(source, 'keeper', { workMsMax: 0 });

export const taskFor = (agent: string, task: string, content: KeeperTask): OperationOf<'task'> => ({
  type: 'task',
  agent,
  task,
  payload: toBytes(JSON.stringify(content)),
  ttlMs,
});

/** A task whose only read is null the first time that it is done. */
export const markingTask = (agent: string, task: string): OperationOf<'task'> =>
  taskFor(agent, task, {
    calls: [
      ['get', task],
      ['put', task, 'done', 1],
    ],
  });

export const resultIn = (result: unknown): KeeperResult => JSON.parse(fromBytes((result as Results['task']).value));

const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'agentUnplaceable'] as const).difference(
  new Set(['diskFull']),
);
const fullDiskPauseMs = 300;
/** Few tasks get through during the faults, so clients go on while replicas that were away catch up, ms. */
export const afterFaultsMs = 12_000;

/** Deploys keepers and sends them requests until each has a final outcome. Failures are violations of `checker`. */
export class KeeperClient {
  readonly #world: World;
  readonly #checker: string;
  readonly #client: RetryingClient;
  /** Number of requests without an outcome, by agent. */
  readonly #open = new Map<string, number>();
  /** Agents whose state the faults have destroyed. */
  readonly lost = new Set<string>();

  constructor(world: World, random: Random, checker: string, entryNodes: () => readonly NodeId[] | undefined) {
    this.#world = world;
    this.#checker = checker;
    this.#client = new RetryingClient({ world, random, askedAgain, entryNodes });
  }

  deploy(agent: string, holders: number, then: () => void = () => {}): void {
    this.ask(agent, { ...deploymentOf('keeper', 1, holders), name: agent, request: `deploy-${agent}` }, (outcome) => {
      if (!outcome.ok) this.fail(`the deployment of ${agent} was refused: ${outcome.error.message}`);
      then();
    });
  }

  /** `diskFull` is final only for the first attempt of a task, since it says nothing about earlier ones. */
  ask(agent: string, operation: Operation, done: (outcome: Outcome) => void): void {
    const count = (by: number) => this.#open.set(agent, this.openTo(agent) + by);
    const attempt = (isFirst: boolean): void =>
      this.#client.askWhile(
        () => !this.lost.has(agent),
        operation,
        (outcome, attempts) => {
          const isFinal = outcome.ok || outcome.error.code !== 'diskFull' || (isFirst && attempts === 1);
          if (!isFinal) return void this.#world.timeline.after(fullDiskPauseMs, () => attempt(false));
          count(-1);
          done(outcome);
        },
      );
    count(1);
    attempt(operation.type === 'task');
  }

  openTo(agent: string): number {
    return this.#open.get(agent) ?? 0;
  }

  /** Runs the world until every request has its outcome, but for those to lost agents. */
  awaitOutcomes(withinMs: number, isLost: (agent: string) => boolean = () => false): void {
    for (const agent of this.#open.keys()) if (isLost(agent)) this.lost.add(agent);
    const isDone = (): boolean => this.#open.entries().every(([agent, open]) => open === 0 || this.lost.has(agent));
    this.#world.runUntil(isDone, withinMs, 'an outcome of every request to a keeper', this.#checker);
  }

  outcomeOf(agent: string, operation: Operation, withinMs: number): Outcome {
    const outcomes: Outcome[] = [];
    this.ask(agent, operation, (outcome) => outcomes.push(outcome));
    this.awaitOutcomes(withinMs);
    return outcomes[0] as Outcome;
  }

  fail(what: string): never {
    throw this.#world.failure(what, new Violation(this.#checker, what));
  }
}
