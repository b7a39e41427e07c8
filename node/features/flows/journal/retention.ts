import type { Journal } from './journal.ts';
import { toParent } from './records.ts';
import type { Run } from './run.ts';

/**
 * A tree of runs stays as long as its root, and goes from the top: a run that expires or is deleted is **discarded**,
 * tells the runs that it called, and is **removed** once they have heard. A called run does not expire by itself, but asks
 * now and then whether its caller still exists. If not, it is an **orphan**, and expires like a root.
 */

/** The time of `expiryOf` has come. The pauses between the questions double, since each grows two journals. */
export function expire(journal: Journal, run: Run): void {
  if (run.start.parent === undefined || run.orphaned !== undefined) return discard(journal, run);
  journal.write(run, { t: 'kept', untilMs: 2 * journal.nowMs() - (run.end?.atMs ?? 0) });
  journal.write(run, { t: 'noted', link: toParent, note: { kind: 'ping' } });
}

/** The run has ended. */
export function discard(journal: Journal, run: Run): void {
  journal.write(run, { t: 'discarded' });
  for (const { key, child } of run.operations.values())
    if (child !== undefined) journal.write(run, { t: 'noted', link: key, note: { kind: 'discard' } });
}
