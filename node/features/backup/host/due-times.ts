import { Cron } from 'croner';
import type { ScheduledBackups } from '../state.ts';

function checkTimeZone(timeZone: string): void {
  try {
    new Intl.DateTimeFormat('en', { timeZone }).format(0);
  } catch {
    throw new Error(`"${timeZone}" is no time zone, such as Europe/Berlin`);
  }
}

/**
 * The time of the schedule that is to get the next backup, ms since 1970; undefined if there is none. Of the times that
 * were missed only the last counts. Throws for a malformed expression or an unknown time zone.
 */
export function dueMsOf(
  { schedule: { when }, setMs, doneThroughMs }: Pick<ScheduledBackups, 'schedule' | 'setMs' | 'doneThroughMs'>,
  nowMs: number,
): number | undefined {
  if ('everyMs' in when) {
    const passed = (untilMs: number): number => Math.floor((untilMs - setMs) / when.everyMs);
    return setMs + Math.max(passed(doneThroughMs) + 1, passed(nowMs)) * when.everyMs;
  }
  // Croner would take a text with a colon for a single date.
  if (when.cron.includes(':')) throw new Error('a cron expression has five fields');
  checkTimeZone(when.timeZone);
  const cron = new Cron(when.cron, { timezone: when.timeZone, mode: '5-part' });
  const nextMs = cron.nextRun(new Date(doneThroughMs))?.getTime();
  if (nextMs === undefined || nextMs > nowMs) return nextMs;
  return Math.max(nextMs, cron.previousRuns(1, new Date(nowMs))[0]?.getTime() ?? 0);
}
