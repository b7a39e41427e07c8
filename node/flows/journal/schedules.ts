import { timeText } from '../../core/primitives/time-text.ts';
import { flowLimits } from '../model/limits.ts';
import { type Manifest, type Schedule, settingsOf } from '../model/manifest.ts';
import { lastTime, nextTime } from '../model/schedule.ts';
import type { Journal } from './journal.ts';

/** A time that fires later than this was missed. */
const lateMsMax = 60_000;

const nameOf = ({ cron, timeZone = 'UTC' }: Schedule): string => `${cron} ${timeZone}`;

/**
 * Starts the runs of schedules. The cursor moves in the step that starts the run, so each time fires once. Every agent
 * of the type moves a cursor of its own, and only the oldest starts runs: so the next one takes over when it is deleted.
 */
export class Schedules {
  readonly #journal: Journal;
  readonly #manifest: Manifest;
  readonly #isOldest: () => boolean;
  /** Unknown until the first `fire`. */
  #nextMs: number;

  constructor(journal: Journal, manifest: Manifest, isOldest: () => boolean) {
    this.#journal = journal;
    this.#manifest = manifest;
    this.#isOldest = isOldest;
    this.#nextMs = 0;
  }

  get nextMs(): number {
    return this.#nextMs;
  }

  fire(): void {
    const journal = this.#journal;
    const nowMs = journal.nowMs();
    if (nowMs < this.#nextMs) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    const { flows, code } = this.#manifest;
    // A schedule that a later version brings back has missed nothing.
    for (const { flow, schedule } of [...journal.cursors.values()]) {
      const isKept = flows.some(({ name, schedule }) => name === flow && schedule !== undefined);
      if (!isKept && schedule !== '') journal.writeCursor({ flow, schedule: '', throughMs: nowMs });
    }
    for (const { name: flow, schedule, ...settings } of flows) {
      if (schedule === undefined) continue;
      const cursor = journal.cursors.get(flow);
      const isNew = cursor?.schedule !== nameOf(schedule);
      const dueMs = isNew ? undefined : lastTime(schedule, cursor.throughMs, nowMs);
      // The clock of this host may be behind that of the one before.
      const throughMs = isNew ? Math.max(nowMs, cursor?.throughMs ?? 0) : (dueMs ?? cursor.throughMs);
      if (isNew || dueMs !== undefined) journal.writeCursor({ flow, schedule: nameOf(schedule), throughMs });
      this.#nextMs = Math.min(this.#nextMs, nextTime(schedule, throughMs) ?? Number.POSITIVE_INFINITY);
      if (dueMs === undefined || (schedule.missed === 'skip' && nowMs - dueMs > lateMsMax)) continue;
      const id = `${flow.slice(0, 100)}:${timeText(dueMs)}`;
      if (!this.#isOldest() || journal.runs.has(id) || journal.unfinishedBytes > flowLimits.unfinishedBytesMax)
        continue;
      journal.startRun({ id, flow, code, input: schedule.input, by: 'schedule', ...settingsOf(settings) });
    }
  }
}
