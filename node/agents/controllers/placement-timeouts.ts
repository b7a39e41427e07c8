import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { delayAfter } from '../../lib/backoff.ts';
import { startMsMax } from '../model/type-capability.ts';

interface UnderWay {
  epoch: number;
  /** When this leader first saw that the placement is not active yet. */
  sinceMs: number;
  /** Number of this placement in a row of late ones, from 1. */
  attempt: number;
  isLate: boolean;
}

/** Longest timeout, ms, however large a state is and however slow the network. */
const withinMsMax = 3_600_000;

/**
 * PlacementTimeouts finds placements that did not become active in time. The timeout doubles after each late placement
 * of an agent, since a large state may need it.
 */
export class PlacementTimeouts {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #underWay = new Map<string, UnderWay>();

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  /** Whether the agent's placement, which is not active, has timed out and needs a new decision. */
  isLate({ id: agent, type, placement }: AgentRecord): boolean {
    const { epoch = 0 } = placement ?? {};
    const { nowMs, settings } = this.#context;
    const known = this.#underWay.get(agent);
    if (known?.epoch === epoch) {
      const msMin = settings.recoveryTimeoutMs + startMsMax(this.#state.types.get(type));
      known.isLate = nowMs - known.sinceMs >= delayAfter(known.attempt, { msMin, msMax: withinMsMax });
      return known.isLate;
    }
    const attempt = known?.isLate ? known.attempt + 1 : 1;
    this.#underWay.set(agent, { epoch, sinceMs: nowMs, attempt, isLate: false });
    return false;
  }

  /** Ends the timeouts of agents that have become active, or were deleted. */
  look(): void {
    for (const id of this.#underWay.keys()) {
      const agent = this.#state.agents.get(id);
      if (agent === undefined || agent.active?.epoch === agent.placement?.epoch) this.#underWay.delete(id);
    }
  }
}
