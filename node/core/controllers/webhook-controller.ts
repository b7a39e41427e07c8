import { type Context, reportLocally } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import type { LogUpgrade } from '../membership/log-upgrade.ts';
import { type WebhookCommand, webhookLimits } from '../model/webhook.ts';

/** A joining node or a missing load report is in the way for some seconds only. */
const blockedAfterMs = 30_000;
const blockedEveryMs = 3_600_000;

/** Brings the webhook's backlog in line with the leader's settings, and reports the events that were lost. */
export class WebhookController {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #logUpgrade: Pick<LogUpgrade, 'raiseUnasked'>;
  /** When to report that the webhook cannot be turned on, ms; undefined while nothing is in its way. */
  #blockedReportMs: number | undefined;
  #nextLossReportMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, decisions: Decisions, logUpgrade: Pick<LogUpgrade, 'raiseUnasked'>) {
    this.#logUpgrade = logUpgrade;
    this.#context = context;
    this.#decisions = decisions;
  }

  reconcile(): void {
    if (!this.#decisions.isReady()) return;
    const { settings, nowMs, wallMs } = this.#context;
    const { level, oldestMs = wallMs, hasLoss } = this.#decisions.state.webhook;
    const wanted = settings.webhookLevel;
    // While the nodes get their webhook one by one, a leader that has none yet must leave the backlog to the next one.
    const isAbandoned = wallMs - oldestMs > webhookLimits.retryForMs;
    const isDue = wanted !== level && (wanted !== undefined || isAbandoned);
    // An older node keeps no backlog, and would lack it for good, also after its upgrade.
    const obstacle = isDue ? this.#logUpgrade.raiseUnasked('webhook') : undefined;
    if (isDue && obstacle === undefined) this.#propose({ kind: 'webhookSet', level: wanted });
    this.#reportIfBlocked(obstacle);
    if (!hasLoss || nowMs < this.#nextLossReportMs) return;
    this.#nextLossReportMs = nowMs + webhookLimits.lossReportPauseMs;
    this.#propose({ kind: 'webhookLossReport' });
  }

  #reportIfBlocked(reason: string | undefined): void {
    const { nowMs } = this.#context;
    this.#blockedReportMs = reason === undefined ? undefined : (this.#blockedReportMs ?? nowMs + blockedAfterMs);
    if (this.#blockedReportMs === undefined || nowMs < this.#blockedReportMs) return;
    this.#blockedReportMs = nowMs + blockedEveryMs;
    reportLocally(this.#context, 'webhookFailing', `the webhook is off, and events are not kept for it: ${reason}`, {
      reason,
    });
  }

  #propose(command: WebhookCommand): void {
    this.#decisions.proposeOnce('webhook', command.kind, command);
  }
}
