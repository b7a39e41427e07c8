import { blobOfResult, blobOfSource, codeMark, sourceIn } from '../../../agents/model/blob-references.ts';
import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import { ConclaveError, errors, refusal } from '../../../kernel/model/errors.ts';
import { type BlobStore, blobRefPattern } from '../protocol.ts';
import { hasCode } from './large-results.ts';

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
      if (hasCode(error, 'blobUnknown')) return refusal(errors.resultDropped({ agent, task }));
      // The task is done, so the client may repeat it only under the same id, which the entry node may have chosen.
      const what = `Task "${task}" of agent "${agent}"`;
      return refusal(errors.deadlineExceeded({ what, ttlMs, why: 'the store of blobs did not return its result' }));
    },
  );
}
