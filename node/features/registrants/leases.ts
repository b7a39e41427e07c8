import type { TargetLoad } from '../../agents/model/placement-target.ts';
import type { Controller } from '../../kernel/controller.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { type Registrant, registrantLimits } from './registrant.ts';
import { registrantsOf } from './state.ts';

interface Lease {
  /** Monotonic time of the last renewal, or at which this leader first saw the registrant, ms. */
  renewedMs: number;
  heartbeat?: TargetLoad & { atMs: number };
}

/** A longer pause between two passes means that this process stood still, and could take no heartbeats. */
const stallMs = 1_000;

/**
 * Keeps the leases of registrants, as the lessor of etcd does: renewals stay in the leader's memory, a new leader grants
 * every registrant a full lease, and only an expiry goes through the log. Also takes nodes that are gone out of `via`.
 */
export class LeaseController implements Controller {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #leases = new Map<string, Lease>();
  #passMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, decisions: Decisions) {
    this.#context = context;
    this.#decisions = decisions;
  }

  renew(id: string, load?: TargetLoad): void {
    const { nowMs } = this.#context;
    const heartbeat = load && { heartbeat: { ...load, atMs: nowMs } };
    this.#leases.set(id, { ...this.#leases.get(id), renewedMs: nowMs, ...heartbeat });
  }

  /** Whether the expiry is on its way to the log, so that a renewal comes too late. */
  isExpiring(id: string): boolean {
    return this.#decisions.isProposed('registrantExpire', id);
  }

  /** The last heartbeat that this leader got. */
  heartbeatOf(id: string): (TargetLoad & { heartbeatAgeMs: number }) | undefined {
    const heartbeat = this.#leases.get(id)?.heartbeat;
    if (heartbeat === undefined) return undefined;
    const { score, load, atMs } = heartbeat;
    return { score, load, heartbeatAgeMs: Math.round(this.#context.nowMs - atMs) };
  }

  reconcile(): void {
    const { nowMs } = this.#context;
    const { state } = this.#decisions;
    const registrants = registrantsOf(state);
    const pauseMs = nowMs - this.#passMs;
    this.#passMs = nowMs;
    for (const [id, lease] of this.#leases) {
      if (!registrants.has(id)) this.#leases.delete(id);
      else if (pauseMs > stallMs) lease.renewedMs = Math.min(nowMs, lease.renewedMs + pauseMs);
    }
    for (const registrant of registrants.values()) this.#expireIfDue(registrant);
    for (const [node, { boot }] of registrants.networks) {
      if (state.isAlive(node) && state.members.get(node)?.boot === boot) continue;
      this.#decisions.proposeOnce('registrantNetworks', node, { kind: 'registrantNetworks', node, boot, networks: [] });
    }
  }

  #expireIfDue({ id, state, leaseMs }: Registrant): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return this.renew(id);
    const silentMs = this.#context.nowMs - lease.renewedMs;
    const isInactive = state === 'inactive';
    if (silentMs < leaseMs + (isInactive ? registrantLimits.forgottenAfterMs : 0)) return;
    const kind = isInactive ? 'registrantForget' : 'registrantExpire';
    this.#decisions.proposeOnce(kind, id, { kind, registrant: id });
  }
}
