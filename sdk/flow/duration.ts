import type { Duration } from './flow.ts';

const units: readonly [RegExp, number][] = [
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];
const part = /\s*(\d+(?:\.\d+)?)\s*([a-z]+)[\s,]*/y;
/** A hundred years. */
const msMax = 36_525 * 86_400_000;

/** The milliseconds of a text such as `90s`, `1.5 hours` or `1h 30m`; `NaN` for any other text. */
export function readDuration(given: string): number {
  const text = given.toLowerCase();
  let ms = 0;
  part.lastIndex = 0;
  do {
    const [, amount, unit = ''] = part.exec(text) ?? [];
    ms += Number(amount) * (units.find(([name]) => name.test(unit))?.[1] ?? Number.NaN);
  } while (part.lastIndex < text.length && !Number.isNaN(ms));
  return ms;
}

/** Whole milliseconds. Throws a `TypeError` for anything that is no duration. */
export function msOf(duration: Duration): number {
  const ms = typeof duration === 'string' ? readDuration(duration) : duration;
  if (typeof ms === 'number' && ms >= 0 && ms <= msMax) return Math.round(ms);
  throw new TypeError(`"${duration}" is not a duration. Write milliseconds, or a text such as "90 s" or "3 days".`);
}
