import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState, TypeRecord } from '../../kernel/state/cluster-state.ts';
import { startMsMax } from '../model/type-capability.ts';
import { isAway } from '../registry/rollout-apply.ts';

/** What the leader knows of agents that do not answer. */
export interface AwayReasons {
  /** Whether too many holders of the agent are missing for a recovery. */
  isStuck(agent: AgentRecord): boolean;
  whyGivenUp(agent: AgentRecord): string | undefined;
}

/**
 * RolloutAbsences measures how long agents that a rollout waits for have not answered, by the clock of this leader. A
 * rollout does not stay open for them: agents that cannot be recovered or are in a crash loop are dealt with in
 * whatever version they have. A failing agent first gets one last try in the new version, which may repair it.
 */
export class RolloutAbsences {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #reasons: AwayReasons;
  readonly #sinceMs = new Map<string, number>();
  /** The rollout of each type that was seen last, and its phase. */
  readonly #lastPhases = new Map<string, string>();
  /** The agents that were granted a last try, each with the last epoch in which it had answered. */
  readonly #lastTries = new Map<string, number>();

  constructor(context: Context, state: ClusterState, reasons: AwayReasons) {
    this.#context = context;
    this.#state = state;
    this.#reasons = reasons;
  }

  clear(): void {
    this.#sinceMs.clear();
    this.#lastPhases.clear();
    this.#lastTries.clear();
  }

  /** Starts the measurement again for all agents of a type when its rollout goes back. */
  follow({ type, rollout }: TypeRecord, agents: readonly AgentRecord[]): void {
    const now = `${rollout?.since} ${rollout?.phase}`;
    if (this.#lastPhases.get(type) === now) return;
    this.#lastPhases.set(type, now);
    for (const { id } of agents) {
      this.#sinceMs.delete(id);
      if (rollout?.phase === 'forward') this.#lastTries.delete(id);
    }
  }

  /** Notes which of the agents that a rollout waits for do not answer. */
  look(waitedFor: ReadonlySet<AgentRecord>): void {
    const away = new Set<string>();
    for (const agent of waitedFor) {
      if (!isAway(this.#state, agent)) continue;
      away.add(agent.id);
      if (!this.#sinceMs.has(agent.id)) this.#sinceMs.set(agent.id, this.#context.nowMs);
    }
    for (const id of this.#sinceMs.keys()) if (!away.has(id)) this.#sinceMs.delete(id);
  }

  /**
   * Notes that a failing agent waits for its turn. When its time is up, it is granted a last try, and the measurement
   * starts again with that try. An agent that lacks most of its holders gets none, since no version could start.
   */
  onWaitingForTurn(agent: AgentRecord): void {
    if (this.#reasons.isStuck(agent) || (!this.isOnLastTry(agent) && this.whyLeft(agent) === undefined)) return;
    this.grantLastTry(agent);
    this.#sinceMs.set(agent.id, this.#context.nowMs);
  }

  /** Grants a failing agent a last try, however short its absence has been. A new grant restarts its timer. */
  grantLastTry({ id, active }: AgentRecord): void {
    const epoch = active?.epoch ?? 0;
    if (this.#lastTries.get(id) !== epoch) this.#sinceMs.set(id, this.#context.nowMs);
    this.#lastTries.set(id, epoch);
  }

  /** Whether an agent was granted a last try and has not answered since. Its failures do not count against a version. */
  isOnLastTry(agent: AgentRecord): boolean {
    return this.#lastTries.get(agent.id) === (agent.active?.epoch ?? 0) && isAway(this.#state, agent);
  }

  /** Why a rollout is to continue without an agent; undefined while it still waits. */
  whyLeft(agent: AgentRecord): string | undefined {
    const { nowMs, settings } = this.#context;
    const sinceMs = this.#sinceMs.get(agent.id);
    const patienceMs = settings.rolloutPatienceMs + startMsMax(this.#state.types.get(agent.type));
    if (sinceMs === undefined || nowMs - sinceMs < patienceMs) return undefined;
    if (this.#reasons.isStuck(agent)) return 'most of its holders are missing';
    const failing = agent.crashLoop?.reason ?? this.#reasons.whyGivenUp(agent);
    return failing === undefined ? `it does not answer: ${agent.reason}` : `it keeps failing: ${failing}`;
  }
}
