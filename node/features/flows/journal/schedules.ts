import { timeText } from '../../../lib/text.ts';
import { type FlowSpec, type Manifest, type Schedule, settingsOf } from '../model/manifest.ts';
import { lastTime, nextTime, whatIsWrongWithSchedule } from '../model/schedule.ts';
import type { Journal } from './journal.ts';

/** A time that fires later than this was missed. */
export const lateMsMax = 60_000;
const roomRetryMs = 10_000;

const nameOf = ({ cron, timeZone = 'UTC' }: Schedule): string => `${cron} ${timeZone}`;

interface ScheduleHost {
  isOldest(): boolean;
  /** A closed agent starts no run. If its deletion is called off, its timer fires late. */
  isClosed(): boolean;
  /** Adds a line to the agent's output. */
  print(line: string): void;
  /** As in `FlowPorts`. */
  fullDisk?(): string | undefined;
  delayed?(run: { flow: string; run: string; node: string }): void;
}

/**
 * Starts the runs of schedules. The cursor moves in the step that starts the run, so each time fires once. Every agent
 * of the type moves a cursor of its own, and only the oldest starts runs: so the next one takes over when it is deleted.
 */
export class Schedules {
  readonly #journal: Journal;
  readonly #manifest: Manifest;
  readonly #host: ScheduleHost;
  /** The flows whose schedule this node cannot evaluate. Their cursors stay, so another host finds the times missed. */
  readonly #unusable = new Set<string>();
  /** By flow, the last run that was reported to wait for room. */
  readonly #delayed = new Map<string, string>();
  /** Unknown until the first `fire`. */
  #nextMs = 0;

  constructor(journal: Journal, manifest: Manifest, host: ScheduleHost) {
    this.#journal = journal;
    this.#manifest = manifest;
    this.#host = host;
    for (const { name, schedule } of manifest.flows) {
      // The node that accepted the schedule may have a later release, or know more time zones.
      const wrong = schedule && whatIsWrongWithSchedule(schedule, journal.nowMs());
      if (wrong === undefined) continue;
      this.#unusable.add(name);
      host.print(`The schedule of the flow "${name}" does not fire on this node: ${wrong}.`);
    }
  }

  get nextMs(): number {
    return this.#nextMs;
  }

  fire(): void {
    const journal = this.#journal;
    const nowMs = journal.nowMs();
    if (nowMs < this.#nextMs || this.#host.isClosed()) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    const { flows } = this.#manifest;
    // A schedule that a later version brings back has missed nothing.
    for (const { flow, schedule } of [...journal.cursors.values()]) {
      const isKept = flows.some(({ name, schedule }) => name === flow && schedule !== undefined);
      if (!isKept && schedule !== '') journal.writeCursor({ flow, schedule: '', throughMs: nowMs });
    }
    for (const spec of flows) if (spec.schedule !== undefined) this.#fire(spec, spec.schedule, nowMs);
  }

  #fire({ name: flow, ...settings }: FlowSpec, schedule: Schedule, nowMs: number): void {
    const journal = this.#journal;
    const cursor = journal.cursors.get(flow);
    const isNew = cursor?.schedule !== nameOf(schedule);
    // The clock of this host may be behind that of the one before.
    const fromMs = isNew ? Math.max(nowMs, cursor?.throughMs ?? 0) : cursor.throughMs;
    if (isNew) journal.writeCursor({ flow, schedule: nameOf(schedule), throughMs: fromMs });
    if (this.#unusable.has(flow)) return;
    const dueMs = lastTime(schedule, fromMs, nowMs);
    this.#nextMs = Math.min(this.#nextMs, nextTime(schedule, dueMs ?? fromMs) ?? Number.POSITIVE_INFINITY);
    if (dueMs === undefined) return;
    const id = `${flow.slice(0, 100)}:${timeText(dueMs)}`;
    const isSkipped = schedule.missed === 'skip' && nowMs - dueMs > lateMsMax;
    const starts = this.#host.isOldest() && !journal.runs.has(id) && !isSkipped;
    const full = starts ? this.#host.fullDisk?.() : undefined;
    if (full !== undefined) return this.#delay({ flow, run: id, node: full }, nowMs);
    journal.writeCursor({ flow, schedule: nameOf(schedule), throughMs: dueMs });
    const { code } = this.#manifest;
    if (starts) journal.startRun({ id, flow, code, input: schedule.input, by: 'schedule', ...settingsOf(settings) });
  }

  /** A scheduled run is new work. The cursor stays, so a time without room counts as an outage. */
  #delay(delayed: { flow: string; run: string; node: string }, nowMs: number): void {
    this.#nextMs = Math.min(this.#nextMs, nowMs + roomRetryMs);
    if (this.#delayed.get(delayed.flow) !== delayed.run) this.#host.delayed?.(delayed);
    this.#delayed.set(delayed.flow, delayed.run);
  }
}
