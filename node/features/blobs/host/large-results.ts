import { resultTooLarge } from '../../../agents/hosting/state-size.ts';
import { isMarked, resultBlobField, resultIn, unkept, whyUnkept } from '../../../agents/model/blob-references.ts';
import { kindOf } from '../../../agents/model/task.ts';
import { ConclaveError } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { parseExactly } from '../../../lib/json.ts';
import { fromBytes, joined, toBytes } from '../../../lib/text.ts';
import type { Blobs } from '../protocol.ts';

export const hasCode = (error: unknown, code: string): error is ConclaveError =>
  error instanceof ConclaveError && error.code === code;

/** Bytes that only look like a reference become a blob as well, so that the client gets them as they are. */
export const needsBlob = (result: Uint8Array): boolean =>
  result.byteLength > limits.resultBytesMax || (isMarked(result) && whyUnkept(result) === undefined);

/** The value that the core gets for a large result. Rejects if another try of the task may succeed. */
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
 * The value that the core gets for a result that needs a blob and may have none. The core refuses a large one itself, but
 * it would take an imitated reference for a real one.
 */
export const withoutStore = (result: Uint8Array): Uint8Array =>
  isMarked(result) ? unkept('its result is not JSON') : result;

/** A reply without its result, which is a blob. */
export interface LargeReply {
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
export const droppedReply = ({ reply }: LargeReply, message: string): Uint8Array =>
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
