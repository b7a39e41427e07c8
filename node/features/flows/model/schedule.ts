import { CronDate, CronPattern } from 'croner';
import type { Schedule } from './manifest.ts';

/**
 * The times of a cron expression in a time zone, by the rules of Vixie cron (docs/build/flows.md). Croner only finds the
 * next reading of a clock that matches. Its own rules for changes of the clocks are others, and its `Cron` reads the time.
 */

type When = Pick<Schedule, 'cron' | 'timeZone'>;

interface Times {
  pattern: CronPattern;
  /** As `Temporal` names it. */
  zone: string;
  /** The expression names times of day: none of the fields for second, minute and hour begins with a wildcard. */
  isFixed: boolean;
}

const secondMs = 1_000;
/** No zone changes its clocks twice within this time, or by as much. */
const nearMs = 2 * 86_400_000;
/** An expression whose times fall into a gap year after year takes three rounds for each year. */
const roundsMax = 100;
const shownLengthMax = 100;
const fieldNames: Readonly<Record<string, string>> = { day: 'day of the month', dayOfWeek: 'day of the week' };

const shown = (text: string): string => JSON.stringify(text.slice(0, shownLengthMax));

function patternOf(cron: string): CronPattern {
  try {
    return new CronPattern(cron, undefined, { mode: '5-or-6-parts' });
  } catch (error) {
    const { field, value } = error as { field?: string; value?: string };
    const why = field ? `its ${fieldNames[field] ?? field} cannot be ${shown(value ?? '')}` : 'it needs five fields';
    throw new RangeError(
      `${shown(cron)} is no cron expression: ${why}. Write minute, hour, day, month and weekday, as in "0 7 * * MON-FRI"`,
    );
  }
}

/** Throws a `RangeError` for an unknown name. Only `Intl` knows aliases such as `PST`, which stored schedules may have. */
function zoneOf(name: string): string {
  try {
    return clockAt(name, 0).timeZoneId;
  } catch {
    return clockAt(new Intl.DateTimeFormat('en', { timeZone: name }).resolvedOptions().timeZone, 0).timeZoneId;
  }
}

const clockAt = (zone: string, atMs: number): Temporal.ZonedDateTime =>
  new Temporal.ZonedDateTime(BigInt(atMs) * 1_000_000n, zone);

/** How far the clocks of a zone are ahead of UTC, ms. */
const offsetAt = (zone: string, atMs: number): number => clockAt(zone, atMs).offsetNanoseconds / 1e6;

/** The first instant after `atMs` at which a zone has another offset. */
const changeAfter = (zone: string, atMs: number): number =>
  clockAt(zone, atMs).getTimeZoneTransition('next')?.epochMilliseconds ?? Number.POSITIVE_INFINITY;

function timesOf({ cron, timeZone = 'UTC' }: When): Times {
  const pattern = patternOf(cron);
  // `pattern.pattern` has the fields of a name such as `@daily`.
  const timeFields = pattern.pattern.trim().split(/\s+/).slice(0, -3);
  try {
    return { pattern, zone: zoneOf(timeZone), isFixed: !timeFields.some((field) => /^[*?]/.test(field)) };
  } catch {
    throw new RangeError(`${shown(timeZone)} is no time zone. Write an IANA name, such as "Europe/Berlin"`);
  }
}

/** The first reading of a clock from `fromMs` on that matches. A reading is counted like an instant in UTC. */
const firstReading = (pattern: CronPattern, fromMs: number): number | undefined =>
  new CronDate(new Date(fromMs - secondMs), 0).increment(pattern, {}, false)?.getTime();

/** The first reading that may fire at `atMs` or later. */
function openReading({ zone, isFixed }: Times, atMs: number): number {
  const offset = offsetAt(zone, atMs);
  const before = isFixed ? offsetAt(zone, atMs - nearMs) : offset;
  if (before === offset) return atMs + offset;
  const changeMs = changeAfter(zone, atMs - nearMs);
  // Readings that come a second time have fired. Those that are left out fire at the change.
  if (before > offset) return Math.max(atMs + offset, changeMs + before);
  return atMs + (atMs === changeMs ? before : offset);
}

function firstAfter(times: Times, afterMs: number): number | undefined {
  const { pattern, zone } = times;
  let atMs = (Math.floor(afterMs / secondMs) + 1) * secondMs;
  for (let round = 0; round < roundsMax; round++) {
    const reading = firstReading(pattern, openReading(times, atMs));
    if (reading === undefined) return undefined;
    const offset = offsetAt(zone, atMs);
    const dueMs = Math.max(atMs, reading - offset);
    const untilMs = Math.min(dueMs, atMs + nearMs);
    if (offsetAt(zone, untilMs) !== offset) atMs = changeAfter(zone, atMs);
    else if (untilMs === dueMs) return dueMs;
    else atMs = Math.max(untilMs, dueMs - nearMs);
  }
  return undefined;
}

/** The first time of a schedule after `afterMs`; undefined if there is none. Throws for an invalid schedule. */
export const nextTime = (schedule: When, afterMs: number): number | undefined => firstAfter(timesOf(schedule), afterMs);

/** Says what is wrong with the expression or the time zone. */
export function whatIsWrongWithSchedule(schedule: When, nowMs: number): string | undefined {
  try {
    return nextTime(schedule, nowMs) === undefined ? `${shown(schedule.cron)} names no time in the future` : undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/** The last time of a schedule in (`afterMs`, `untilMs`]. The search halves the span, which may hold millions of times. */
export function lastTime(schedule: When, afterMs: number, untilMs: number): number | undefined {
  const times = timesOf(schedule);
  let last: number | undefined;
  for (let low = afterMs, high = untilMs, round = 0; low < high; round++) {
    // Two rounds settle the usual case of one time.
    const from = round < 2 ? low : Math.floor((low + high) / 2);
    const next = firstAfter(times, from);
    if (next !== undefined && next <= untilMs) last = low = next;
    else high = from;
  }
  return last;
}
