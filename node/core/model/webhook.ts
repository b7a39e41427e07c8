import type { EventLevel } from './event-codes.ts';

export const webhookLimits = {
  /** An event that the receiver has not accepted this long after it happened is given up, ms. */
  retryForMs: 24 * 3_600_000,
  /** Size of the backlog. Every node has it in memory, and every snapshot contains it. */
  eventsMax: 10_000,
  charactersMax: 4_000_000,
  /** Number of events that the sender gets at a time. */
  batchMax: 100,
  /** Pause between two reports of lost events, ms. */
  lossReportPauseMs: 60_000,
} as const;

/** How far the sender has got. */
export interface WebhookProgress {
  /** Log index of the last event that the sender is done with; 0: none. */
  through: number;
  /** Whether that event was given up. The receiver has accepted those before it. */
  isGivenUp: boolean;
}

export type WebhookCommand =
  /** Keeps the events from this level on; without a level, keeps none and discards the backlog. */
  | { kind: 'webhookSet'; level?: EventLevel | undefined }
  | ({ kind: 'webhookProgress' } & WebhookProgress)
  /** Makes one event of all losses since the last such command. */
  | { kind: 'webhookLossReport' };
