import type { Registrant } from '../../../../node/features/registrants/registrant.ts';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation, type WorldAct } from '../../../engine/checker.ts';

export interface LeaseFacts {
  nowMs(): number;
  /** When the entry with this log index was proposed. */
  proposedMs(index: number): number;
}

interface Lease {
  leaseMs: number;
  /** By the log index of the state that an answer showed: when the last renewal with such an answer was sent. */
  renewals: Map<number, number>;
  /** Log indexes of its expiries, ascending. */
  expiries: number[];
  /** When a renewal was last answered, with whatever outcome. */
  heardMs: number;
}

/** Clocks go up to a fifth too fast or too slow. */
const clockRates = { min: 0.8, max: 1.2 };
/** Time for the leader's next pass and for the commit on a slow disk, ms. */
const commitMs = 2_000;

const renews = ({ type }: Operation): boolean => type === 'register' || type === 'heartbeat';

/**
 * A lease lasts for its whole time after each renewal that was confirmed, whichever nodes lead meanwhile. In a healthy
 * cluster it expires soon after that, counted from the last election if that came later.
 */
export class Leased implements Checker {
  readonly name = 'anytime-leased';
  readonly #facts: LeaseFacts;
  readonly #leases = new Map<string, Lease>();
  readonly #askedMs = new Map<string, number>();
  #index = 0;
  /** The last election or fault; infinite until all faults are healed. */
  #calmSinceMs = Number.POSITIVE_INFINITY;

  constructor(facts: LeaseFacts) {
    this.#facts = facts;
  }

  acted({ kind, text }: WorldAct): void {
    if (kind === 'phase' && text === 'everything heals') this.#calmSinceMs = 0;
    this.#disturbed();
  }

  #disturbed(): void {
    this.#calmSinceMs = Math.max(this.#calmSinceMs, this.#facts.nowMs());
  }

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (renews(operation)) this.#askedMs.set(request, this.#facts.nowMs());
  }

  answered(_node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type === 'registrants' && outcome.ok) this.#checkSilent(outcome.result as Registrant[]);
    const askedMs = this.#askedMs.get(request);
    this.#askedMs.delete(request);
    if (operation.type === 'heartbeat') this.#leaseOf(operation.registrant).heardMs = this.#facts.nowMs();
    if (askedMs === undefined || !outcome.ok) return;
    const { id, leaseMs, since, state } = outcome.result as Registrant;
    if (operation.type === 'heartbeat' && state === 'inactive')
      throw new Violation(this.name, `a heartbeat of ${id} was confirmed, and left it inactive`);
    const lease = Object.assign(this.#leaseOf(id), { leaseMs, heardMs: this.#facts.nowMs() });
    if (state !== 'inactive') lease.renewals.set(since, Math.max(askedMs, lease.renewals.get(since) ?? 0));
    this.#checkRenewed(id, lease);
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind === 'leaderElected') this.#disturbed();
    if (kind !== 'registrantInactive') return;
    const id = String(details.registrant);
    this.#leaseOf(id).expiries.push(index);
    this.#checkRenewed(id, this.#leaseOf(id));
  }

  #leaseOf(id: string): Lease {
    const lease = this.#leases.get(id) ?? { leaseMs: 0, renewals: new Map(), expiries: [], heardMs: 0 };
    this.#leases.set(id, lease);
    return lease;
  }

  /** The answer to a renewal and the report of an expiry may come in either order. */
  #checkRenewed(id: string, { leaseMs, renewals, expiries }: Lease): void {
    for (const [since, askedMs] of renewals) {
      const expiry = expiries.find((index) => index > since);
      if (expiry === undefined) continue;
      renewals.delete(since);
      const lastedMs = Math.round(this.#facts.proposedMs(expiry) - askedMs);
      if (lastedMs >= Math.floor(leaseMs / clockRates.max)) continue;
      throw new Violation(this.name, `the lease of ${id} of ${leaseMs} ms expired ${lastedMs} ms after a renewal`);
    }
  }

  #checkSilent(listed: readonly Registrant[]): void {
    for (const { id, state, leaseMs } of listed) {
      const silentMs = Math.round(this.#facts.nowMs() - Math.max(this.#leaseOf(id).heardMs, this.#calmSinceMs));
      if (state === 'inactive' || silentMs <= leaseMs / clockRates.min + commitMs) continue;
      throw new Violation(
        this.name,
        `${id} is ${state} after ${silentMs} ms of silence, with a lease of ${leaseMs} ms`,
      );
    }
  }
}
