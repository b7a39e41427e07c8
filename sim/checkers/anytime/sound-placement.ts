import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { whatIsMissing, whyWrongCompany } from '../../agents/picky.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Eligibility } from '../../oracle/eligibility.ts';
import type { Ledger } from '../../oracle/ledger.ts';

/**
 * No agent is placed on a node that is dead, has left, is draining, is ineligible or is full at that index of the
 * log, and no such node becomes a holder. Only an agent's latest placement becomes active.
 */
export class SoundPlacement implements Checker {
  readonly name = 'anytime-sound-placement';
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  /** The target of each agent's last move. */
  readonly #targets = new Map<string, NodeId>();
  #index = 0;

  /** Judges each decision after the ledger has recorded it, so the ledger must be registered as an observer first. */
  constructor(ledger: Ledger, eligibility: Eligibility) {
    this.#ledger = ledger;
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind === 'migrationBegun') this.#targets.set(String(details['agent']), String(details['target']));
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
    const eligibility = this.#eligibility;
    const missing =
      whatIsMissing(eligibility.tenant(agent), eligibility.offered(host), eligibility.without(agent)(host)) ??
      // An agent stays on its host when others come or go.
      (before?.host === host ? undefined : this.#whyWrongCompany(agent, host));
    return missing && `the host ${missing}`;
  }

  /** An affinity is also met by an agent with room reserved on the host: for a move, or for its first placement. */
  #whyWrongCompany(agent: string, host: NodeId): string | undefined {
    const eligibility = this.#eligibility;
    const { affinities } = eligibility.tenant(agent);
    if (affinities === undefined) return undefined;
    const there = eligibility.without(agent)(host);
    const expected = [...this.#ledger.agents].flatMap(([other, { placement, before }]) =>
      (placement ?? before) === undefined || this.#targets.get(other) === host ? [eligibility.tenant(other)] : [],
    );
    const [near, far] = [affinities.filter(({ weight }) => weight > 0), affinities.filter(({ weight }) => weight < 0)];
    const offered = eligibility.offered(host);
    return whyWrongCompany(far, offered, there) ?? whyWrongCompany(near, offered, [...there, ...expected]);
  }
}
