import type { Effect, EffectOf, Report } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, StatusView } from '../../../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { forgedTask } from '../../../world/stolen-node.ts';

/** The fields of an event of the log that name nodes with a part in the cluster. */
const partsIn: Readonly<Record<string, readonly string[]>> = {
  memberJoined: ['node'],
  nodeEnded: ['node'],
  leaderElected: ['leader'],
  votersChanged: ['voters'],
  agentPlaced: ['host', 'holders'],
  agentRestored: ['holders'],
  migrationBegun: ['target'],
};

/**
 * A node that is removed has no effect afterwards. The log gives it no part any more. A process that has applied the
 * removal sends it nothing but the notice, does not dial it, runs no task for it, and takes no report of its load.
 */
export class ShutOut implements Checker {
  readonly name = 'anytime-shut-out';
  /** The log index of each removal. */
  readonly #removals = new Map<NodeId, number>();
  /** The removals that the present process of each node has applied. */
  readonly #known = new Map<NodeId, Set<NodeId>>();

  reported(node: NodeId, { index, kind, details }: Report): void {
    if (index === 0) return;
    if (kind === 'memberRemoved') {
      const removed = String(details.node);
      this.#removals.set(removed, index);
      this.#known.set(node, (this.#known.get(node) ?? new Set()).add(removed));
    }
    if (this.#removals.size === 0) return;
    for (const field of partsIn[kind] ?? []) {
      const removed = [details[field]].flat().find((one) => (this.#removals.get(String(one)) ?? index) < index);
      if (removed !== undefined) this.#fail(`entry ${index} (${kind}) has ${removed} as ${field} after its removal`);
    }
  }

  ended(node: NodeId): void {
    this.#known.delete(node);
  }

  sent(node: NodeId, _cluster: string, { type }: Message, to: NodeId | undefined): void {
    if (to !== undefined && this.#knows(node, to)) this.#fail(`${node} sends ${type} to ${to}, which is removed`);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'dial' && this.#knows(node, effect.node))
      this.#fail(`${node} dials ${effect.node}, which is removed`);
  }

  decided(node: NodeId, { task, agent }: EffectOf<'runTask'>): void {
    if (task === forgedTask && this.#known.has(node)) this.#fail(`${node} runs a task of a removed node on ${agent}`);
  }

  answered(node: NodeId, _request: string, { type }: Operation, outcome: Outcome): void {
    if (type !== 'status' || !outcome.ok) return;
    const heard = (outcome.result as StatusView).nodes.find(({ removed, load }) => removed && load !== undefined);
    if (heard !== undefined && heard.id !== node)
      this.#fail(`${node} has a load report of ${heard.id}, which is removed`);
  }

  #knows(node: NodeId, removed: NodeId): boolean {
    return this.#known.get(node)?.has(removed) === true;
  }

  #fail(what: string): never {
    throw new Violation(this.name, what);
  }
}
