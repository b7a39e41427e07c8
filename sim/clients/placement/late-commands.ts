import type { Random } from '../../engine/random.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { type Demand, demandOf, type Finishing, livingOutside, type Majority, requestsTo } from '../demand.ts';
import type { Operators } from '../operators.ts';

const lateCommandKinds = ['upgrade', 'drain'] as const;
export type LateCommand = (typeof lateCommandKinds)[number];

/** Whether a value from a replay file is a list of late commands. */
export const areLateCommands = (value: unknown): boolean =>
  Array.isArray(value) && value.every((kind) => lateCommandKinds.includes(kind));

/** Each command is in few runs, since a rollout may wait half a minute for an agent that cannot be recovered. */
export function drawLateCommands(random: Random, chance = 0.15): { lateCommands: LateCommand[] } | undefined {
  const lateCommands = lateCommandKinds.filter((kind) => random.fork(kind).chance(chance));
  return lateCommands.length > 0 ? { lateCommands } : undefined;
}

/** An operator who begins a rollout or a drain in a bare majority. `eventually-finished` judges how they end. */
export class LateCommands implements Finishing {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #operators: Operators;
  readonly #commands: readonly LateCommand[];
  readonly #random: Random;

  constructor(world: World, ledger: Ledger, operators: Operators, commands: readonly LateCommand[]) {
    this.#world = world;
    this.#ledger = ledger;
    this.#operators = operators;
    this.#commands = commands;
    this.#random = world.random.fork('late commands');
  }

  lastDemands(majority: Majority): Demand[] {
    return this.#commands.map((kind) => (kind === 'upgrade' ? this.#upgrade(majority) : this.#drain(majority)));
  }

  #upgrade(majority: Majority): Demand {
    const { ask } = requestsTo(this.#world, this.#random, majority);
    // The faults may have left a rollout open, no room for a version, or no counter at all. After a lost answer, the
    // rollout may be over already.
    const refusals = ['typeUpgrading', 'versionsTooMany', 'typeUnknown', 'typeUnchanged'];
    const upgrade = this.#operators.quickUpgrade(this.#random);
    return demandOf(
      'a rollout begins',
      ask(upgrade, (outcome) => outcome.ok || refusals.includes(outcome.error.code)),
    );
  }

  #drain(majority: Majority): Demand {
    const { ask } = requestsTo(this.#world, this.#random, majority);
    const node = this.#random.pick(majority.nodes);
    // No agent has to leave while a member is unheard.
    const isOwed = (): boolean => livingOutside(this.#ledger, majority.nodes).length === 0;
    return demandOf(`the drain of ${node} begins`, ask({ type: 'drain', node }), isOwed);
  }
}
