import type { Registry } from '../../kernel/registry.ts';
import type { Report } from '../interface/effect.ts';
import { limits } from '../model/settings.ts';

const recovered = 'clusterRecovered';
const rare: ReadonlySet<string> = new Set([
  recovered,
  'votersChanged',
  'memberJoined',
  'memberDead',
  'memberLeft',
  'memberRemoved',
  'membersForgotten',
  'invitationCreated',
  'invitationRedeemed',
  'invitationWithdrawn',
  'drainBegun',
  'drainUndone',
  'drainDone',
  'agentRecovered',
  'indexRaised',
  'restoreBegun',
  'clusterRestored',
  'accessRestored',
  'restoreResumed',
  'restoreAbandoned',
  'logVersionRaised',
  'timeoutsChanged',
  'keyRotated',
  'keysRetired',
]);

/**
 * The history of the cluster itself, which outlives the compacted log: members, voters, drains, recoveries and tokens. When it
 * is full, the oldest reports are removed first, and those of cluster recoveries last.
 */
export class Audit {
  #reports: Report[] = [];
  readonly #modules: Registry;

  constructor(modules: Registry) {
    this.#modules = modules;
  }

  get reports(): readonly Report[] {
    return this.#reports;
  }

  /** Adds a report if the audit keeps its kind. */
  add(report: Report): void {
    if (!rare.has(report.kind) && !this.#modules.events.get(report.kind)?.outlivesLog) return;
    const isLong = JSON.stringify(report.details).length > limits.auditDetailsMax;
    this.#reports.push(isLong ? { ...report, details: {} } : report);
    if (this.#reports.length <= limits.auditMax) return;
    const oldest = this.#reports.findIndex(({ kind }) => kind !== recovered);
    this.#reports.splice(Math.max(0, oldest), 1);
  }

  load(reports: readonly Report[]): void {
    this.#reports = [...reports];
  }
}
