const dayMs = 86_400_000;
const isLeap = (year: number): boolean => year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
const twoDigits = (value: number): string => String(Math.floor(value)).padStart(2, '0');

/** A time of the wall clock, ms since 1970, as in ISO 8601, to the second. The core may not use `Date`, the clock. */
export function timeText(wallMs: number): string {
  const ms = Math.max(0, wallMs);
  let day = Math.floor(ms / dayMs);
  let year = 1970;
  for (; day >= (isLeap(year) ? 366 : 365); year++) day -= isLeap(year) ? 366 : 365;
  const lengths = [31, isLeap(year) ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
  let month = 0;
  for (; day >= (lengths[month] as number); month++) day -= lengths[month] as number;
  const seconds = (ms % dayMs) / 1_000;
  const time = [seconds / 3_600, (seconds / 60) % 60, seconds % 60].map(twoDigits).join(':');
  return `${year}-${twoDigits(month + 1)}-${twoDigits(day + 1)}T${time}Z`;
}
