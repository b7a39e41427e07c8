import type { Registry } from '../../kernel/registry.ts';
import type { Report } from '../interface/effect.ts';
import { limits } from '../model/settings.ts';

const recovered = 'clusterRecovered';

/**
 * The events that outlive the compacted log: members, voters, drains, recoveries and tokens. The oldest report is evicted
 * first, and those of cluster recoveries last.
 */
export class EventHistory {
  #reports: Report[] = [];
  readonly #modules: Registry;

  constructor(modules: Registry) {
    this.#modules = modules;
  }

  get reports(): readonly Report[] {
    return this.#reports;
  }

  /** Adds a report if its event `outlivesLog`. */
  add(report: Report): void {
    if (!this.#modules.events.get(report.kind)?.outlivesLog) return;
    const isLong = JSON.stringify(report.details).length > limits.eventDetailsMax;
    this.#reports.push(isLong ? { ...report, details: {} } : report);
    if (this.#reports.length <= limits.historyMax) return;
    const oldest = this.#reports.findIndex(({ kind }) => kind !== recovered);
    this.#reports.splice(Math.max(0, oldest), 1);
  }

  load(reports: readonly Report[]): void {
    this.#reports = [...reports];
  }
}
