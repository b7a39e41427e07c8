import { type ConclaveError } from '../../kernel/model/errors.ts';
import { agentErrors } from './errors.ts';

/** A request with an idempotency key, `request`: it takes effect once, however often it is sent. */
export interface NamedRequest {
  request?: string | undefined;
  /** Hash of the content. A stored request without one is compared by its id alone. */
  contentHash?: number | undefined;
}

/** The agents that a request with an id created, and the hash of its content, if it had one. */
export interface RememberedRequest {
  agents: string[];
  contentHash?: number | undefined;
}

/** Whether two requests with the same id have different contents. A request without a hash matches any content. */
export const isOtherContent = (one: number | undefined, other: number | undefined): boolean =>
  one !== undefined && other !== undefined && one !== other;

/**
 * Returns the earlier request with the same id, with an error if its content was different; undefined if there was
 * none.
 */
export function findDuplicateRequest(
  requests: ReadonlyMap<string, RememberedRequest>,
  { request, contentHash }: NamedRequest,
): (RememberedRequest & { error?: ConclaveError }) | undefined {
  const known = request === undefined ? undefined : requests.get(request);
  if (request === undefined || known === undefined) return undefined;
  if (!isOtherContent(known.contentHash, contentHash)) return known;
  return { agents: [], error: agentErrors.idReused({ id: request, what: 'another request' }) };
}
