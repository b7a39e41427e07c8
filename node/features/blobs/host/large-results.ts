import {
  blobOfResult,
  blobOfSource,
  codeMark,
  isMarked,
  resultBlobField,
  resultIn,
  sourceIn,
  unkept,
  whyUnkept,
} from '../../../agents/model/blob-references.ts';
import { agentErrors } from '../../../agents/model/errors.ts';
import { resultTooLarge } from '../../../agents/model/state-change.ts';
import { kindOf } from '../../../agents/model/task.ts';
import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import { ConclaveError, errors, refusal } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { parseExactly } from '../../../lib/json.ts';
import { fromBytes, joined, toBytes } from '../../../lib/text.ts';
import { type BlobStore, type Blobs, blobRefPattern } from '../protocol.ts';

export const hasCode = (error: unknown, code: string): error is ConclaveError =>
  error instanceof ConclaveError && error.code === code;

/** Bytes that only look like a reference become a blob as well, so that the client gets them as they are. */
export const needsBlob = (result: Uint8Array): boolean =>
  result.byteLength > limits.resultBytesMax || (isMarked(result) && whyUnkept(result) === undefined);

/** The value that the node gets for a large result. Rejects if another attempt of the task may succeed. */
export async function storeResult(result: Uint8Array, blobs: Blobs): Promise<Uint8Array> {
  const tooLarge = (bytesMax: number) => resultTooLarge(result.byteLength, bytesMax);
  if (result.byteLength > limits.blobBytesMax) return unkept(tooLarge(limits.blobBytesMax));
  try {
    return resultIn(await blobs.put(result));
  } catch (error) {
    if (hasCode(error, 'blobsFull'))
      return unkept(`${tooLarge(limits.resultBytesMax)} while the store of blobs is full`);
    throw error;
  }
}

/**
 * The value that the node gets for a result that needs a blob and may have none. The node refuses a large one itself, but
 * it would take an imitated reference for a real one.
 */
export const withoutStore = (result: Uint8Array): Uint8Array =>
  isMarked(result) ? unkept('its result is not JSON') : result;

/** A reply without its result, which is a blob. */
interface LargeReply {
  blob: string;
  reply: unknown;
}

/** Undefined unless the task is a reply with a large result. */
export function largeReplyIn(task: string, payload: Uint8Array): LargeReply | undefined {
  const { type } = kindOf(task);
  if (type !== 'reply' && type !== 'lateAnswer') return undefined;
  const text = fromBytes(payload);
  if (!text.includes(`"${resultBlobField}"`)) return undefined;
  const { [resultBlobField]: blob, reply } = parseExactly(text) as Record<string, unknown>;
  return typeof blob === 'string' ? { blob, reply } : undefined;
}

/** The reply for an agent that does not get the result. The task that it asked for was done. */
const droppedReply = ({ reply }: LargeReply, message: string): Uint8Array =>
  toBytes(JSON.stringify({ reply, ok: false, error: { code: 'resultDropped', message } }));

/** The payload that the agent expects. Rejects if the blob cannot be read now. */
export async function wholeReply(large: LargeReply, blobs: Blobs, bytesMax: number): Promise<Uint8Array> {
  try {
    const result = await blobs.get(large.blob);
    if (result.byteLength > bytesMax) {
      return droppedReply(large, `The task was done, but this agent takes results of at most ${bytesMax} bytes.`);
    }
    // The result comes first, so that none of its bytes can replace the other fields.
    return joined([
      toBytes('{"result":'),
      result,
      toBytes(`,${JSON.stringify({ reply: large.reply, ok: true }).slice(1)}`),
    ]);
  } catch (error) {
    if (!hasCode(error, 'blobUnknown')) throw error;
    return droppedReply(large, 'The task was done, and its large result is no longer kept.');
  }
}

const refusalOf = (error: unknown) =>
  refusal(error instanceof ConclaveError ? error : errors.internal({ reason: String(error) }));

/** Performs a user's operation: holds the blob that new code refers to, and reads a result that is a blob. */
export function performWithBlobs(
  blobs: BlobStore,
  operation: Operation,
  perform: (operation: Operation) => Promise<Outcome>,
): Promise<Outcome> {
  const { type } = operation;
  if (type === 'task')
    return perform(operation).then((outcome) => withResult(blobs, outcome as Outcome<'task'>, operation.ttlMs));
  if (type !== 'deploy' && type !== 'upgrade' && type !== 'setGroup') return perform(operation);
  const { source = '' } = operation;
  const blob = blobOfSource(source);
  if (blob !== undefined) return blobs.hold(blob).then(() => perform(operation), refusalOf);
  if (!source.startsWith(codeMark)) return perform(operation);
  // The state machine knows a reference in one layout only, and would take any other for code.
  const named = blobIn(source.slice(codeMark.length));
  if (named !== undefined) return performWithBlobs(blobs, { ...operation, source: sourceIn(named) }, perform);
  const reason = `source: ${codeMark}must be followed by {"blob":"<blob of the upload's answer>"}`;
  return Promise.resolve(refusal(errors.bodyMalformed({ reason })));
}

function blobIn(json: string): string | undefined {
  try {
    const { blob } = JSON.parse(json) as { blob?: unknown };
    return typeof blob === 'string' && blobRefPattern.test(blob) ? blob : undefined;
  } catch {
    return undefined;
  }
}

function withResult(blobs: BlobStore, outcome: Outcome<'task'>, ttlMs: number): Outcome | Promise<Outcome> {
  const blob = outcome.ok ? blobOfResult(outcome.result.value) : undefined;
  if (!outcome.ok || blob === undefined) return outcome;
  const { agent, task } = outcome.result;
  return blobs.get(blob).then(
    (value) => ({ ...outcome, result: { ...outcome.result, value } }),
    (error) => {
      if (hasCode(error, 'blobUnknown')) return refusal(agentErrors.resultDropped({ agent, task }));
      // The task is done, so the client may repeat it only under the same id, which the entry node may have chosen.
      const what = `Task "${task}" of agent "${agent}"`;
      return refusal(errors.deadlineExceeded({ what, ttlMs, why: 'the store of blobs did not return its result' }));
    },
  );
}
