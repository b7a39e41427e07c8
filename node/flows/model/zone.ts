/** How far the clocks of a time zone are ahead of UTC at an instant, ms. */
export type Zone = (atMs: number) => number;

const secondMs = 1_000;
const zonesMax = 64;
/** A formatter takes a millisecond to make. */
const zones = new Map<string, Zone>();

/** Throws a `RangeError` for a name that this node does not know. The node's own time zone plays no part. */
export function zoneOf(timeZone: string): Zone {
  // The first formatter costs a process some megabytes.
  if (timeZone === 'UTC') return () => 0;
  const zone = zones.get(timeZone) ?? load(timeZone);
  if (zones.size >= zonesMax) zones.clear();
  zones.set(timeZone, zone);
  return zone;
}

function load(timeZone: string): Zone {
  const formatter = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  return (atMs) => {
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(formatter.format(atMs)) ?? [];
    return (sign === '-' ? -1 : 1) * ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * secondMs;
  };
}

/** The first instant of the new offset, between two whole seconds that have different offsets. */
export function changeBetween(zone: Zone, fromMs: number, untilMs: number): number {
  const before = zone(fromMs);
  let [low, high] = [fromMs / secondMs, untilMs / secondMs];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (zone(middle * secondMs) === before) low = middle;
    else high = middle;
  }
  return high * secondMs;
}
