import type { VersionChange } from '../../node/agents/model/version-change.ts';
import type { Random } from '../engine/random.ts';

/** Behaviour of a version of the counter agent beside counting. */
export interface CounterCode {
  /** Makes the sources of different versions different. */
  serial: number;
  /** The version has its own state format and migrates other formats to it. */
  migrates: boolean;
  /** The version can convert its state back to the format of another version. */
  reverses: boolean;
  /** Where the version fails; undefined for a correct version. */
  breaks: 'start' | 'stalls' | 'migrate' | 'tasks' | 'later' | 'often' | 'refuses' | 'hangs' | undefined;
}

const first: CounterCode = { serial: 0, migrates: false, reverses: false, breaks: undefined };
const prefix = 'simulated ';

export const sourceOf = (code: CounterCode): string => `${prefix}${JSON.stringify(code)}`;

/** Parses the version from a source; any other source means the first version. */
export function codeOf(source: string): CounterCode {
  return source.startsWith(prefix) ? (JSON.parse(source.slice(prefix.length)) as CounterCode) : first;
}

const breakings = ['start', 'migrate', 'tasks', 'later', 'often', 'refuses', 'hangs'] as const;

/** Draws a random version. Many versions are broken, most often so that the failure shows late. */
export function anyCode(random: Random, serial: number): CounterCode {
  const migrates = random.chance(0.7);
  const breaks = random.chance(0.6) ? random.pick(breakings) : undefined;
  return { serial, migrates: migrates || breaks === 'migrate', reverses: migrates && random.chance(0.7), breaks };
}

/**
 * `form` is the version whose format a state has. A version that keeps the format of another version keeps its number,
 * too.
 */
interface Formed {
  form?: number;
}

/**
 * Returns the state format of an instance after its start. Throws when the state has a format that this version cannot
 * read, or was migrated twice.
 */
export function formAfterStart(
  { migrates }: CounterCode,
  breaks: CounterCode['breaks'],
  version: number,
  { form = 1 }: Formed,
  change: VersionChange | undefined,
): number {
  if (breaks === 'start') throw new Error('its module cannot be used: it is broken');
  if (change === undefined || change.newer !== undefined) {
    const isWrong = form !== version && (migrates || version === 1);
    if (isWrong) throw new Error(`its state cannot be restored: it has the form of version ${form}`);
    return form;
  }
  if (breaks === 'migrate') throw new Error('its state cannot be migrated: it is broken');
  if (!migrates) return form;
  if (form === version) throw new Error('its state cannot be migrated: it was migrated before');
  return change.to;
}
