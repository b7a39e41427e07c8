import type { Report } from '../../kernel/interface/effect.ts';
import { modules } from '../../modules.ts';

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

const reportsMaxDefault = 10_000;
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

/** The latest reports of this node, in order of arrival. */
export class ReportLog implements ReportSource {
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
