import { approvalIdOf } from '../model/requests.ts';
import type { Asked, QuestionEvent } from '../model/views.ts';
import { tellParent } from './budget.ts';
import type { Journal } from './journal.ts';
import type { Operation, Run } from './run.ts';

/**
 * A run that waits for a called run also waits for that run's approvals. So each approval is announced to all callers
 * above, and each call holds the approvals below it in `questions`. Only ids travel: a token that may read the caller
 * may not read a called flow of another type.
 */

function askedIn(run: Run, { approval, atMs, questions }: Operation): Asked[] {
  if (approval === undefined) return [...(questions?.values() ?? [])];
  return [{ type: 'asked', atMs, approval: approvalIdOf(run.agent, approval.code), run: run.id }];
}

/** The open approvals of a run and of the runs below it, from the oldest. */
export const questionsOf = (run: Run): Asked[] =>
  run
    .open()
    .flatMap((operation) => askedIn(run, operation))
    .sort((a, b) => a.atMs - b.atMs);

/** Call it for a new operation, and for each open one after a retry, whose caller has forgotten its approvals. */
export function announceQuestions(journal: Journal, run: Run, operation: Operation): void {
  for (const event of askedIn(run, operation)) tellParent(journal, run, { kind: 'question', event });
}

/** The operation is closed. `request`: the id that came with the answer to an approval. */
export function settleQuestions(journal: Journal, run: Run, operation: Operation, request: string | undefined): void {
  for (const { approval } of askedIn(run, operation)) {
    const event = { type: 'settled', atMs: journal.nowMs(), approval, ...(request && { request }) } as const;
    if (operation.approval === undefined) relayQuestion(journal, run, operation, event);
    else tellParent(journal, run, { kind: 'question', event });
  }
}

/** Takes the news of an approval below a call. */
export function relayQuestion(journal: Journal, run: Run, call: Operation, event: QuestionEvent): void {
  const isKnown = call.questions?.has(event.approval) === true;
  if (event.type === 'asked' ? isKnown || call.closed !== undefined : !isKnown) return;
  journal.write(run, { t: 'relayed', key: call.key, event });
  tellParent(journal, run, { kind: 'question', event });
}
