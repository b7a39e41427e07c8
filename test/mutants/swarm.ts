import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { heapOptions } from '../../sim/run/pool.ts';
import type { Mutant } from './mutant.ts';

/** How far a swarm got. */
export interface Progress {
  /** The last seed that it reached, whether it ran or skipped it. */
  seeds: number;
  /** Number of seeds that it ran. */
  runs: number;
}

type Finding =
  /** A checker found a violation. */
  | { how: 'violation'; checker: string; what: string; atMs: number }
  /** The program threw, or its process died or hung, which does not count as found by a checker. */
  | { how: 'crash'; what: string }
  | { how: 'nothing' };

export type SwarmResult = Finding & Progress;

/** The kind of runs: the whole program, consensus alone, home with its sites, or a cluster with flows. */
export type Swarm = 'program' | 'consensus' | 'sites' | 'flows';

export const swarmOf = ({ area, alone }: Mutant): Swarm =>
  alone ? 'consensus' : area === 'sites' || area === 'flows' ? area : 'program';

interface Line {
  seed: number;
  ok: boolean;
  violation?: { checker: string; what: string; atMs: number; crash: boolean };
}

/** One seed takes seconds; after this time the run counts as an endless loop. */
const seedMsMax = 300_000;
const errorLengthMax = 4_000;

/**
 * Runs a swarm of a mutant on the seeds `first` to `seedsMax`, or up to the first failed one. Rejects with the reason of
 * `signal` when it is aborted; the started process is gone then, too.
 */
export function runSwarm(
  program: string,
  swarm: Swarm,
  seedsMax: number,
  signal: AbortSignal,
  onRun: (progress: Progress) => void,
  first = 1,
): Promise<SwarmResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [...heapOptions, program, swarm, String(first), String(seedsMax)], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let progress: Progress = { seeds: first - 1, runs: 0 };
    let found: Finding | undefined;
    let hung = false;
    let errors = '';
    const kill = (): void => void child.kill('SIGKILL');
    const hang = setTimeout(() => {
      hung = true;
      kill();
    }, seedMsMax);
    signal.addEventListener('abort', kill);
    child.stderr.on('data', (bytes: Buffer) => (errors = (errors + bytes.toString()).slice(-errorLengthMax)));
    createInterface({ input: child.stdout }).on('line', (text) => {
      hang.refresh();
      const line = JSON.parse(text) as Line;
      progress = { seeds: line.seed, runs: progress.runs + 1 };
      onRun(progress);
      if (!line.ok) found = findingOf(line);
    });
    child.on('error', reject);
    child.on('close', (code, killedBy) => {
      clearTimeout(hang);
      signal.removeEventListener('abort', kill);
      if (signal.aborted) return reject(signal.reason as Error);
      if (found !== undefined) return resolve({ ...found, ...progress });
      const { seeds, runs } = progress;
      if (code === 0) return resolve({ how: 'nothing', seeds: seedsMax, runs });
      const what = hung ? `no verdict within ${seedMsMax} ms` : `ended with ${killedBy ?? code}: ${errors.trim()}`;
      resolve({ how: 'crash', seeds: seeds + 1, runs: runs + 1, what: `after seed ${seeds}, ${what}` });
    });
    if (signal.aborted) kill();
  });
}

function findingOf({ violation }: Line): Finding {
  if (violation === undefined) return { how: 'crash', what: 'not clean, and no violation is named' };
  const { checker, what, atMs, crash } = violation;
  return crash ? { how: 'crash', what } : { how: 'violation', checker, what, atMs };
}
