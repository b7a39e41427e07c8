import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { World } from '../world/world.ts';

const lookEveryMs = 100;

/**
 * Every node of a healthy cluster confirms the log, and in a small cluster every two nodes are connected. A majority hides
 * one node or link that never came back, so clients notice it only at the next fault.
 */
export class Connected implements Checker {
  readonly name = 'eventually-connected';
  readonly #confirming = new Set<NodeId>();

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    const confirms = type === 'appendReply' ? body.success : type === 'appendRequest' && body.leader === '';
    if (confirms) this.#confirming.add(node);
  }

  /** `isFullMesh`: the cluster is so small that each node keeps a connection to every other. */
  await(world: World, isFullMesh: boolean, withinMs: number): void {
    this.#confirming.clear();
    const untilMs = world.nowMs + withinMs;
    for (let wrong = this.#whatIsWrong(world, isFullMesh); wrong; wrong = this.#whatIsWrong(world, isFullMesh)) {
      const text = `${wrong} after ${withinMs} ms without a fault`;
      if (world.nowMs >= untilMs) throw world.failure(text, new Violation(this.name, text));
      world.runFor(lookEveryMs);
    }
  }

  #whatIsWrong({ running, network }: World, isFullMesh: boolean): string | undefined {
    if (running.length < 2) return undefined;
    for (const node of running) {
      if (!this.#confirming.has(node)) return `${node} has acknowledged no append request`;
      const missing = isFullMesh && running.find((other) => other !== node && !network.isConnected(node, other));
      if (missing) return `${node} is not connected to ${missing}`;
    }
    return undefined;
  }
}
