import { InvalidArgumentError } from 'commander';

const unitsMs: Record<string, number> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/**
 * Returns a parser for durations such as `90s`, `15m`, `1.5h` and `30d`, of `secondsMin` seconds to `daysMax` days. It
 * returns ms.
 */
export const duration =
  (daysMax: number, secondsMin = 1) =>
  (text: string): number => {
    const [, number, unit = ''] = /^(\d+(?:\.\d+)?) ?([smhd])$/i.exec(text.trim()) ?? [];
    const ms = Math.round(Number(number) * (unitsMs[unit.toLowerCase()] ?? Number.NaN));
    if (ms >= secondsMin * 1_000 && ms <= daysMax * 86_400_000) return ms;
    throw new InvalidArgumentError(
      `Give a number with the unit s, m, h or d, from ${secondsMin}s to ${daysMax}d, such as 12h.`,
    );
  };
