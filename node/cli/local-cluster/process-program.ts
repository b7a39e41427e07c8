import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { buildOf, readProgram } from '../../../docker/program.ts';
import type { ProcessRecord } from './process-record.ts';

/** Whether a file was written after a moment, or is gone. The time of a change cannot be set back by an installer. */
export async function isChangedSince(file: string, atMs: number): Promise<boolean> {
  return ((await stat(file).catch(() => undefined))?.ctimeMs ?? Number.POSITIVE_INFINITY) > atMs;
}

/**
 * Finds the program of a process that an earlier release started, which noted no build and kept no copy. Returns
 * undefined if the program was overwritten since.
 */
export async function findUnnotedProgram(
  { process }: ProcessRecord,
  startedMs: number,
): Promise<{ directory: string; build: string } | undefined> {
  const directory = /--no-parallel-scavenge (.+)\/node\.mjs$/.exec(process?.command ?? '')?.[1];
  if (directory === undefined || (await isChangedSince(join(directory, 'node.mjs'), startedMs))) return undefined;
  return { directory, build: buildOf((await readProgram(directory)).hash) };
}
