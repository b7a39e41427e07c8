import type { Logger } from 'pino';
import type { Report } from '../../../kernel/interface/effect.ts';
import { modules } from '../../../modules.ts';

/** Number of events that a node keeps in memory. */
export const reportsMaxDefault = 10_000;
/**
 * Frequent events, such as changes of keys, have a limit of their own: they must not displace the reports about nodes and
 * agents.
 */
const frequentReportsMaxDefault = 1_000;

/** A report with its position in the order of arrival. */
interface Seen {
  at: number;
  report: Report;
}

/** The latest reports of one kind, in a ring buffer. */
class Ring {
  readonly #max: number;
  readonly #ring: Seen[] = [];
  /** Index of the oldest report once the buffer is full. */
  #oldest = 0;

  constructor(max: number) {
    this.#max = max;
  }

  push(seen: Seen): void {
    if (this.#ring.length < this.#max) this.#ring.push(seen);
    else {
      this.#ring[this.#oldest] = seen;
      this.#oldest = (this.#oldest + 1) % this.#max;
    }
  }

  /** Removes the reports with these numbers that only this node saw. */
  remove(numbers: ReadonlySet<number>): void {
    const kept = this.inOrder().filter(({ report: { index, number } }) => index > 0 || !numbers.has(number ?? 0));
    this.#ring.splice(0, this.#ring.length, ...kept);
    this.#oldest = 0;
  }

  inOrder(): Seen[] {
    return [...this.#ring.slice(this.#oldest), ...this.#ring.slice(0, this.#oldest)];
  }
}

/** The latest reports of this node, in order of arrival: the `ReportSource` of the routes. */
export class ReportLog {
  readonly #reports: Ring;
  readonly #frequentReports: Ring;
  readonly #listeners = new Set<(report: Report) => void>();
  readonly #counts = new Map<string, number>();
  #count = 0;

  constructor(reportsMax = reportsMaxDefault, frequentReportsMax = frequentReportsMaxDefault) {
    this.#reports = new Ring(reportsMax);
    this.#frequentReports = new Ring(frequentReportsMax);
  }

  append(report: Report): void {
    const ring = modules.isFrequentEvent(report.kind) ? this.#frequentReports : this.#reports;
    if (report.replaces !== undefined) ring.remove(new Set(report.replaces));
    ring.push({ at: this.#count, report });
    this.#count += 1;
    // A report that replaces others was counted when this node first saw the event.
    const isNew = report.replaces === undefined && !report.isHistory;
    if (isNew) this.#counts.set(report.kind, (this.#counts.get(report.kind) ?? 0) + 1);
    if (this.#listeners.size > 0) for (const listener of [...this.#listeners]) listener(report);
  }

  since(index: number): Report[] {
    const both = [...this.#reports.inOrder(), ...this.#frequentReports.inOrder()];
    const inOrder = both.sort((a, b) => a.at - b.at).map(({ report }) => report);
    if (index <= 0) return inOrder;
    return inOrder.slice(inOrder.findLastIndex((report) => report.index > 0 && report.index <= index) + 1);
  }

  counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  subscribe(listener: (report: Report) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/** Logs an event. An event from before this start was logged then, or is old, so it gets the level `debug`. */
export function logReport(
  { kind, index, atMs, text, details, replaces, isHistory = false }: Report,
  log: Logger,
): void {
  // Frequent events are read from the event stream. A report that replaces one of this node was logged already.
  if (modules.isFrequentEvent(kind) || replaces !== undefined) return;
  const at = { at_ms: atMs > 0 ? atMs : null, ...(isHistory && { history: true }) };
  log[isHistory ? 'debug' : modules.levelOf(kind)]({ kind, index, ...at, ...details }, text);
}
