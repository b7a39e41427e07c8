/**
 * The machine's monotonic clock, ms. All processes share it, whereas `performance.now()` counts from the start of each.
 */
export function machineMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1_000 + nanoseconds / 1e6;
}

/** Converts a time of this process (`performance.now()`) to the machine's clock, ms. */
export const toMachineMs = (ownMs: number): number => ownMs - performance.now() + machineMs();

/** Converts a time of the machine's clock to one of this process (`performance.now()`), ms. */
export const fromMachineMs = (ms: number): number => ms - machineMs() + performance.now();
