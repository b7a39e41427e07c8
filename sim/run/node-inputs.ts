import type { Event } from '../../node/kernel/interface/event.ts';
import type { Instant, Node, NodeInit } from '../../node/node.ts';
import type { SimNode } from '../world/host.ts';
import type { Simulation } from './simulation.ts';

/** Everything that one process of a node was given. */
interface Life {
  init: NodeInit;
  create(init: NodeInit): Node;
  draws: number[];
  turns: { events: readonly Event[]; at: Instant }[];
}

/**
 * The inputs of the nodes in a run. Their replay does the work of the production code without network, disks, clients
 * and checkers, so no simulator can run that seed faster. New keys and the tasks of stolen nodes are not recorded, so a
 * replay may differ a little.
 */
export class NodeInputs {
  /** Number of effects that the nodes returned in the run. */
  effects = 0;
  readonly #lives: Life[] = [];

  /** The simulation must not have begun. */
  constructor(simulation: Simulation) {
    simulation.aroundNode = (init, create) => this.#record({ init, create, draws: [], turns: [] });
  }

  #record(life: Life): SimNode {
    const { init, create, draws, turns } = life;
    const random = (): number => {
      const draw = init.random();
      draws.push(draw);
      return draw;
    };
    const node = create({ ...init, random });
    this.#lives.push(life);
    const handleAll = (events: readonly Event[], at: Instant) => {
      turns.push({ events, at });
      const effects = node.handleAll(events, at);
      this.effects += effects.length;
      return effects;
    };
    return {
      handleAll,
      handle: (event, at) => handleAll([event], at),
      lastMessages: node.lastMessages.bind(node),
      leader: node.leader.bind(node),
    };
  }

  /** Gives the same inputs to new nodes, one process after the other. Returns the number of their effects. */
  replay(): number {
    let effects = 0;
    for (const { init, create, draws, turns } of this.#lives) {
      let drawn = 0;
      const node = create({ ...init, random: () => draws[drawn++] ?? 0 });
      for (const { events, at } of turns) effects += node.handleAll(events, at).length;
    }
    return effects;
  }
}
