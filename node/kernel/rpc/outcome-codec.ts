import { kindOf } from '../../agents/model/task.ts';
import { fromBytes, fromJson, joined, toBytes, toJson, whyIn } from '../../lib/text.ts';
import type { Operation, Outcome } from '../interface/operation.ts';
import { type ConclaveError, errors, refusal } from '../model/errors.ts';
import { limits } from '../model/settings.ts';
import type { MessageOf } from '../wire/message.ts';
import type { Does } from './operation-table.ts';

/** Marks a result that is only bytes, which travel as they are. No JSON begins with it. */
const bytesMark = 0;

/** Encodes an outcome for the way back to the entry node. */
export function encodeOutcome(outcome: Outcome): Uint8Array {
  if (outcome.ok && outcome.result instanceof Uint8Array) return joined([Uint8Array.of(bytesMark), outcome.result]);
  return toBytes(toJson(outcome));
}

/** Decodes an outcome; undefined for bytes that are none. */
export function decodeOutcome(bytes: Uint8Array): Outcome | undefined {
  if (bytes[0] === bytesMark) return { ok: true, result: new Uint8Array(bytes.subarray(1)) };
  let parsed: unknown;
  try {
    parsed = fromJson(fromBytes(bytes));
  } catch {
    return undefined;
  }
  if (typeof parsed !== 'object' || parsed === null) return undefined;
  const { ok, result, error } = parsed as { ok?: unknown; result?: unknown; error?: Record<string, unknown> };
  if (ok === true) return typeof result === 'object' && result !== null ? (parsed as Outcome) : undefined;
  const isError = typeof error?.['code'] === 'string' && typeof error['message'] === 'string';
  return ok === false && isError ? (parsed as Outcome) : undefined;
}

/**
 * The answer in place of an outcome that does not fit a frame. A command may have taken effect, so it is not reported
 * as failed.
 */
export function tooLargeToTell(operation: Operation, does: Does | undefined): Outcome {
  const error =
    does === 'readsState'
      ? errors.answerTooLarge({ bytesMax: limits.answerBytesMax })
      : errors.outcomeUnknown({ what: `${operation.type} command` });
  return refusal(error);
}

export const unknownTask = ({ agent, task }: { agent: string; task: string }): ConclaveError =>
  errors.outcomeUnknown({ what: `task "${task}" of agent "${agent}"` });

/** The final outcome in a host's answer to a task; undefined if the answer is only about the present moment. */
export function outcomeOf(answer: MessageOf<'taskAnswer'>): Outcome<'task'> | undefined {
  const outcome = unmarkedOutcomeOf(answer);
  return outcome && markedBy(answer.branch, outcome);
}

/** Marks the outcome of a branch. A refusal is as provisional as a result: the majority's side may do the same task. */
export function markedBy(branch: string | undefined, outcome: Outcome<'task'>): Outcome<'task'> {
  if (branch === undefined) return outcome;
  const mark = { provisional: true as const, branch };
  if (outcome.ok) return { ok: true, result: { ...outcome.result, ...mark } };
  return { ok: false, error: { ...outcome.error, details: { ...outcome.error.details, ...mark } } };
}

function unmarkedOutcomeOf({
  agent,
  task,
  ok,
  value,
  refusal: code,
}: MessageOf<'taskAnswer'>): Outcome<'task'> | undefined {
  switch (code) {
    case '': {
      if (ok) return { ok: true, result: { agent, task, value: value.slice() } };
      const { reason, cause } = whyIn(value);
      // The cause is for modules, which choose the ids of their commands. Clients choose theirs, and get the text.
      return refusal(
        errors.taskFailed({ agent, task, reason, ...(cause && kindOf(task).type === 'command' && { cause }) }),
      );
    }
    case 'resultDropped':
      return refusal(errors.resultDropped({ agent, task }));
    case 'outcomeUnknown':
      return refusal(unknownTask({ agent, task }));
    case 'taskCancelled':
      return refusal(errors.taskCancelled({ agent, task }));
    case 'taskSetAside':
      return refusal(errors.taskSetAside({ agent, task, ...whyIn(value) }));
    default:
      return undefined;
  }
}
