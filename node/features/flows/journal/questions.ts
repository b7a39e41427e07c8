import { approvalIdOf } from '../model/requests.ts';
import type { Asked } from '../model/views.ts';
import type { Operation, Run } from './run.ts';

/**
 * A run that waits for a called run also waits for that run's approvals. So each approval is announced to all callers
 * above, and each call holds the approvals below it in `questions`. Only ids travel: a token that may read the caller
 * may not read a called flow of another type.
 */

export function askedIn(run: Run, { approval, atMs, questions }: Operation): Asked[] {
  if (approval === undefined) return [...(questions?.values() ?? [])];
  return [{ type: 'asked', atMs, approval: approvalIdOf(run.agent, approval.code), run: run.id }];
}

/** The open approvals of a run and of the runs below it, from the oldest. */
export const questionsOf = (run: Run): Asked[] =>
  run
    .open()
    .flatMap((operation) => askedIn(run, operation))
    .sort((a, b) => a.atMs - b.atMs);
