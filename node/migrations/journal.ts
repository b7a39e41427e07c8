import type { RunRecord } from '../features/flows/journal/records.ts';
import { isStep, mayBegin, type Run } from '../features/flows/journal/run.ts';

/*
 * Up to eefb72b7, a step under a budget waited for a permit, where its model calls now make reservations. Journals have the
 * records `permit` and `released` of that, and unsent notes `permit`, `grant` and `release`. The notes need no code: a link
 * counts a note of an unknown kind, and does nothing else with it.
 */

/** True for a stored record that has no effect any more. Its bytes still count for its run. */
export const isRetiredRecord = ({ t }: { t: string }): boolean => t === 'permit' || t === 'released';

/** The records that a restored run needs to go on: no permit will come for a run that was suspended for one. */
export function recordsToMigrate(run: Run): RunRecord[] {
  if (!run.isBudgeted || !run.isSuspended || run.end !== undefined) return [];
  const step = run.open().find((operation) => isStep(operation) && mayBegin(run, operation));
  return step === undefined ? [] : [{ t: 'woke', key: step.key }];
}
