import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';

/** Tracks the epochs in which each node runs or starts an agent since its last start, by the effects for its runner. */
export class HostedEpochs {
  readonly #epochs = new Map<string, Set<number>>();
  /** Also the epochs that ended since the node's process started. */
  readonly #all = new Map<string, Set<number>>();

  of(node: NodeId, agent: string): number[] {
    return [...(this.#epochs.get(`${node} ${agent}`) ?? [])];
  }

  /** All epochs in which the node has run the agent since its process started. */
  allOf(node: NodeId, agent: string): number[] {
    return [...(this.#all.get(`${node} ${agent}`) ?? [])];
  }

  /** Forgets the epochs of a node whose process starts again. */
  started(node: NodeId): void {
    for (const epochs of [this.#epochs, this.#all])
      for (const key of epochs.keys()) if (key.startsWith(`${node} `)) epochs.delete(key);
  }

  did(node: NodeId, effect: Effect): void {
    const isOne = effect.type === 'startAgent' || effect.type === 'stopAgent' || effect.type === 'renewAgent';
    if (!isOne) return;
    const key = `${node} ${effect.agent}`;
    const epochs = this.#epochs.get(key) ?? new Set();
    this.#epochs.set(key, epochs);
    if (effect.type === 'renewAgent') epochs.delete(effect.from);
    if (effect.type === 'stopAgent') epochs.delete(effect.epoch);
    else {
      epochs.add(effect.epoch);
      this.#all.set(key, (this.#all.get(key) ?? new Set<number>()).add(effect.epoch));
    }
  }
}
