import type { Report } from '../../kernel/interface/effect.ts';
import { type EventLevel, eventLevels } from '../../kernel/model/event-codes.ts';
import type { Slice } from '../../kernel/registry.ts';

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

/** An undelivered event. `json` gives it a size, and shares no object with records that change later. */
interface Waiting {
  index: number;
  atMs: number;
  kind: string;
  json: string;
}

/** Events that will never be delivered, and that no event has reported yet. */
export interface WebhookLoss {
  expired: number;
  displaced: number;
  firstIndex: number;
  lastIndex: number;
}

/** The backlog as a snapshot has it. */
export interface StoredBacklog {
  level: EventLevel | undefined;
  waiting: readonly Waiting[];
  latestMs: number;
  loss: WebhookLoss | undefined;
}

/** This event displaces no other, and its own loss does not count: either would cause the next one, for ever. */
const lossReport = 'webhookEventsLost';

/**
 * The events that the webhook's receiver has not accepted yet, oldest first. They are part of the replicated state, so
 * they outlive the leader, restarts and the compaction of the log. No decision depends on them.
 *
 * With only a position in the log, a compaction would lose events, or the receiver would decide how long the log grows.
 */
export class WebhookBacklog implements Slice {
  #level: EventLevel | undefined;
  #waiting: Waiting[] = [];
  #characters = 0;
  /** Time of the latest event that had one. Leaders of the first release give their elections no time. */
  #latestMs = 0;
  #loss: WebhookLoss | undefined;

  /** The lowest level of the events that are kept; undefined while the cluster has no webhook. */
  get level(): EventLevel | undefined {
    return this.#level;
  }

  get size(): number {
    return this.#waiting.length;
  }

  /** Time of the first event that waits, ms since 1970. */
  get oldestMs(): number | undefined {
    return this.#waiting[0]?.atMs;
  }

  get hasLoss(): boolean {
    return this.#loss !== undefined;
  }

  first(count: number): Report[] {
    return this.#waiting.slice(0, count).map(({ json }) => JSON.parse(json) as Report);
  }

  /** Adds an event of the log, if the webhook wants it. When the backlog is full, its oldest events are lost. */
  add(report: Report, level: EventLevel): void {
    const { index, kind, text, details } = report;
    // A failing receiver cannot be told that it fails.
    if (this.#level === undefined || kind === 'webhookFailing') return;
    const atMs = report.atMs || this.#latestMs;
    this.#latestMs = atMs;
    if (eventLevels.indexOf(level) < eventLevels.indexOf(this.#level)) return;
    const json = JSON.stringify({ index, atMs, kind, text, details });
    this.#waiting.push({ index, atMs, kind, json });
    this.#characters += json.length;
    if (kind === lossReport) return;
    const { eventsMax, charactersMax } = webhookLimits;
    while (this.#waiting.length > eventsMax || this.#characters > charactersMax) this.#remove(1, 'displaced');
  }

  setLevel(level: EventLevel | undefined): void {
    this.#level = level;
    if (level === undefined) this.#remove(this.#waiting.length, 'expired');
  }

  /** Removes what the sender is done with. Progress that is repeated or late changes nothing. */
  advance({ through, isGivenUp }: WebhookProgress): void {
    const before = this.#waiting.findIndex(({ index }) => index >= through);
    this.#remove(before === -1 ? this.#waiting.length : before);
    if (this.#waiting[0]?.index === through) this.#remove(1, isGivenUp ? 'expired' : undefined);
  }

  takeLoss(): WebhookLoss | undefined {
    const loss = this.#loss;
    this.#loss = undefined;
    return loss;
  }

  #remove(count: number, lostAs?: 'expired' | 'displaced'): void {
    for (const { index, kind, json } of this.#waiting.splice(0, count)) {
      this.#characters -= json.length;
      if (lostAs === undefined || kind === lossReport) continue;
      this.#loss ??= { expired: 0, displaced: 0, firstIndex: index, lastIndex: index };
      this.#loss[lostAs] += 1;
      this.#loss.lastIndex = index;
    }
  }

  /** Undefined in a cluster without a webhook. */
  encode(): StoredBacklog | undefined {
    if (this.#level === undefined && this.#loss === undefined) return undefined;
    return { level: this.#level, waiting: this.#waiting, latestMs: this.#latestMs, loss: this.#loss };
  }

  load(stored: StoredBacklog | undefined): void {
    this.#level = stored?.level;
    this.#waiting = [...(stored?.waiting ?? [])];
    this.#characters = this.#waiting.reduce((sum, { json }) => sum + json.length, 0);
    this.#latestMs = stored?.latestMs ?? 0;
    this.#loss = stored?.loss;
  }
}
