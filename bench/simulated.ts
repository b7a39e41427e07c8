import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { heapOptions } from '../sim/run/pool.ts';
import type { Bench } from './figure.ts';

const childMb = 8_192;

const run = promisify(execFile);

/**
 * Calls functions of the built simulator in a separate process with a single thread, such as `largeCluster.idleCostOf(5)`, and
 * returns their results.
 */
export async function simulated<T>({ distDirectory, signal }: Bench, calls: readonly string[]): Promise<T[]> {
  const simulator = pathToFileURL(join(distDirectory, 'sim.mjs')).href;
  const code = [
    `const { largeCluster } = await import(${JSON.stringify(simulator)});`,
    `console.log(JSON.stringify([${calls.join(', ')}]));`,
  ].join('\n');
  const args = [`--max-old-space-size=${childMb}`, ...heapOptions, '--input-type=module', '-e', code];
  const { stdout } = await run(process.execPath, args, { signal, maxBuffer: 1024 * 1024 });
  return JSON.parse(stdout) as T[];
}
