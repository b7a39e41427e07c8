import { defaultSettings, type Settings } from '../kernel/model/settings.ts';

/** Default of CONCLAVE_STOP_TIMEOUT: the time after which a container engine kills a container. */
export const stopTimeoutSDefault = 10;

/** The time that a stop may take beyond the default. All of it goes to the drain. */
export const extraStopMs = (stopTimeoutS: number): number => (stopTimeoutS - stopTimeoutSDefault) * 1_000;

export function stopSettingsOf(stopTimeoutS: number): Pick<Settings, 'stopDrainMs' | 'leaveTimeoutMs'> {
  const extraMs = extraStopMs(stopTimeoutS);
  const { stopDrainMs, leaveTimeoutMs } = defaultSettings;
  return { stopDrainMs: stopDrainMs + extraMs, leaveTimeoutMs: leaveTimeoutMs + extraMs };
}
