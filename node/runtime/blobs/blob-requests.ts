import type { Operation, Outcome } from '../../core/interface/operation.ts';
import { ConclaveError, errors, refusal } from '../../core/model/errors.ts';
import { blobOfResult, blobOfSource } from '../../core/model/flows/blob-references.ts';
import type { BlobStore } from '../../flows/model/value.ts';
import { hasCode } from './large-results.ts';

const refusalOf = (error: unknown) =>
  refusal(error instanceof ConclaveError ? error : errors.internal({ reason: String(error) }));

/** Performs a user's operation: holds the blob that new code refers to, and reads a result that is a blob. */
export function performWithBlobs(
  blobs: BlobStore,
  operation: Operation,
  perform: () => Promise<Outcome>,
): Promise<Outcome> {
  const { type } = operation;
  if (type === 'task')
    return perform().then((outcome) => withResult(blobs, outcome as Outcome<'task'>, operation.ttlMs));
  const isCode = type === 'deploy' || type === 'upgrade' || type === 'setGroup';
  const blob = isCode ? blobOfSource(operation.source ?? '') : undefined;
  return blob === undefined ? perform() : blobs.hold(blob).then(perform, refusalOf);
}

function withResult(blobs: BlobStore, outcome: Outcome<'task'>, ttlMs: number): Outcome | Promise<Outcome> {
  const blob = outcome.ok ? blobOfResult(outcome.result.value) : undefined;
  if (!outcome.ok || blob === undefined) return outcome;
  const { agent, task } = outcome.result;
  return blobs.get(blob).then(
    (value) => ({ ...outcome, result: { ...outcome.result, value } }),
    (error) => {
      if (hasCode(error, 'blobUnknown')) return refusal(errors.resultDropped({ agent, task }));
      // The task is done, so the client may repeat it only under the same id, which the entry node may have chosen.
      const what = `Task "${task}" of agent "${agent}"`;
      return refusal(errors.deadlineExceeded({ what, ttlMs, why: 'the store of blobs did not return its result' }));
    },
  );
}
