import type { EndCause, Failure, Outcome } from '../model/executor-protocol.ts';
import { flowLimits } from '../model/limits.ts';
import type { Value } from '../model/value.ts';
import { raiseBudget, withdraw } from './budget.ts';
import type { Journal } from './journal.ts';
import {
  announceQuestions,
  budgetExceeded,
  cancelledError,
  closeOperation,
  endIfTooLarge,
  endRun,
  killRun,
  takeSignal,
} from './lifecycle.ts';
import { type Cancellation, isStep, isTimedWait, mayBegin, type Operation, type Run } from './run.ts';

/**
 * A cancellation has two phases.
 *
 * 1. The run is **interrupted**. Each open operation, and each that the function still asks for, is brought to an end: a
 *    wait at once, a step when its attempt has ended, a call when its run has cleaned up. The function learns none of
 *    these outcomes yet. So no clean-up overtakes the work that it undoes, and called runs clean up first.
 * 2. When no operation is open and the function waits, the cancellation is **thrown**: each interrupted operation throws
 *    `Cancelled`. The operations that the function asks for from then on are its **clean-up**, and work as usual.
//
// `Cancelled` is never thrown in place of the next operation, which may be the release in a `finally`.
 */

const callerCancelled = 'The run that called it has been cancelled.';

/** Returns false if the run is being cancelled already, or has ended. */
export function cancelRun(journal: Journal, run: Run, reason: string): boolean {
  if (run.end !== undefined || run.cancellation !== undefined) return false;
  if (!run.hasBegun) {
    killRun(journal, run, reason);
    return true;
  }
  journal.write(run, { t: 'cancelling', atMs: journal.nowMs(), reason });
  interruptAll(journal, run);
  return true;
}

export function interruptAll(journal: Journal, run: Run): void {
  for (const operation of run.awaited()) interrupt(journal, run, operation);
  withdraw(journal, run);
}

/**
 * A step whose attempt was cut off by a crash stays open, and gets another with its `signal` aborted. That step may be the
 * `finally` of a function that was about to succeed.
 */
export function interrupt(journal: Journal, run: Run, operation: Operation): void {
  if (!run.isInterrupted || operation.closed !== undefined) return;
  if (operation.child !== undefined) {
    const note = { kind: 'cancel', reason: callerCancelled, cleansUp: true } as const;
    journal.write(run, { t: 'noted', link: operation.key, note });
  } else if (operation.kind !== 'step' || !mayBegin(run, operation)) closeInterrupted(journal, run, operation);
}

/** `result`: what a step has returned. It may be partial, so a retry does the step again. */
export function closeInterrupted(journal: Journal, run: Run, operation: Operation, result?: Value): void {
  const error = cancelledError((run.cancellation as Cancellation).reason);
  closeOperation(journal, run, operation, { error, ...(result !== undefined && { result }) });
}

/** Call it when the function waits, and has seen all outcomes but those of interrupted operations. */
export function throwCancellation(journal: Journal, run: Run): void {
  if (!run.isInterrupted || run.awaited().length > 0) return;
  journal.write(run, { t: 'thrown', dueMs: journal.nowMs() + flowLimits.cleanupMs });
}

/**
 * The function of a cancelled run has ended. The run is `cancelled` whatever the function returns or throws, unless it
 * throws the failure of its clean-up: a retry has to be able to finish that.
 */
export function endCancelled(journal: Journal, run: Run, { error, value, ...why }: Outcome<Value> & EndCause): void {
  const hasCleanupFailed = run.operations.get(why.cause ?? '')?.isCleanup || error?.name === 'ReplayMismatch';
  if (error !== undefined && hasCleanupFailed) return endRun(journal, run, { status: 'failed', error, ...why });
  const message = [(run.cancellation as Cancellation).reason, ...troubleOf(run, error)].join(' ');
  const end = { error: cancelledError(message), ...why, ...(value && { result: value }) };
  endRun(journal, run, { status: 'cancelled', ...end });
}

/** What went wrong without failing the run. `Promise.all` hides the failures that follow a `Cancelled`. */
function troubleOf({ outcomes }: Run, thrown: Failure | undefined): string[] {
  const isOther = (error: Failure | undefined): error is Failure =>
    error !== undefined && (error.name !== 'Cancelled' || error.message.startsWith(`${callerCancelled} `));
  const failed = outcomes.find(
    ({ isCleanup, closed }) => (isCleanup || closed?.isInterrupted) && isOther(closed?.error),
  );
  if (failed !== undefined)
    return [`Then the ${failed.kind} "${failed.name}" failed: ${failed.closed?.error?.message}`];
  return thrown !== undefined && thrown.name !== 'Cancelled' ? [`Then its function threw: ${thrown.message}`] : [];
}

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
 * Lets a run that failed or was cancelled continue. Its cancellation is taken back unless a clean-up has begun, which may
 * have undone what the checkpointed steps did. Otherwise, and after a failure, the cancellation continues.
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
