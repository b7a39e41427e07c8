import type { EffectOf } from '../../../node/core/interface/effect.ts';
import type { NodeId } from '../../../node/core/wire/message.ts';
import { type Needs, type Offered, whatIsMissing } from '../../agents/picky.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Ledger } from '../../oracle/ledger.ts';

/** What the world knows about nodes and agents beyond the reports. */
export interface Capacities {
  offered(node: NodeId): Offered;
  needs(agent: string): Needs;
}

/**
 * No agent is placed on a node that is dead, has left, is draining, is ineligible or is full at that index of the
 * log, and no such node becomes a holder. Only an agent's latest placement becomes active.
 */
export class SoundPlacement implements Checker {
  readonly name = 'anytime-sound-placement';
  readonly #ledger: Ledger;
  readonly #capacities: Capacities;
  #index = 0;

  /** Judges each decision after the ledger has recorded it, so the ledger must be registered as an observer first. */
  constructor(ledger: Ledger, capacities: Capacities) {
    this.#ledger = ledger;
    this.#capacities = capacities;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    // When a later decision was reported first, the cluster state at this index is no longer known.
    if (index <= this.#index || index < this.#ledger.index) return;
    if (kind === 'agentActive') this.#expectLatest(index, details as { agent: string; epoch: number });
    if (kind !== 'agentPlaced') return;
    this.#index = index;
    const { agent, host, holders } = details as { agent: string; host: NodeId; holders: NodeId[] };
    const wrong = this.#whatIsWrong(agent, host, holders);
    if (wrong !== undefined) throw new Violation(this.name, `entry ${index} places ${agent} on ${host}: ${wrong}`);
  }

  #expectLatest(index: number, { agent, epoch }: { agent: string; epoch: number }): void {
    const latest = this.#ledger.agents.get(agent)?.placement?.epoch ?? 0;
    if (epoch < latest)
      throw new Violation(this.name, `entry ${index} activates epoch ${epoch} of ${agent}, which has epoch ${latest}`);
  }

  #whatIsWrong(agent: string, host: NodeId, holders: readonly NodeId[]): string | undefined {
    const membership = (node: NodeId): string => this.#ledger.members.get(node)?.membership ?? 'unknown';
    if (!this.#ledger.agents.has(agent)) return 'there is no such agent';
    if (membership(host) !== 'alive') return `the host is ${membership(host)}`;
    if (!holders.includes(host)) return 'the host is not among the holders';
    if (new Set(holders).size !== holders.length) return `the holders are not distinct: ${holders.join(', ')}`;
    const lost = holders.find((holder) => membership(holder) !== 'alive');
    if (lost !== undefined) return `its holder ${lost} is ${membership(lost)}`;
    const { before, holdersBefore = [], active } = this.#ledger.agents.get(agent) ?? {};
    const isDraining = (node: NodeId): boolean => this.#ledger.members.get(node)?.draining === true;
    // An agent that is on a draining node already may stay there, and so may its state.
    if (isDraining(host) && before?.host !== host) return 'the host is draining';
    const there = [...holdersBefore, ...(active?.holders ?? [])];
    const taken = holders.find((holder) => isDraining(holder) && !there.includes(holder));
    if (taken !== undefined) return `its new holder ${taken} is draining`;
    const others = this.#ledger.othersOn(host, agent).map((other) => this.#capacities.needs(other));
    const missing = whatIsMissing(this.#capacities.needs(agent), this.#capacities.offered(host), others);
    return missing && `the host ${missing}`;
  }
}
