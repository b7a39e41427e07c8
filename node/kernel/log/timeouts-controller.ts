import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';

/** Writes the leader's own timeout profile into a log that has none, and reports a setting that the log overrides. */
export class TimeoutsController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  #hasCompared = false;

  constructor(context: Context, log: ReplicatedLog) {
    this.#context = context;
    this.#log = log;
  }

  reconcile(): void {
    const own = this.#context.settings.timeoutProfile;
    if (own === 'lan' || this.#hasCompared) return;
    const log = this.#log;
    const chosen = log.state.timeouts?.profile;
    if (chosen === undefined) {
      if (log.isReady()) log.proposeOnce('timeouts', '', { kind: 'timeoutsSet', profile: own });
      return;
    }
    if (!log.freshness.isRecent) return;
    this.#hasCompared = true;
    if (chosen === own) return;
    const text =
      `${this.#context.profile.name} uses the cluster's timeout profile "${chosen}", not "${own}" of its setting ` +
      `CONCLAVE_TIMEOUTS; "conclave timeouts ${own}" changes that of the cluster`;
    reportLocally(this.#context, 'timeoutsOverridden', text, { profile: chosen, setting: own });
  }
}
