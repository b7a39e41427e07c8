import { flowLimits } from '../model/limits.ts';
import { raiseBudget } from './budget.ts';
import { interruptAll } from './cancellation.ts';
import type { Journal } from './journal.ts';
import { budgetExceeded, endIfTooLarge, takeSignal } from './lifecycle.ts';
import { announceQuestions } from './questions.ts';
import { isStep, isTimedWait, type Operation, type Run } from './run.ts';

/**
 * The outcomes that cannot have steered the function, with the failure that ended it. There are none if the function has
 * done something about that failure. Only the executor knows when the function received a failure, so the journal's order
 * serves only for the reports of earlier executors.
 */
function outcomesWithoutEffect({ end, outcomes, operations }: Run): Operation[] {
  if (end?.handled !== undefined) {
    const handled = new Set(end.handled);
    return outcomes.filter(({ key }) => !handled.has(key));
  }
  const at = outcomes.findIndex(({ key }) => key === end?.cause);
  const isUnhandled = at >= 0 && (end?.isUnhandled || outcomes[at]?.closed?.operations === operations.size);
  return isUnhandled ? outcomes.slice(at) : [];
}

/** The failed operations that a retry opens again. A replay has to take the same way without their failures. */
function failuresToRepeat(run: Run): string[] {
  // A call that found no flow has no run to retry, so only a new run of the caller can make it.
  const canRepeat = (operation: Operation): boolean =>
    isStep(operation) ||
    operation.child !== undefined ||
    (operation.key === run.end?.cause && operation.kind === 'event');
  const failed = outcomesWithoutEffect(run).filter(
    ({ closed }) => closed?.error !== undefined && !closed.isInterrupted,
  );
  return failed.filter(canRepeat).map(({ key }) => key);
}

/**
 * Lets a run that failed or was cancelled go on. Its cancellation is taken back unless a clean-up has begun, which may
 * have undone what the kept steps did. Otherwise, and after a failure, the run goes on with being cancelled.
 */
export function retryRun(journal: Journal, run: Run): void {
  const { end, cancellation } = run;
  // A step begins before the journal has it, so a run that was killed after the throw may have begun its clean-up.
  const mayHaveCleanedUp = run.hasCleanedUp || (end?.isKilled && cancellation?.dueMs !== undefined);
  const isUncancelled = cancellation !== undefined && end?.status === 'cancelled' && !mayHaveCleanedUp;
  const staysCancelled = cancellation !== undefined && !isUncancelled;
  const reopened = failuresToRepeat(run).filter((key) => !staysCancelled || run.operation(key).isCleanup);
  if (end?.error?.name === budgetExceeded && end.cause === undefined) raiseBudget(journal, run);
  const atMs = journal.nowMs();
  // A run that has ended takes no answers and no events, so that time does not count against their timeouts.
  const endedMs = isUncancelled ? cancellation.atMs : (end?.atMs ?? atMs);
  const postponedMs = isUncancelled || run.open().some(isTimedWait) ? atMs - endedMs : 0;
  journal.write(run, {
    t: 'retried',
    atMs,
    ...(reopened.length > 0 && { reopened }),
    ...(postponedMs > 0 && { postponedMs }),
    ...(isUncancelled && { isUncancelled }),
    ...(staysCancelled && cancellation.dueMs !== undefined && { dueMs: atMs + flowLimits.cleanupMs }),
  });
  if (endIfTooLarge(journal, run)) return;
  for (const operation of run.open()) announceQuestions(journal, run, operation);
  for (const { key, kind, name, child } of run.open()) {
    if (child !== undefined) journal.write(run, { t: 'noted', link: key, note: { kind: 'retry', round: run.retries } });
    if (kind === 'event') takeSignal(journal, run, name);
  }
  if (run.isInterrupted) interruptAll(journal, run);
}
