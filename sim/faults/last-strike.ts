import type { Random } from '../engine/random.ts';
import type { Strike } from './strike.ts';

/** Faults that lose no data and need no operator afterwards. */
const choices: readonly Pick<Strike, 'kind' | 'lastsMs'>[] = [
  { kind: 'reset', lastsMs: 0 },
  { kind: 'halfReset', lastsMs: 0 },
  // The node notices this pause, and is not declared dead.
  { kind: 'pause', lastsMs: 700 },
  { kind: 'crash', lastsMs: 700 },
  { kind: 'isolate', lastsMs: 3_000 },
  // The host gives the agent up within this time.
  { kind: 'crashLoop', lastsMs: 4_000 },
];

/**
 * Draws one fault for the cluster that has recovered from all others. Among many faults, the restarts and elections of
 * later ones repair what an earlier one has left behind.
 */
export const drawLastStrike = (random: Random): Strike => ({
  atMs: 0,
  ...random.pick(choices),
  draw: random.below(2 ** 31),
});
