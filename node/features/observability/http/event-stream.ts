import type { ServerResponse } from 'node:http';
import { reportJson } from '../../../http/json/report-json.ts';
import { toSafeJson } from '../../../http/json/views.ts';
import { eventText, resumableGreeting, SseWriter } from '../../../http/streams/sse.ts';
import type { Report } from '../../../kernel/interface/effect.ts';
import { errors } from '../../../kernel/model/errors.ts';
import type { EventLevel } from '../../../kernel/model/event-codes.ts';
import { modules } from '../../../modules.ts';

/** The source of the reports that `EventStream` sends. */
export interface ReportSource {
  /**
   * Returns the stored reports after log index `index`, oldest first; 0 means all. Reports that only this node saw
   * (index 0) are included if they came after the last report up to `index`.
   */
  since(index: number): Report[];
  /** Calls `listener` with every report from now on, until the function that it returns is called. */
  subscribe(listener: (report: Report) => void): () => void;
  /** Number of events of each kind since the start of this node. */
  counts(): ReadonlyMap<string, number>;
}

export interface EventStreamLimits {
  subscribersMax: number;
  /** A comment goes out this often, so that a client knows within seconds that the node is paused or gone. */
  heartbeatMs: number;
  /** The most reports that wait for a slow reader, in addition to those that were stored when it connected. */
  queueMax: number;
}

/** The options of a subscriber. */
export interface SubscriberOptions {
  since: number;
  level: EventLevel;
  /**
   * Whether events carry their kind as name. Without names, `onmessage` of a browser's `EventSource` receives them all.
   */
  isNamed: boolean;
  /** Whether the subscriber's token has expired or was revoked, or its key retired. */
  isWithdrawn(): boolean;
}

export const eventStreamLimits: EventStreamLimits = { subscribersMax: 64, heartbeatMs: 1_000, queueMax: 1_000 };

/** Sends reports to all subscribers as server-sent events. */
export class EventStream {
  readonly #reports: ReportSource;
  readonly #limits: EventStreamLimits;
  readonly #subscribers = new Set<SseWriter>();

  constructor(reports: ReportSource, limits: EventStreamLimits) {
    this.#reports = reports;
    this.#limits = limits;
  }

  get followers(): number {
    return this.#subscribers.size;
  }

  /** Throws `backlogFull` if the limit of subscribers is reached. Call it before the response is hijacked. */
  admit(): void {
    const { subscribersMax } = this.#limits;
    if (this.#subscribers.size < subscribersMax) return;
    throw errors.backlogFull({ what: 'followers of the events at this node', max: subscribersMax });
  }

  /**
   * Sends the stored reports after log index `since`, then new ones, until either side closes the connection or the
   * token is withdrawn. Reports below the wanted level are left out.
   */
  follow(response: ServerResponse, headers: Record<string, string>, wanted: SubscriberOptions): void {
    const { heartbeatMs, queueMax } = this.#limits;
    const { since, level } = wanted;
    const writer = new SseWriter(response, headers, {
      heartbeatMs,
      stalledMsMax: beatsBlockedMax * heartbeatMs,
      // An expiry and a revocation in a snapshot have no event, and a node may drop a key only after its retirement's event.
      onBeat: () => wanted.isWithdrawn() && writer.end(),
      onClose: () => {
        unsubscribe();
        this.#subscribers.delete(writer);
      },
    });
    const stored = this.#reports.since(since).filter(({ kind }) => modules.isAtLeast(kind, level));
    const subscriber = new Subscriber(writer, wanted, stored, queueMax);
    const unsubscribe = this.#reports.subscribe((report) => {
      // No event says why, since clients take every event for a report. They learn it when they reconnect.
      if (wanted.isWithdrawn()) writer.end();
      else if (modules.isAtLeast(report.kind, level)) subscriber.offer(report);
    });
    this.#subscribers.add(writer);
    response.on('drain', () => subscriber.pump());
    writer.write(resumableGreeting);
    subscriber.pump();
  }

  close(): void {
    for (const writer of this.#subscribers) writer.end();
  }
}

/** A subscriber that reads nothing for this many heartbeats is disconnected. */
const beatsBlockedMax = 30;

/**
 * One subscriber. Its queue is bounded, and a subscriber that does not keep up is disconnected. It can resume at any
 * node.
 */
class Subscriber {
  readonly #writer: SseWriter;
  readonly #queueMax: number;
  readonly #isNamed: boolean;
  #queue: Report[];
  #sentCount = 0;
  #lastIndex: number;
  /** Number of the subscriber's first report that only this node saw. It gets all later ones as well. */
  #firstNumber: number | undefined;

  constructor(writer: SseWriter, { since, isNamed }: SubscriberOptions, stored: Report[], queueMax: number) {
    this.#writer = writer;
    this.#isNamed = isNamed;
    this.#lastIndex = since;
    this.#firstNumber = stored.find(({ index }) => index === 0)?.number;
    this.#queue = stored;
    this.#queueMax = stored.length + queueMax;
  }

  offer(report: Report): void {
    if (report.index === 0) this.#firstNumber ??= report.number;
    // The log's copy is new only to a subscriber that resumed behind a report which the copy replaces.
    if (report.replaces?.every((number) => number >= (this.#firstNumber ?? Number.POSITIVE_INFINITY))) return;
    if (this.#queue.length - this.#sentCount >= this.#queueMax) {
      this.#writer.destroy();
      return;
    }
    this.#queue.push(report);
    this.pump();
  }

  pump(): void {
    while (!this.#writer.isBlocked && this.#sentCount < this.#queue.length) {
      const report = this.#queue[this.#sentCount++];
      if (report !== undefined && this.#isNew(report)) this.#writer.write(toEvent(report, this.#isNamed));
    }
    if (this.#sentCount === this.#queue.length) {
      this.#queue = [];
      this.#sentCount = 0;
    }
  }

  /**
   * Whether a report is new to the subscriber. After a reconnect to a node that lags behind, some reports are known
   * already.
   */
  #isNew({ index }: Report): boolean {
    if (index > 0 && index <= this.#lastIndex) return false;
    this.#lastIndex = Math.max(this.#lastIndex, index);
    return true;
  }
}

/**
 * Formats a report as an event. Reports that only this node saw have no id, so a client resumes after the last report
 * that all nodes agree on.
 */
function toEvent(report: Report, isNamed: boolean): string {
  return eventText(toSafeJson(reportJson(report)), isNamed ? report.kind : undefined, report.index || undefined);
}
