import type { Context } from '../../kernel/interface/context.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { agentsIn } from '../model/task-id.ts';
import type { Instance } from './instance.ts';

/** The most senders that an agent forgets at a time; each takes one step. */
const forgottenAtOnce = 8;

/**
 * Lets the agents on this node forget message senders that were deleted. A sender is forgotten only after
 * `sendersGoneMs`, when every copy of its messages that may still arrive has expired.
 */
export class MessageSenders {
  readonly #context: Context;
  readonly #state: Pick<ClusterState, 'agents' | 'index' | 'home'>;
  /** When this node first noticed that a sender is gone. */
  #goneMs = new Map<string, number>();
  #lookMs = 0;

  constructor(context: Context, state: Pick<ClusterState, 'agents' | 'index' | 'home'>) {
    this.#context = context;
    this.#state = state;
  }

  tick(instances: () => readonly Pick<Instance, 'name' | 'isActive' | 'senders' | 'forgetSender'>[]): void {
    const { nowMs, settings } = this.#context;
    if (nowMs < this.#lookMs) return;
    this.#lookMs = nowMs + settings.sendersGoneMs / 8;
    const before = this.#goneMs;
    this.#goneMs = new Map();
    for (const instance of instances()) {
      // At a site, the senders of an agent of home may be at home, where this log does not see them.
      if (!instance.isActive || this.#state.home.agents.has(instance.name)) continue;
      let forgotten = 0;
      for (const sender of instance.senders()) {
        if (!this.#isGone(sender)) continue;
        const sinceMs = before.get(sender) ?? nowMs;
        this.#goneMs.set(sender, sinceMs);
        if (nowMs - sinceMs < settings.sendersGoneMs || forgotten === forgottenAtOnce) continue;
        forgotten += 1;
        instance.forgetSender(sender);
      }
    }
  }

  /**
   * Whether the log says that the sender was deleted. A sender whose creation this node has not applied yet is not
   * gone.
   */
  #isGone(sender: string): boolean {
    const { agents, created } = agentsIn(sender);
    if (this.#state.index < created) return false;
    return agents.every((name) => {
      const agent = this.#state.agents.get(name);
      return agent?.created !== created && agent?.origin?.formerly.includes(created) !== true;
    });
  }
}
