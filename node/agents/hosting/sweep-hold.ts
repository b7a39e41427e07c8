import type { Context } from '../../kernel/interface/context.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { isOpen } from '../model/branch.ts';
import type { Assignment } from './assignment.ts';

/** Time in which a member that has come back reports the branches that it keeps, ms. */
const reportMs = 60_000;
/** A member that stays away for longer holds up no sweep, so that a dead machine fills no disk, ms. */
export const awayMsMax = 7 * 24 * 3_600_000;

/**
 * Keeps autonomous agents from deleting old results while they may have a branch: its merge has to know which tasks both
 * sides did. A branch that comes after the hold has ended becomes a fork, if results since its base are gone.
 */
export class SweepHold {
  readonly #context: Pick<Context, 'nowMs'>;
  readonly #state: Pick<ClusterState, 'members' | 'agents'>;
  /** Since when this node knows that a member is away. */
  #away = new Map<string, number>();
  #untilMs: number;

  constructor(context: Pick<Context, 'nowMs'>, state: Pick<ClusterState, 'members' | 'agents'>) {
    this.#context = context;
    this.#state = state;
    this.#untilMs = context.nowMs + reportMs;
  }

  tick(): void {
    const { nowMs } = this.#context;
    const away = this.#state.members.values().filter(({ membership }) => membership === 'dead');
    this.#away = new Map(away.map(({ node }) => [node, this.#away.get(node) ?? nowMs]));
    if (this.#away.values().some((sinceMs) => nowMs - sinceMs < awayMsMax)) this.#untilMs = nowMs + reportMs;
  }

  holds({ agent, partition }: Pick<Assignment, 'agent' | 'partition'>): boolean {
    if (partition !== 'autonomous') return false;
    return this.#context.nowMs < this.#untilMs || this.#state.agents.get(agent)?.branches?.some(isOpen) === true;
  }
}
