import type { Operation } from '../../interface/operation.ts';
import { decodeRequester, type RequesterLine } from '../../model/access/requester.ts';
import { type ConclaveError, errors } from '../../model/errors.ts';
import type { ClusterState } from '../../state-machine/cluster-state.ts';

/**
 * The error for a change whose token this state lists as revoked; undefined for all others. The API checks a token only
 * when the request arrives, and the log of the entry node may be empty or behind at that time.
 */
export function whyRevoked(
  { tokens }: ClusterState,
  operation: Operation,
  requester: RequesterLine | undefined,
): ConclaveError | undefined {
  // The note of a run records a change that has happened, which the audit trail must not miss.
  if (requester === undefined || tokens.size === 0 || operation.type === 'noteRun') return undefined;
  const isRevoked = tokens.get(decodeRequester(requester).tokenId)?.revokedMs !== undefined;
  return isRevoked ? errors.tokenInvalid({ reason: 'it was revoked' }) : undefined;
}
