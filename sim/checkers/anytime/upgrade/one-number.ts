import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';

interface Start {
  agent: string;
  epoch: number;
}

/**
 * A type keeps its code under one number, so two agents that run the same code at one time run the same version. With
 * two numbers, an upgrade would call `migrate` twice or not at all.
 */
export class OneNumber implements Checker {
  readonly name = 'anytime-one-number';
  readonly #ledger: Pick<Ledger, 'agents'>;
  /** By type and source: the last start of each version. */
  readonly #starts = new Map<string, Map<number, Start>>();

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  did(_node: NodeId, effect: Effect): void {
    // A branch has no placement of its own, and the versions of a container differ in their images.
    if (effect.type !== 'startAgent' || effect.identity !== undefined || effect.container !== undefined) return;
    const { agent, agentType, epoch, source, version = 1 } = effect;
    if (!this.#isPlaced(effect)) return;
    const code = `${agentType} ${source}`;
    const starts = this.#starts.get(code) ?? new Map<number, Start>();
    this.#starts.set(code, starts.set(version, { agent, epoch }));
    for (const [number, other] of starts) {
      if (number === version || !this.#isPlaced(other)) continue;
      const what = `${agent} runs version ${version} of ${agentType}`;
      throw new Violation(this.name, `${what}, and ${other.agent} runs the same code as version ${number}`);
    }
  }

  #isPlaced({ agent, epoch }: Start): boolean {
    return this.#ledger.agents.get(agent)?.placement?.epoch === epoch;
  }
}
