import { resultOf } from '../../../node/agents/tasks/result-table.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { Settings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { isTimedId, timedId, timeOfId } from '../../../node/lib/timed-id.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import { agentOn } from '../../world/oracle/stored-agent.ts';
import type { World } from '../../world/world.ts';
import { afterFaultsMs, KeeperClient, markingTask, resultIn } from './keeper.ts';

export interface LateIdSettings {
  holders: number;
  /** Longest time between two new ids, ms. */
  everyMsMax: number;
}

type Retention = Pick<Settings, 'chosenIdsKeptMs' | 'madeIdsKeptMs'>;

export const clerk = 'clerk';
/** Results age by the clocks of their hosts, and no fault makes one faster than this. */
const clockRateMax = 1.25;
const lookMs = 500;
/** With so many requests under way the clients make no new id, or retries would take most of a run's time. */
const openMax = 12;

const keptMsOf = (task: string, { chosenIdsKeptMs, madeIdsKeptMs }: Retention): number =>
  isTimedId(task) ? madeIdsKeptMs : chosenIdsKeptMs;

/**
 * Within its time an id is done once and returns its first result, whatever wall clocks say. After that a chosen id may be
 * done again, but a timed id never: its answer is its result or `idExpired`.
 */
export class IdsKept implements Checker {
  readonly name = 'anytime-ids-kept';
  readonly #nowMs: () => number;
  readonly #retention: Retention;
  /** By id: when it was first sent, and the place among the agent's tasks that its first result names. */
  readonly #ids = new Map<string, { askedMs: number; count?: number }>();

  constructor(nowMs: () => number, retention: Retention) {
    this.#nowMs = nowMs;
    this.#retention = retention;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'task' && operation.agent === clerk)
      this.#ids.getOrInsert(operation.task, { askedMs: this.#nowMs() });
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type !== 'task' || operation.agent !== clerk) return;
    const { task } = operation;
    const first = this.#ids.get(task);
    if (first === undefined) return;
    const ageMs = this.#nowMs() - first.askedMs;
    const isKept = ageMs * clockRateMax < keptMsOf(task, this.#retention);
    const fail = (what: string): never => {
      throw new Violation(
        this.name,
        `${node} answers ${task}, ${ageMs.toFixed(0)} ms after it was first sent, ${what}`,
      );
    };
    if (outcome.ok) {
      const { count, reads } = resultIn(outcome.result);
      first.count ??= count;
      const isFirst = count === first.count && reads[0] === null;
      if (!isFirst && (isKept || isTimedId(task))) fail('with the result of a second run');
    } else if (outcome.error.code === 'idExpired') {
      // A new id from a clock that lags may be refused, too. One with a result may not.
      if (!isTimedId(task) || (isKept && first.count !== undefined)) fail('with idExpired');
    }
  }
}

/**
 * Clients that repeat chosen and timed ids, before and after their time is over.
 *
 * Checks `eventually-ids-forgotten`: every result whose time is over leaves the rows of all replicas.
 */
export class LateClients implements Participant {
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'agents'>;
  readonly #settings: LateIdSettings & Retention;
  readonly #random: Random;
  readonly #client: KeeperClient;
  readonly #ids: string[] = [];
  #untilMs = 0;
  readonly agents = [clerk];
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, ledger: Pick<Ledger, 'agents'>, settings: LateIdSettings & Retention) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#random = world.random.fork('late clients');
    this.#client = new KeeperClient(world, this.#random, 'eventually-ids-forgotten', () => this.entryNodes);
  }

  begin(untilMs: number): void {
    this.#untilMs = untilMs + afterFaultsMs;
    this.#client.deploy(clerk, this.#settings.holders, () => this.#sendNew());
  }

  #sendNew(): void {
    const random = this.#random;
    this.#later(random.between(0, this.#settings.everyMsMax), () => this.#sendNew());
    if (this.#client.openTo(clerk) >= openMax) return;
    const serial = String(this.#ids.length);
    const wallMs = this.#wallMs(random.pick(this.#world.nodes));
    const task = random.chance(0.5)
      ? `chosen-${serial}`
      : timedId(wallMs, `${'0'.repeat(23)}-${serial.padStart(12, '0')}`);
    this.#ids.push(task);
    this.#send(task);
    const keptMs = keptMsOf(task, this.#settings);
    for (const share of [random.between(0, 0.8), random.between(0.8, 3)])
      this.#later(share * keptMs, () => this.#send(task));
  }

  #send(task: string): void {
    this.#client.ask(clerk, markingTask(clerk, task), (outcome) => {
      if (outcome.ok || outcome.error.code === 'idExpired' || outcome.error.code === 'taskFailed') return;
      this.#client.fail(`${task} ended with ${outcome.error.code}: ${outcome.error.message}`);
    });
  }

  #later(delayMs: number, run: () => void): void {
    this.#world.timeline.after(delayMs, () => {
      if (this.#world.nowMs < this.#untilMs) run();
    });
  }

  #wallMs(node: NodeId): number {
    return this.#world.host(node).clock.wallMs(this.#world.nowMs);
  }

  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    this.#untilMs = 0;
    this.#client.awaitOutcomes(withinMs, isLost);
  }

  /** Waits until the results are gone, and then repeats the timed ids once more. */
  judge(withinMs: number): void {
    const world = this.#world;
    if (this.#client.lost.has(clerk)) return;
    // A timed id stays until the host's wall clock has passed it, which may take an hour.
    const wallMs = Math.min(...world.nodes.map((node) => this.#wallMs(node)));
    const due = this.#ids.filter((task) => !isTimedId(task) || timeOfId(task) <= wallMs);
    for (const endMs = world.nowMs + withinMs; ; world.runFor(lookMs)) {
      const kept = this.#whatIsKept(due);
      if (kept === undefined) break;
      if (world.nowMs >= endMs) this.#client.fail(`${kept}, ${withinMs} ms after the last task`);
    }
    for (const task of this.#ids.filter(isTimedId)) {
      this.#send(task);
      this.#client.awaitOutcomes(withinMs);
    }
  }

  #whatIsKept(due: readonly string[]): string | undefined {
    const world = this.#world;
    const { holders = [] } = this.#ledger.agents.get(clerk)?.active ?? {};
    for (const node of holders.filter((holder) => world.running.includes(holder))) {
      const rows = agentOn(world.host(node).disk, clerk)?.rows;
      if (rows === undefined) return `${node} has no rows of ${clerk}`;
      const task = due.find((each) => resultOf(rows, each, false) !== undefined);
      if (task !== undefined) return `${node} keeps the result of ${task}`;
    }
    return undefined;
  }
}
