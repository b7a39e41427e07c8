import { blobOfSource, codeMark, sourceIn } from '../../../agents/model/blob-references.ts';
import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import { ConclaveError, errors, refusal } from '../../../kernel/model/errors.ts';
import { type BlobStore, blobRefPattern } from '../protocol.ts';

const refusalOf = (error: unknown) =>
  refusal(error instanceof ConclaveError ? error : errors.internal({ reason: String(error) }));

/** Performs a user's operation. If that brings code as a blob, the blob is held first. */
export function performWithBlobs(
  blobs: BlobStore,
  operation: Operation,
  perform: (operation: Operation) => Promise<Outcome>,
): Promise<Outcome> {
  const { type } = operation;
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
