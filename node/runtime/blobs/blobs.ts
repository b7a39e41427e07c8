import type { Operation, Outcome } from '../../core/interface/operation.ts';
import type { Blobs } from '../../flows/model/value.ts';

export function createBlobs(_ask: (operation: Operation) => Promise<Outcome>): Blobs {
  const missing = () => Promise.reject(new Error('the store of blobs is not built yet'));
  return { put: missing, get: missing };
}
