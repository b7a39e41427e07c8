import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { deploymentOf } from '../../world/clients.ts';
import {
  type Demand,
  demandOf,
  type Finishing,
  inOrder,
  livingOutside,
  type Majority,
  type Requests,
  requestsTo,
} from '../../world/demand.ts';
import type { Operators } from '../../world/operators.ts';
import type { Eligibility } from '../../world/oracle/eligibility.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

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
    // The faults may have left a rollout open, no capacity for a version, or no counter at all. After a lost answer, the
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

/** Type of the operator's agents, and name of the single one. */
export const late = 'late';
const group = 'late-crew';

/**
 * An operator who moves, deletes and deploys an agent, and scales a group, while only a majority is healed. The first
 * agent dates from before the faults, so that nodes which stay away are among its replicas.
 */
export class LateOperator implements Participant {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  readonly #random: Random;
  #count = 0;
  readonly agents = [late, `${group}-1`, `${group}-2`];

  constructor(world: World, ledger: Ledger, eligibility: Eligibility) {
    this.#world = world;
    this.#ledger = ledger;
    this.#eligibility = eligibility;
    this.#random = world.random.fork('late operator');
  }

  begin(): void {
    const [node] = this.#random.shuffle(this.#world.running);
    if (node !== undefined) this.#world.request(node, this.#deployment());
  }

  demands(majority: Majority): Demand[] {
    const requests = requestsTo(this.#world, this.#random, majority);
    return [this.#lives(majority, requests), this.#scaling(majority, requests)].map(inOrder);
  }

  /** Each attempt has its own request id, since the log repeats a refusal for the same one. */
  #deployment(): Operation {
    return { ...deploymentOf(late, 1, this.#random.pick([2, 3, 3, 5])), request: `${late}-${++this.#count}` };
  }

  #hostOf(agent: string): NodeId | undefined {
    const { placement, active } = this.#ledger.agents.get(agent) ?? {};
    return placement?.epoch === active?.epoch ? active?.host : undefined;
  }

  #lives({ nodes, canRun }: Majority, { ask, task }: Requests): Demand[] {
    const eligibility = this.#eligibility;
    const exists = (): boolean => this.#ledger.agents.has(late);
    const runs = (): boolean => canRun(late);
    const answers = (what: string): Demand =>
      demandOf(what, (done) => (exists() ? task(late)(done) : ask(this.#deployment(), () => false)(done)), runs);
    let from: NodeId | undefined;
    const targets = (): NodeId[] =>
      eligibility.openNodes.filter(
        (node) => node !== from && nodes.includes(node) && eligibility.fits(eligibility.tenant(late), node),
      );
    const move = demandOf(
      `${late} moves`,
      (done) => {
        const host = this.#hostOf(late);
        from ??= host;
        const [target] = this.#random.shuffle(targets());
        if (host === undefined || host !== from || target === undefined) done(host !== undefined && host !== from);
        else ask({ type: 'migrate', agent: late, target, wait: false }, () => false)(done);
      },
      () => runs() && targets().length > 0,
    );
    // A deletion is confirmed only when the name is free. The first one is owed even if the agent's state is out of reach.
    const deletion = (): Demand =>
      demandOf(
        `${late} is deleted`,
        ask(
          { type: 'delete', agent: late, force: true },
          (outcome) => outcome.ok || outcome.error.code === 'agentUnknown',
        ),
      );
    const steps = [answers(`${late} answers`), move, answers(`${late} answers after its move`), deletion()];
    return [...steps, answers(`a new ${late} is deployed and answers`), deletion()];
  }

  #scaling({ canRun }: Majority, { ask }: Requests): Demand[] {
    const members = this.agents.slice(1);
    const sizeOf = (replicas: number, operation: Operation): Demand => {
      const isRight = (agent: string, at: number): boolean =>
        at < replicas ? this.#hostOf(agent) !== undefined : !this.#ledger.agents.has(agent);
      const attempt = ask(operation, () => members.every(isRight));
      return demandOf(`${group} has ${replicas} active agents`, attempt, () => members.every(canRun));
    };
    const { request: _request, name: _name, count: _count, ...spec } = deploymentOf(late, 1, 3);
    return [
      sizeOf(1, { ...spec, type: 'setGroup', group, replicas: 1 }),
      sizeOf(2, { type: 'scaleGroup', group, replicas: 2 }),
      sizeOf(0, { type: 'deleteGroup', group }),
    ];
  }
}
