import { Cron } from 'croner';
import type { Schedule } from './manifest.ts';

const cronOf = ({ cron, timeZone = 'UTC' }: Schedule): Cron => new Cron(cron, { timezone: timeZone });

/** The first time of a schedule after `afterMs`; undefined if there is none. Throws for an invalid schedule. */
export function nextTime(schedule: Schedule, afterMs: number): number | undefined {
  return cronOf(schedule).nextRun(new Date(afterMs))?.getTime();
}

/** Says what is wrong with the expression or the time zone. */
export function whatIsWrongWithSchedule(schedule: Schedule, nowMs: number): string | undefined {
  try {
    return nextTime(schedule, nowMs) === undefined ? `"${schedule.cron}" names no time in the future` : undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/** The last time of a schedule in (`afterMs`, `untilMs`]. The search halves the span, which may hold millions of times. */
export function lastTime(schedule: Schedule, afterMs: number, untilMs: number): number | undefined {
  let last: number | undefined;
  for (let low = afterMs, high = untilMs, round = 0; low < high; round++) {
    // Two rounds settle the usual case of one time.
    const from = round < 2 ? low : Math.floor((low + high) / 2);
    const next = nextTime(schedule, from);
    if (next !== undefined && next <= untilMs) last = low = next;
    else high = from;
  }
  return last;
}
