import { containerOf, inboxType, operatorsInbox } from '../../hub/inbox-name.ts';
import type { Context } from '../../interface/context.ts';
import type { Results } from '../../interface/operation.ts';
import type { Decisions } from '../../log/decisions.ts';
import { type ConclaveError, errors } from '../../model/errors.ts';
import { limits } from '../../model/settings.ts';
import { whyNoRoomForAgent } from '../../state-machine/cluster-limits.ts';
import type { ClusterState } from '../../state-machine/cluster-state.ts';
import { isInert, isPaused } from '../../state-machine/pauses.ts';

const sweepEveryMs = 30_000;
/** An inbox outlives its container until the last message that the container sent has arrived or expired. */
export const orphanKeptMs = limits.taskTtlMsMax + 60_000;

/** Whether the agent is the inbox of a container that is no longer registered. */
export function isOrphan(state: ClusterState, agent: string): boolean {
  const container = containerOf(agent);
  return container !== undefined && !state.registrants.has(container);
}

/**
 * The life of inboxes, which the leader decides. Like a virtual actor of Orleans, an inbox is created by its first task
 * or read, so a cluster that does not use the hub has none.
 */
export class Inboxes {
  readonly #context: Context;
  readonly #decisions: Decisions;
  /** Since when this leader has seen each inbox without its container, ms. */
  #orphans = new Map<string, number>();
  #sweptMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, decisions: Decisions) {
    this.#context = context;
    this.#decisions = decisions;
  }

  /**
   * Has the leader create a missing agent if it is an inbox that should exist. Returns the answer to the request that
   * needs the agent, which is then sent again; undefined if the agent is not to be created here.
   */
  create(agent: string): ConclaveError | undefined {
    const { state } = this.#decisions;
    const { inboxSource } = this.#context.settings;
    const isWanted = agent === operatorsInbox || state.registrants.has(containerOf(agent) ?? '');
    if (!isWanted || inboxSource === undefined || !this.#decisions.mayLead()) return undefined;
    // The request is sent again and again, and each refused command would stay in the log.
    if (!state.isNameTaken(agent) && whyNoRoomForAgent(state, inboxType) === undefined) {
      this.#decisions.proposeOnce('inboxCreate', agent, {
        kind: 'agentsCreate',
        agentType: inboxType,
        source: state.types.has(inboxType) ? undefined : inboxSource,
        isolation: 'type',
        name: agent,
        base: agent,
        count: 1,
        strategy: 'least_loaded',
        capabilities: [],
        holders: 3,
      });
    }
    return errors.agentNotReady({ agent });
  }

  list(topic: string | undefined): Results['inboxes'] {
    const { state } = this.#decisions;
    const inboxes = state.agents.ofType(inboxType).map(({ id, placement, topics = [] }) => ({
      agent: id,
      isHere: placement?.host === this.#context.self,
      topics: isOrphan(state, id) ? [] : topics,
    }));
    const subscribers =
      topic === undefined ? [] : [...state.agents.values()].filter((a) => a.topics?.includes(topic) && !isInert(a));
    return { inboxes, subscribers: subscribers.map(({ id }) => id).filter((id) => !isOrphan(state, id)) };
  }

  /** Deletes the inboxes whose containers have been gone for long enough. */
  tick(): void {
    const { nowMs } = this.#context;
    if (nowMs - this.#sweptMs < sweepEveryMs) return;
    this.#sweptMs = nowMs;
    const { state } = this.#decisions;
    const inboxes = this.#decisions.mayLead() ? state.agents.ofType(inboxType) : [];
    // A restored inbox cannot send its pending messages yet, so its time begins when the restore is resumed.
    const orphans = inboxes
      .filter((inbox) => !inbox.arrival && !isPaused(state, inbox) && isOrphan(state, inbox.id))
      .map(({ id }) => id);
    this.#orphans = new Map(orphans.map((agent) => [agent, this.#orphans.get(agent) ?? nowMs]));
    for (const [agent, sinceMs] of this.#orphans) {
      if (nowMs - sinceMs < orphanKeptMs) continue;
      this.#decisions.proposeOnce('inboxDelete', agent, { kind: 'agentDelete', agent });
    }
  }
}
