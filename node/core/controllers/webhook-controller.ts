import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import { type WebhookCommand, webhookLimits } from '../model/webhook.ts';

/** Brings the webhook's backlog in line with the leader's settings, and reports the events that were lost. */
export class WebhookController {
  readonly #context: Context;
  readonly #decisions: Decisions;
  #nextLossReportMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, decisions: Decisions) {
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
    if (isDue) this.#propose({ kind: 'webhookSet', level: wanted });
    if (!hasLoss || nowMs < this.#nextLossReportMs) return;
    this.#nextLossReportMs = nowMs + webhookLimits.lossReportPauseMs;
    this.#propose({ kind: 'webhookLossReport' });
  }

  #propose(command: WebhookCommand): void {
    this.#decisions.proposeOnce('webhook', command.kind, command);
  }
}
