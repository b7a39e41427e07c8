import type { AgentSpec } from '../../../node/agents/model/agent-spec.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import { type AskOnce, askingOnce } from '../../world/clients.ts';
import { constraintsOf } from '../../world/needs.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { drawVaryingNeeds, type PickySet } from './picky-sets.ts';

type Requirements = Pick<AgentSpec, 'capabilities' | 'constraints' | 'priority'>;

const everyMsMax = 2_000;
/** Longest pause between two commands in a row, ms: the first one is mostly not applied by then. */
const gapMsMax = 5;

/**
 * The owner of a group who keeps changing its capabilities, resources, priority, size and partition policy, often twice
 * in a row. It ignores the answers: `anytime-as-declared` judges what the log makes of the commands.
 */
export class VaryingGroup {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #set: PickySet;
  readonly #random: Random;
  readonly #ask: AskOnce;
  /** The policy of the last accepted declaration. Any other one is refused while the group has agents. */
  #isAutonomous = false;

  constructor(world: World, ledger: Ledger, set: PickySet) {
    this.#world = world;
    this.#ledger = ledger;
    this.#set = set;
    this.#random = world.random.fork('varying group');
    this.#ask = askingOnce(world, this.#random, 'anytime-as-declared');
  }

  begin(untilMs: number): void {
    const world = this.#world;
    world.watch({
      asked: (node, _request, operation) => {
        if (operation.type === 'drain' && world.nowMs < untilMs) this.#beforeDrain(node, operation.node);
      },
    });
    this.#next(untilMs);
  }

  /** Instead of `begin`: declares the group without requirements at first, and then with one that no node meets. */
  beginUnmet(untilMs: number): void {
    const world = this.#world;
    const unmetMs = world.nowMs + (untilMs - world.nowMs) / 4;
    const next = (): void => {
      if (world.nowMs >= untilMs) return;
      this.#declare(false, { capabilities: world.nowMs < unmetMs ? [] : ['quantum'] });
      world.timeline.after(this.#random.between(0, everyMsMax), next);
    };
    next();
  }

  /**
   * Agents are outdated only for a moment, which a drain would seldom meet by chance. So a declaration is sent through
   * the same entry node just before the drain. It requires one node, which the earlier requirements are unlikely to choose.
   */
  #beforeDrain(entryNode: NodeId, drained: NodeId): void {
    const others = this.#world.nodes.filter((node) => node !== drained);
    if (others.length === 0) return;
    const affinities = [{ kind: 'node', to: this.#random.pick(others), weight: 100, required: true } as const];
    const requirements = { capabilities: [], constraints: { affinities } };
    this.#world.request(entryNode, this.#declaration(this.#isAutonomous, requirements));
  }

  #next(untilMs: number): void {
    this.#world.timeline.after(this.#random.between(0, everyMsMax), () => {
      if (this.#world.nowMs >= untilMs) return;
      const [first, second] = this.#drawCommands();
      first();
      this.#world.timeline.after(this.#random.between(0, gapMsMax), () => second?.());
      this.#next(untilMs);
    });
  }

  #drawCommands(): [() => void, (() => void)?] {
    const random = this.#random;
    const { type: group, count } = this.#set;
    const agents = [...this.#ledger.agents].flatMap(([agent, { type }]) => (type === group ? [agent] : []));
    const declare = (isAutonomous: boolean, needs?: Requirements) => () => this.#declare(isAutonomous, needs);
    const ask = (operation: Operation) => () => this.#ask(operation);
    const scale = (replicas: number) => ask({ type: 'scaleGroup', group, replicas });
    const policy = this.#isAutonomous;
    if (agents.length === 0) {
      // With other requirements, the log would refuse the agents of the first declaration in any case.
      const same = this.#drawRequirements();
      return [declare(!policy, same), declare(policy, same)];
    }
    return random.pick<[() => void, (() => void)?]>([
      [declare(policy)],
      [declare(policy), declare(random.chance(0.5))],
      [scale(1), scale(count - 1)],
      [scale(1), ask({ type: 'delete', agent: random.pick(agents) })],
      [random.pick([scale(0), ask({ type: 'deleteGroup', group })])],
    ]);
  }

  #drawRequirements(): Requirements {
    const needs = drawVaryingNeeds(this.#random);
    const priority = this.#random.pick([0, 5, 9]);
    return { capabilities: [...needs.capabilities], constraints: constraintsOf(needs), priority };
  }

  #declare(isAutonomous: boolean, requirements = this.#drawRequirements()): void {
    this.#ask(this.#declaration(isAutonomous, requirements), ({ ok }) => {
      if (ok) this.#isAutonomous = isAutonomous;
    });
  }

  #declaration(isAutonomous: boolean, requirements: Requirements): Operation {
    const { type, count, strategy, holders } = this.#set;
    return {
      type: 'setGroup',
      group: type,
      agentType: type,
      source: 'simulated',
      replicas: count,
      strategy,
      holders,
      ...requirements,
      ...(isAutonomous && { partition: 'autonomous' }),
    };
  }
}
