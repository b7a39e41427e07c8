import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';

/** Writes the leader's own timeout profile into a log that has none, and reports a setting that the log overrides. */
export class TimeoutsController {
  readonly #context: Context;
  readonly #decisions: Decisions;
  #hasCompared = false;

  constructor(context: Context, decisions: Decisions) {
    this.#context = context;
    this.#decisions = decisions;
  }

  reconcile(): void {
    const own = this.#context.settings.timeoutProfile;
    if (own === 'lan' || this.#hasCompared) return;
    const decisions = this.#decisions;
    const chosen = decisions.state.timeouts?.profile;
    if (chosen === undefined) {
      if (decisions.isReady()) decisions.proposeOnce('timeouts', '', { kind: 'timeoutsSet', profile: own });
      return;
    }
    if (!decisions.freshness.isRecent) return;
    this.#hasCompared = true;
    if (chosen === own) return;
    const text =
      `${this.#context.profile.name} uses the cluster's timeout profile "${chosen}", not "${own}" of its setting ` +
      `CONCLAVE_TIMEOUTS; "conclave timeouts ${own}" changes that of the cluster`;
    reportLocally(this.#context, 'timeoutsOverridden', text, { profile: chosen, setting: own });
  }
}
