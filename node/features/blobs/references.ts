import { fromBytes } from '../../lib/text.ts';
import { type Ask, resultOf } from './ask.ts';
import type { BlobRef, ReferencesPage, ReferencesQuery } from './protocol.ts';

const ttlMs = 10_000;
/** More references than a journal of the largest size has room for. */
const pagesMax = 100;

/**
 * The blobs that types and agents refer to. Rejects if the leader or an agent is silent. Types come first, since
 * a run takes the reference to its code from its type.
 */
export async function allReferences(ask: Ask): Promise<BlobRef[]> {
  const { blobs, agents } = await resultOf(ask, { type: 'blobRoots', consistency: 'linearizable' });
  const found = [blobs];
  for (const agent of agents) found.push(await referencesOf(ask, agent));
  return found.flat();
}

async function referencesOf(ask: Ask, agent: string): Promise<BlobRef[]> {
  const pages: BlobRef[][] = [];
  while (pages.length < pagesMax) {
    const question = JSON.stringify({ kind: 'blobs', after: pages.at(-1)?.at(-1) ?? '' } satisfies ReferencesQuery);
    const answer = await resultOf(ask, { type: 'query', agent, question, ttlMs });
    const { blobs, isLast } = JSON.parse(fromBytes(answer)) as ReferencesPage;
    pages.push(blobs);
    if (isLast) return pages.flat();
  }
  throw new RangeError(`${agent} lists references without end`);
}
