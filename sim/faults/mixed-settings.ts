import { defaultSettings, type Settings, timeoutProfileNames } from '../../node/kernel/model/settings.ts';
import { Random } from '../engine/random.ts';
import { leaseDriftMax } from './settings.ts';

/** The values that a node's environment can give the settings that may differ between nodes. */
const possible = {
  leaseReads: [false, true],
  votersMax: [3, 4, 5, 6, 7],
  timeoutProfile: timeoutProfileNames,
} as const;

type Name = keyof typeof possible;

/**
 * Settings that differ between the nodes, and between the starts of one node, as during a rolling change. Each start
 * picks one value from each list.
 */
export type MixedSettings = { [K in Name]?: Settings[K][] };

interface Planned {
  seed: string;
  settings?: Partial<Settings>;
  mixedSettings?: MixedSettings;
}

/** Draws the settings that differ, each in a part of the runs. `areFaultsChosen`: only lease reads may differ. */
export function drawMixedSettings(
  random: Random,
  clockDriftMax: number,
  areFaultsChosen: boolean,
): Pick<Planned, 'mixedSettings'> {
  const isMixed = (name: Name, chance: number): boolean => random.fork(name).chance(chance);
  const mixedSettings: MixedSettings = {};
  if (clockDriftMax <= leaseDriftMax && isMixed('leaseReads', 0.3)) mixedSettings.leaseReads = [false, true];
  if (!areFaultsChosen && isMixed('votersMax', 0.05)) mixedSettings.votersMax = [3, 5, 7];
  if (!areFaultsChosen && isMixed('timeoutProfile', 0.03)) mixedSettings.timeoutProfile = [...timeoutProfileNames];
  return Object.keys(mixedSettings).length === 0 ? {} : { mixedSettings };
}

/** The values of the mixed settings for one start of a node; `start` is its name. */
export function settingsOfStart({ seed, mixedSettings = {} }: Planned, start: string): Partial<Pick<Settings, Name>> {
  const pick = (name: string, values: readonly unknown[]) => new Random(seed).fork(`${name} of ${start}`).pick(values);
  return Object.fromEntries(Object.entries(mixedSettings).map(([name, values]) => [name, pick(name, values)]));
}

/** All values that a setting may have at some node of a run. */
export function valuesOf<K extends Name>({ settings, mixedSettings }: Planned, name: K): readonly Settings[K][] {
  return mixedSettings?.[name] ?? [{ ...defaultSettings, ...settings }[name]];
}

/** Checks the mixed settings in a replay file. */
export function areMixedSettings(mixed: MixedSettings | null): boolean {
  const isList = ([name, values]: [string, unknown]): boolean =>
    Object.hasOwn(possible, name) &&
    Array.isArray(values) &&
    values.length > 0 &&
    values.every((value) => (possible[name as Name] as readonly unknown[]).includes(value));
  return typeof mixed === 'object' && mixed !== null && Object.entries(mixed).every(isList);
}
