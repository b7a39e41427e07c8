import { agentErrors } from '../agents/model/errors.ts';
import { kindOf } from '../agents/model/task.ts';
import type { Done, Operation, Outcome } from '../kernel/interface/operation.ts';
import { errors, refusal } from '../kernel/model/errors.ts';
import { parseExactly } from '../lib/json.ts';
import { fromBytes, joined, toBytes } from '../lib/text.ts';

// Up to eefb72b7 a result above 64 KiB was a blob, which its shard kept for an hour. Stored results and replies name it.

const reference = /^#blob (\d+):([0-9a-f]{64})$/;
/** An answer of a shard begins with the hash. */
const hashBytes = 32;

/** The place of the blob for which a stored result stands; undefined for any other result. */
export function blobOfResult(value: Uint8Array): { shard: string; hash: string } | undefined {
  const [, shard, hash] = (value[0] === 0x23 && value.length < 80 && reference.exec(fromBytes(value))) || [];
  return hash === undefined ? undefined : { shard: `conclave.blobs:${shard}`, hash };
}

/** Passes on the outcome of a task, with the bytes in place of such a reference. */
export function withEarlierResult(
  outcome: Outcome<'task'>,
  ask: (operation: Operation, done: Done) => void,
  done: (outcome: Outcome<'task'>) => void,
): void {
  const blob = outcome.ok ? blobOfResult(outcome.result.value) : undefined;
  if (!outcome.ok || blob === undefined) return done(outcome);
  const { agent, task } = outcome.result;
  const ttlMs = 30_000;
  const question = JSON.stringify({ kind: 'read', hash: blob.hash });
  ask({ type: 'query', agent: blob.shard, question, ttlMs }, (answer) => {
    const read = answer as Outcome<'query'>;
    if (read.ok && read.result.length > 0)
      done({ ok: true, result: { ...outcome.result, value: read.result.subarray(hashBytes) } });
    else if (read.ok || read.error.code === 'agentUnknown') done(refusal(agentErrors.resultDropped({ agent, task })));
    else {
      const why = 'the store of blobs did not return its result';
      done(refusal(errors.deadlineExceeded({ what: `Task "${task}" of agent "${agent}"`, ttlMs, why })));
    }
  });
}

/** A late answer in a mailbox, or a reply among the dead letters, that names its result. */
export interface EarlierReply {
  blob: string;
  /** The payload that the agent expects. `result` is undefined if the blob is gone. */
  payload(result: Uint8Array | undefined): Uint8Array;
}

/** Undefined for any other task. Only nodes write the outermost fields of a reply. */
export function earlierReplyIn(task: string, payload: Uint8Array): EarlierReply | undefined {
  const { type } = kindOf(task);
  // No payload of that time was larger.
  if ((type !== 'reply' && type !== 'lateAnswer') || payload.length > 1024 * 1024) return undefined;
  const text = fromBytes(payload);
  if (!text.includes('"resultBlob"')) return undefined;
  const { resultBlob: blob, reply } = parseExactly(text) as Record<string, unknown>;
  if (typeof blob !== 'string') return undefined;
  const error = { code: 'resultDropped', message: 'The task was done, and its large result is no longer kept.' };
  return {
    blob,
    // The result comes first, so that none of its bytes can replace the other fields.
    payload: (result) =>
      result === undefined
        ? toBytes(JSON.stringify({ reply, ok: false, error }))
        : joined([toBytes('{"result":'), result, toBytes(`,${JSON.stringify({ reply, ok: true }).slice(1)}`)]),
  };
}
