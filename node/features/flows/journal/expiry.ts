import { flowLimits } from '../model/limits.ts';
import type { Run } from './run.ts';

/** A caller that ends within this time after its call has discarded it before it asks. */
const askAfterMs = 86_400_000;

/** When a run that has ended is discarded, or asks after its caller. */
export function expiryOf({ end, start, orphaned, isDiscarded, keptUntilMs }: Run): number | undefined {
  if (end === undefined || isDiscarded) return undefined;
  if (orphaned?.isUnwanted) return end.atMs;
  const expiryMs = end.atMs + (start.keepMs ?? flowLimits.keepMsDefault);
  return start.parent === undefined || orphaned !== undefined ? expiryMs : Math.max(expiryMs + askAfterMs, keptUntilMs);
}

/** A run with reservations has to pass on their costs and releases. */
export const isRemovable = (run: Run): boolean => run.isDiscarded && run.owing.size === 0 && !run.reservations?.size;
