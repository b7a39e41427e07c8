import type { Scale } from './scale.ts';

export interface Tick {
  atMs: number;
  label: string;
}

/** How times are written, and which of them are round. */
export interface Clock {
  /** A time, with the precision that steps of `stepMs` need. */
  time(atMs: number, stepMs: number): string;
  /** A time that is clear without the axis beside it. */
  exact(atMs: number): string;
  duration(ms: number): string;
  range(fromMs: number, toMs: number): string;
  /** Round times within the visible part of the history, with room for their labels. */
  ticks(scale: Scale): Tick[];
}

const decimalsMax = 6;
const secondMs = 1_000;
const minuteMs = 60 * secondMs;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;

/** Formats a time or a duration in seconds, with the precision that steps of `stepMs` need. */
export function formatMs(ms: number, stepMs: number): string {
  const decimals = Math.min(decimalsMax, Math.max(0, 3 - Math.floor(Math.log10(stepMs) + 1e-9)));
  const text = (ms / 1000).toFixed(decimals);
  return `${Number(text) === 0 ? text.replace('-', '') : text} s`;
}

/** The smallest number of the series 1, 2, 5, 10, 20 … that is at least `least`. */
function decimalStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least));
  return power * ([1, 2, 5].find((step) => step * power >= least * (1 - 1e-9)) ?? 10);
}

/** The visible times that are a multiple of `stepMs` after `zeroMs`. */
function multiples(scale: Scale, stepMs: number, zeroMs: number): number[] {
  const first = Math.ceil((Math.max(scale.fromMs, scale.startMs) - zeroMs) / stepMs);
  const last = Math.floor((Math.min(scale.toMs, scale.endMs) - zeroMs) / stepMs + 1e-9);
  return Array.from({ length: Math.max(0, last - first + 1) }, (_, index) => zeroMs + (first + index) * stepMs);
}

/** Minimum distance between two ticks, in px. */
const tickSpacingPx = 84;

/** Seconds since the start of a run. */
export const elapsedClock: Clock = {
  time: formatMs,
  exact: (atMs) => formatMs(atMs, 1),
  duration: (ms) => formatMs(ms, 1),
  range(fromMs, toMs) {
    const stepMs = Math.max(0.01, 10 ** Math.floor(Math.log10((toMs - fromMs) / 100)));
    return `${formatMs(fromMs, stepMs).replace(' s', '')} – ${formatMs(toMs, stepMs)}`;
  },
  ticks(scale) {
    const stepMs = decimalStep(scale.msPerPx * tickSpacingPx);
    return multiples(scale, stepMs, 0).map((atMs) => ({ atMs, label: formatMs(atMs, stepMs) }));
  },
};

const sixtieths = [1, 2, 5, 10, 15, 30];
const wallStepsMs = [
  ...sixtieths.map((count) => count * secondMs),
  ...sixtieths.map((count) => count * minuteMs),
  ...[1, 2, 3, 6, 12].map((count) => count * hourMs),
];

function wallStepMs(leastMs: number): number {
  if (leastMs < secondMs) return decimalStep(Math.max(1, leastMs));
  return wallStepsMs.find((stepMs) => stepMs >= leastMs) ?? dayMs * decimalStep(Math.max(1, leastMs / dayMs));
}

const offsetMs = (atMs: number): number => new Date(atMs).getTimezoneOffset() * minuteMs;
/** The local time as `2026-01-31T23:59:59.999Z`. */
const local = (atMs: number): string => new Date(Math.round(atMs) - offsetMs(atMs)).toISOString();
const dayOf = (atMs: number): string => local(atMs).slice(0, 10);

function timeOfDay(atMs: number, stepMs: number): string {
  const end = stepMs >= minuteMs ? 16 : stepMs >= secondMs ? 19 : stepMs >= 100 ? 21 : 23;
  return local(atMs).slice(11, end);
}

/** The time of day in the reader's time zone, for times in ms since 1970. */
export const wallClock: Clock = {
  time: timeOfDay,
  exact: (atMs) => `${dayOf(atMs)} ${timeOfDay(atMs, 1)}`,
  duration(ms) {
    if (ms < minuteMs) return formatMs(ms, 1);
    const whole = (unitMs: number, ofMs = Number.POSITIVE_INFINITY): number => Math.floor((ms % ofMs) / unitMs);
    if (ms < hourMs) return `${whole(minuteMs)} min ${whole(secondMs, minuteMs)} s`;
    if (ms < dayMs) return `${whole(hourMs)} h ${whole(minuteMs, hourMs)} min`;
    return `${whole(dayMs)} d ${whole(hourMs, dayMs)} h`;
  },
  // The axis has the times of day, so the range only adds the date.
  range: (fromMs, toMs) => (dayOf(fromMs) === dayOf(toMs) ? dayOf(toMs) : `from ${dayOf(fromMs)}`),
  ticks(scale) {
    const stepMs = wallStepMs(scale.msPerPx * tickSpacingPx);
    return multiples(scale, stepMs, offsetMs(scale.toMs)).map((atMs) => {
      const isDay = stepMs >= dayMs || timeOfDay(atMs, 1) === '00:00:00.000';
      // Before a change to or from summer time, a day's tick is an hour beside midnight.
      return { atMs, label: isDay ? dayOf(atMs + 2 * hourMs) : timeOfDay(atMs, stepMs) };
    });
  },
};
