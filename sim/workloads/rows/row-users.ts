import type { StoreKey, StoreListOptions, StoreRange } from '../../../node/agents/model/store-rows.ts';
import type { Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { ttlMs } from '../../world/clients.ts';
import type { World } from '../../world/world.ts';
import { afterFaultsMs, type Call, KeeperClient, resultIn, shown, taskFor } from './keeper.ts';
import type { RowsLinearizable, ShownRow } from './model.ts';

export interface RowsSettings {
  agents: number;
  holders: number;
  /** Clients of each agent. */
  clients: number;
  thinkMsMax: number;
  /** Size of the largest values. All rows of an agent have to fit into one page of the operation `rows`. */
  valueBytesMax: number;
}

/** Few keys, so that tasks meet each other's rows. */
const groups = ['a', 'b', 'c'];
const keysOfGroup = 8;
const callsMax = 6;

/** Clients that send transactions to keepers, and browse their rows. */
export class RowUsers implements Participant {
  readonly #world: World;
  readonly #settings: RowsSettings;
  readonly #checker: RowsLinearizable;
  readonly #random: Random;
  readonly #client: KeeperClient;
  #untilMs = 0;
  #serial = 0;
  readonly agents: string[];
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, settings: RowsSettings, checker: RowsLinearizable) {
    this.#world = world;
    this.#settings = settings;
    this.#checker = checker;
    this.#random = world.random.fork('row users');
    this.#client = new KeeperClient(world, this.#random, checker.name, () => this.entryNodes);
    this.agents = Array.from({ length: settings.agents }, (_, at) => `keeper-${at + 1}`);
  }

  begin(untilMs: number): void {
    const { holders, clients } = this.#settings;
    this.#untilMs = untilMs + afterFaultsMs;
    for (const agent of this.agents)
      this.#client.deploy(agent, holders, () => {
        for (let at = 1; at <= clients; at++) this.#next(agent, `client-${at}`);
      });
  }

  #next(agent: string, client: string): void {
    const random = this.#random;
    const next = (): void => this.#next(agent, client);
    this.#world.timeline.after(random.between(0, this.#settings.thinkMsMax), () => {
      if (this.#world.nowMs >= this.#untilMs) return;
      if (random.chance(0.75)) this.#transact(agent, client, next);
      else this.#browse(agent, client, this.#drawList(), next);
    });
  }

  #transact(agent: string, client: string, then: () => void): void {
    const id = `t${++this.#serial}`;
    const calls = Array.from({ length: 1 + this.#random.below(callsMax) }, (_, at) => this.#drawCall(`${id}.${at}`));
    const task = { calls, ...(this.#random.chance(0.2) && { fails: true as const }) };
    const returned = this.#checker.called(agent, client, { task });
    this.#client.ask(agent, taskFor(agent, id, task), (outcome) => {
      if (outcome.ok) returned(resultIn(outcome.result));
      else if (outcome.error.code === 'taskFailed' || outcome.error.code === 'diskFull') returned('refused');
      else this.#client.fail(`${id} of ${agent} ended with ${outcome.error.code}: ${outcome.error.message}`);
      then();
    });
  }

  /** Reads a range page by page, as through `GET /agents/:agent/rows`. */
  #browse(agent: string, client: string, page: StoreListOptions, then: (rows: ShownRow[]) => void): void {
    const { reverse, limit, ...keys } = page;
    const texts = Object.fromEntries(Object.entries(keys).map(([name, key]) => [name, JSON.stringify(key)]));
    const returned = this.#checker.called(agent, client, { page });
    this.#client.ask(agent, { type: 'rows', agent, ttlMs, reverse, limit, ...texts }, (outcome) => {
      if (!outcome.ok) return this.#client.fail(`the rows of ${agent} were refused: ${outcome.error.message}`);
      const { rows: found, hasMore } = outcome.result as Results['rows'];
      const rows = found.map(({ key, bytes }): ShownRow => [key, bytes ? shown(JSON.parse(fromBytes(bytes))) : '']);
      returned({ rows, hasMore });
      if (!hasMore) return then(rows);
      this.#browse(agent, client, { ...page, after: rows.at(-1)?.[0] }, (rest) => then([...rows, ...rest]));
    });
  }

  #drawCall(tag: string): Call {
    const random = this.#random;
    const kind = random.pick(['put', 'put', 'put', 'put', 'put', 'get', 'get', 'list', 'list', 'delete'] as const);
    if (random.chance(0.05)) return ['deleteRange', this.#drawRange()];
    if (kind === 'list') return [kind, this.#drawList()];
    if (kind !== 'put') return [kind, this.#drawKey()];
    const bytes = random.chance(0.25) ? random.below(this.#settings.valueBytesMax) : 0;
    return [kind, this.#drawKey(), tag, 1 + Math.floor(bytes / (tag.length + 1))];
  }

  #drawKey(): StoreKey {
    return [this.#random.pick(groups), this.#random.below(keysOfGroup)];
  }

  /** A range may end before it starts. */
  #drawRange(): StoreRange {
    const [start, end, prefix] = [this.#drawKey(), this.#drawKey(), [this.#random.pick(groups)]];
    return this.#random.pick([{ prefix }, { prefix, start }, { start, end }, { start }, { end }]);
  }

  #drawList(): StoreListOptions {
    const random = this.#random;
    return {
      ...(random.chance(0.7) && this.#drawRange()),
      reverse: random.chance(0.5),
      limit: random.pick([2, 5, 30]),
    };
  }

  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    this.#untilMs = 0;
    this.#client.awaitOutcomes(withinMs, isLost);
  }

  /** Compares the final rows with the acknowledged tasks. */
  readAll(withinMs: number): void {
    for (const agent of this.agents)
      this.#browse(agent, 'auditor', { reverse: false, limit: 10 }, (rows) => this.#checker.expectFinal(agent, rows));
    this.#client.awaitOutcomes(withinMs);
  }
}
