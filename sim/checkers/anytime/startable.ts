import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { noBytes } from '../../../node/lib/bytes.ts';
import { modules } from '../../../node/modules.ts';
import type { NodeInit } from '../../../node/node.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { World } from '../../world/world.ts';

/**
 * A node can start again from its own disk, at whatever moment its process ended. This holds for processes that are never
 * started again, too, and for all nodes at the end of a run.
 */
export class Startable implements Checker {
  readonly name = 'anytime-startable';
  readonly #world: World;
  readonly #createNode: (init: NodeInit) => unknown;

  constructor(world: World, createNode: (init: NodeInit) => unknown) {
    this.#world = world;
    this.#createNode = createNode;
  }

  ended(node: NodeId): void {
    this.#judge(node);
  }

  finish(): void {
    for (const node of this.#world.nodes) this.#judge(node);
  }

  #judge(node: NodeId): void {
    // The store itself finds what a fault did to its records.
    if (this.#world.host(node).disk.isDamaged) return;
    try {
      this.#start(node);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new Violation(this.name, `${node} cannot start from its own disk: ${why}`);
    }
  }

  /** Creates a node from the records, and drops it before it does anything, so the records need no copy. */
  #start(id: NodeId): void {
    const { disk, profile } = this.#world.host(id);
    const records = new Map(disk.keys('').map((key) => [key, disk.read(key) ?? noBytes]));
    const at = { nowMs: this.#world.clockMs(id), wallMs: 0 };
    const drawn = { join: [], expect: 0, random: () => 0.5 };
    this.#createNode({ modules, id, start: `${id}/again`, profile, records, batch: disk.batch, ...drawn, at });
  }
}
