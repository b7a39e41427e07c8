import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Bench } from '../figure.ts';
import { familyOf } from '../resident.ts';
import { sized } from '../size.ts';
import { cpuSeconds } from './cpu-time.ts';
import type { LoadOrder, LoadResult } from './order.ts';

const program = fileURLToPath(new URL('./generate.ts', import.meta.url));
/**
 * Maximum share of failed operations. A few of many clients may hit an election; more failures would invalidate the
 * measurement.
 */
const failureShareMax = sized(0.01, Number.POSITIVE_INFINITY);
/** The load of a tiny run is a number of requests, so that it holds on a machine of any speed. */
const tiny = { clients: 2, requests: 5, warmUpMs: 0, measureMs: 60_000 };

export interface Loaded extends LoadResult {
  perSecond: number;
  /** User and system time of the nodes per operation, in µs. */
  cpuUsEach: number;
  /** The same time as a number of fully used cores. */
  cores: number;
}

/**
 * Runs a load generator to its end. Returns its result with the processor time that the nodes with these process ids
 * used.
 */
export async function load(bench: Bench, order: LoadOrder, pids: readonly number[]): Promise<Loaded> {
  const child = spawn(process.execPath, [program, JSON.stringify({ ...order, ...sized(undefined, tiny) })], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const stop = (): boolean => child.kill('SIGKILL');
  bench.signal.addEventListener('abort', stop);
  const usedOf = (): number => pids.flatMap(familyOf).reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  let before = 0;
  let used = 0;
  let result: LoadResult | undefined;
  for await (const line of createInterface({ input: child.stdout })) {
    if (line === 'begin') before = usedOf();
    else if (line === 'end') used = usedOf() - before;
    else result = JSON.parse(line) as LoadResult;
  }
  bench.signal.removeEventListener('abort', stop);
  bench.signal.throwIfAborted();
  if (result === undefined) throw new Error(`the load on ${order.system} ended without a result`);
  const { operations, failures, seconds } = result;
  if (failures > operations * failureShareMax || operations === 0) {
    throw new Error(`${order.system} refused ${failures} of ${operations + failures} ${order.operation}s`);
  }
  return { ...result, perSecond: operations / seconds, cpuUsEach: (used * 1e6) / operations, cores: used / seconds };
}
