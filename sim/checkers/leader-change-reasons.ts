import type { Effect, Report } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Ledger } from '../oracle/ledger.ts';

/**
 * Watches a bare majority for the reasons that allow it another leader. A leader's own reason for a transfer counts only
 * if the world confirms it, except for an operator's request, which may have waited at a node since the faults.
 */
export class LeaderChangeReasons implements Observer {
  /** Whether there was such a reason since the watch began. */
  isGiven = false;
  readonly #ledger: Pick<Ledger, 'members' | 'leader' | 'term'>;
  readonly #majority: readonly NodeId[];
  readonly #hasUnheardMembers: boolean;
  #leader: NodeId | undefined;
  #term: number;

  /** `hasUnheardMembers`: whether other members reach a part of the majority only, so that a leader may reach too few. */
  constructor(
    ledger: Pick<Ledger, 'members' | 'leader' | 'term'>,
    majority: readonly NodeId[],
    hasUnheardMembers: boolean,
  ) {
    this.#ledger = ledger;
    this.#majority = majority;
    this.#hasUnheardMembers = hasUnheardMembers;
    this.#leader = ledger.leader;
    this.#term = ledger.term;
  }

  /** A node that was asked to stop during the faults leaves only now, and a bare majority cannot do without it. */
  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'exit' && effect.code === 0 && this.#majority.includes(node)) this.isGiven = true;
  }

  reported(_node: NodeId, { kind, details }: Report): void {
    // A removal may have waited for a majority.
    if (kind === 'memberRemoved' && this.#majority.includes(String(details.node))) this.isGiven = true;
    if (kind !== 'leaderElected') return;
    const { leader, term, reason = '' } = details as { leader: NodeId; term: number; reason?: string };
    if (term <= this.#term) return;
    if (this.#isTrue(reason)) this.isGiven = true;
    this.#leader = leader;
    this.#term = term;
  }

  #isTrue(reason: string): boolean {
    if (reason.endsWith('of the other nodes')) return this.#hasUnheardMembers;
    if (reason.endsWith('is being drained')) return this.#ledger.members.get(this.#leader ?? '')?.draining === true;
    return reason === 'chosen by an operator';
  }
}
