import type { OperationKind } from '../../node/features/flows/model/executor-protocol.ts';
import type { Demand } from './watched-promise.ts';

/** Sleeps and events have no effect of their own, so a run that ends loses nothing with them. */
export const isWork = (kind: OperationKind): boolean => kind !== 'sleep' && kind !== 'event';

export interface Ending {
  /** The function has got `Cancelled`. */
  isCancelled: boolean;
  /** A helper that has lost a race is still running. */
  hasLostHelper: boolean;
}

/**
 * Whether a run whose function has ended waits for this open operation. The losers of races are given up on purpose. An
 * operation that a helper awaits is taken for one of them while a lost helper runs, since nothing tells helpers apart.
 */
export function holdsRun(kind: OperationKind, demand: Demand, { isCancelled, hasLostHelper }: Ending): boolean {
  if (demand.isLost) return false;
  // `Promise.all` throws the first `Cancelled` while its other branches still clean up, and so may lost helpers.
  if (isCancelled) return isWork(kind) || (kind === 'sleep' && !demand.isUnused && !hasLostHelper);
  return isWork(kind) && (demand.isUnused || !hasLostHelper);
}
