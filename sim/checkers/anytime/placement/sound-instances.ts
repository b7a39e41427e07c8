import { readInstanceName } from '../../../../node/agents/model/branch.ts';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { whyNoRoom, whyUnsuitable } from '../../../agents/picky.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Eligibility } from '../../../oracle/eligibility.ts';

/**
 * An instance starts only on a node that suits its agent, and has room beside the instances that run there. The log has
 * no branches, so `anytime-sound-placement` does not see them. Affinities to other agents are not judged: an instance
 * also starts again after a crash, when they may no longer hold.
 */
export class SoundInstances implements Checker {
  readonly name = 'anytime-sound-instances';
  readonly #eligibility: Eligibility;
  readonly #instancesOn: (node: NodeId) => readonly { agent: string }[];

  constructor(eligibility: Eligibility, instancesOn: (node: NodeId) => readonly { agent: string }[]) {
    this.#eligibility = eligibility;
    this.#instancesOn = instancesOn;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const { agent: name } = readInstanceName(effect.agent);
    const agent = { ...this.#eligibility.tenant(name), type: effect.agentType };
    const names = new Set(this.#instancesOn(node).map((instance) => readInstanceName(instance.agent).agent));
    names.delete(name);
    const others = [...names].map((other) => this.#eligibility.tenant(other));
    const offered = this.#eligibility.offered(node);
    const wrong = whyUnsuitable(agent, offered) ?? whyNoRoom(agent, offered, others);
    if (wrong === undefined) return;
    const beside = names.size === 0 ? '' : ` beside ${[...names].join(', ')}`;
    throw new Violation(this.name, `${node} starts ${effect.agent}${beside}, but ${wrong}`);
  }
}
