import type { FaultKind } from './catalog.ts';
import type { Variant } from './kinds/fault.ts';

/** One fault at one moment. The nodes that it affects are drawn from its own random generator. */
export interface Strike {
  /** Time since the faults began, ms. */
  atMs: number;
  kind: FaultKind;
  lastsMs: number;
  /** Seed of the strike's random generator. */
  draw: number;
  variant?: Variant;
}
