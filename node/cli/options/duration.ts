import { InvalidArgumentError } from 'commander';
import { readDuration } from '../../../sdk/flow/duration.ts';

/** Returns a parser for durations as flows write them, of `secondsMin` seconds to `daysMax` days. It returns ms. */
export const duration =
  (daysMax: number, secondsMin = 1) =>
  (text: string): number => {
    const ms = Math.round(readDuration(text));
    if (ms >= secondsMin * 1_000 && ms <= daysMax * 86_400_000) return ms;
    throw new InvalidArgumentError(
      `Give a number with the unit s, m, h or d, from ${secondsMin}s to ${daysMax}d, such as 12h.`,
    );
  };
