import { InvalidArgumentError, Option } from 'commander';
import { readDuration } from '../../../sdk/flow/duration.ts';
import type { Role } from '../../kernel/model/requester.ts';

/**
 * Returns a parser for whole numbers within bounds, whose error message names the bounds. It refuses an empty text, which
 * JavaScript reads as 0: `conclave scale web "$COUNT"` without a value for COUNT would delete all agents.
 */
export const whole =
  (min: number, max: number) =>
  (text: string): number => {
    const value = Number(text);
    if (text.trim() !== '' && Number.isInteger(value) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Give a whole number from ${min} to ${max}.`);
  };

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

export const roleMeanings: Record<Role, string> = {
  read: 'read everything: status, states, events, metrics, plans',
  task: 'also send, retry and cancel tasks, and start runs',
  operate: 'also deploy code, move, delete, drain, approve, register, write keys',
  admin: 'also accept the loss of data, manage access, and read the audit trail',
};

/** The option `--role` of commands that sign a token. */
export const roleOption = (byDefault: Role): Option =>
  new Option('--role <role>', 'what the token allows').choices(Object.keys(roleMeanings)).default(byDefault);
