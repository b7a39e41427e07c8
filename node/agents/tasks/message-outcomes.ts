import type { Outcome } from '../../kernel/interface/operation.ts';
import { type ErrorBody, type ErrorCode, errors, refusal } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { parseExactly, whyNotJson } from '../../lib/json.ts';
import { fromBytes, joined, jsonBytes, toBytes } from '../../lib/text.ts';
import { nameOfAddress } from './delivery.ts';
import { type MessageHead } from './mail-table.ts';

/** Errors that settle a message although its receiver may not have it. */
export const undelivered: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'agentUnknown',
  // The receiving agent was deleted meanwhile.
  'outcomeUnknown',
  'bodyMalformed',
  'siteRefuses',
  'siteAnswerInvalid',
]);

/** Errors that settle a message. After any other error it is sent again. */
export const finalErrors: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'taskFailed',
  'taskCancelled',
  'taskSetAside',
  'resultDropped',
  ...undelivered,
]);

/** Errors that guarantee that the attempt had no effect. */
export const refusals: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'agentUnknown',
  'agentNotReady',
  'backlogFull',
  'leaderUnknown',
  'notMember',
  'siteRefuses',
  'siteUnreachable',
]);

/** Errors after which the step that settles a message has more to do, or another attempt may still take effect. */
export const changeableErrors: ReadonlySet<unknown> = new Set<ErrorCode>([
  'taskSetAside',
  'agentUnknown',
  'siteRefuses',
  'deadlineExceeded',
]);

export const noReceiver: ErrorBody = {
  code: 'agentUnknown',
  message: 'No agent has that address. Nothing was changed. Send the message to an existing agent.',
  details: {},
};

/** Whether the attempt that has this error may have reached the receiver. */
export const mayHaveArrived = ({ code, details }: ErrorBody): boolean =>
  !refusals.has(code) || details['mayHaveHappened'] === true;

/** Turns a refusal into `outcomeUnknown`. The text keeps the cause and drops "Nothing was changed". */
export function unknownAfter({ message: refused }: ErrorBody, { to }: MessageHead): Outcome<'task'> {
  const { error } = refusal(errors.outcomeUnknown({ what: `message to "${to}"` }));
  const [cause] = refused.split('. ');
  return { ok: false, error: { ...error, message: `${cause}. ${error.message}` } };
}

const expiredAtRelay: ErrorBody = {
  code: 'deadlineExceeded',
  message: 'The container did not answer before the message expired.',
  details: {},
};

/** The reason of a dead letter. */
export function whySetAside({ to, address, time }: MessageHead, { code, message }: ErrorBody): string {
  const why =
    code === 'deadlineExceeded'
      ? `${to} did not answer this message ${address ? 'before it expired' : `within ${time?.ttlMs} ms`}`
      : `the delivery to ${nameOfAddress(address ?? to)} failed: ${message.split('. ')[0]}`;
  return why.slice(0, limits.reasonLengthMax);
}

export function expired({ id, to, address, time }: MessageHead): Outcome<'task'> {
  if (address !== undefined) return { ok: false, error: expiredAtRelay };
  const what = `Task "${id}" of agent "${to}"`;
  return refusal(errors.deadlineExceeded({ what, ttlMs: time?.ttlMs ?? 0 }));
}

/** The answer for a task that was done, and whose result cannot be passed on. */
export const unusableResult = (why: string): Uint8Array =>
  jsonBytes({ ok: false, error: { code: 'internal', message: `Its result${why}. The task was done.` } });

/** An outcome as the code of the sender gets it, but for `reply`. */
export function answerOf(outcome: Outcome<'task'>): Uint8Array {
  if (!outcome.ok) return jsonBytes({ ok: false, error: { code: outcome.error.code, message: outcome.error.message } });
  try {
    const result = parseExactly(fromBytes(outcome.result.value));
    const why = whyNotJson(result, Object.prototype);
    return why === undefined ? jsonBytes({ ok: true, result }) : unusableResult(why);
  } catch {
    return unusableResult(' is not JSON');
  }
}

/** Adds the field `reply` to what `answerOf` returned. */
export const withReply = (answer: Uint8Array, reply: Uint8Array): Uint8Array =>
  joined([toBytes('{"reply":'), reply, toBytes(','), answer.subarray(1)]);

export const errorCodeIn = (reply: Uint8Array): unknown =>
  (parseExactly(fromBytes(reply)) as { error?: { code?: unknown } }).error?.code;
