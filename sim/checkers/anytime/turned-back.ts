import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/** Number of failed preparations of an agent after which its type goes back to the earlier version. */
const failuresMax = 3;

interface Details {
  type: string;
  agent: string;
  since?: number;
  version?: number;
  reason?: string;
}

/**
 * A rollout that cannot succeed ends: it goes back when one agent could not be prepared for the new version several
 * times in a row, whatever leaders and hosts did between the tries.
 */
export class TurnedBack implements Checker {
  readonly name = 'anytime-turned-back';
  readonly #typeOf: (agent: string) => string | undefined;
  #index = 0;
  /** Why a host could not prepare an agent, by the log index at which the preparation began. */
  readonly #reasons = new Map<number, string>();
  /** For each type that is upgraded, the agent whose turn it is, its failed preparations, and where the last began. */
  readonly #turns = new Map<string, { agent: string; failures: number; since?: number | undefined }>();

  constructor(typeOf: (agent: string) => string | undefined) {
    this.#typeOf = typeOf;
  }

  happened(_node: NodeId, event: Event): void {
    if (event.type === 'agentPrepared' && event.reason !== '') this.#reasons.set(event.migration, event.reason);
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { type, agent, since, version, reason = '' } = details as unknown as Details;
    if (kind === 'rolloutBegun' && since !== undefined) this.#turns.set(type, { agent: '', failures: 0 });
    else if (kind === 'rolloutTurned' || kind === 'rolloutEnded') this.#turns.delete(type);
    else if (kind === 'migrationBegun' && version !== undefined) this.#begin(agent, index);
    else if (kind === 'migrationFailed' && since !== undefined) {
      const why = this.#reasons.get(since);
      const turn = this.#turns.get(this.#typeOf(agent) ?? '');
      if (turn?.since === since && why !== undefined && reason.includes(why)) turn.failures += 1;
    }
  }

  #begin(agent: string, since: number): void {
    const type = this.#typeOf(agent) ?? '';
    const turn = this.#turns.get(type);
    if (turn === undefined) return;
    if (turn.agent !== agent) this.#turns.set(type, { agent, failures: 0, since });
    else if (turn.failures >= failuresMax) {
      const what = `${agent} is prepared for a new version once more after ${turn.failures} failures`;
      throw new Violation(this.name, what);
    } else turn.since = since;
  }
}
