import type { Api } from '../../../http/routes/route.ts';
import type { Outcome } from '../../../kernel/interface/operation.ts';
import { fromBytes } from '../../../lib/text.ts';
import { type ArchiveQuery, archiveName } from '../audit-archive.ts';
import { type AuditFilter, type AuditPage, merged, type RecentPage } from '../audit-trail.ts';

/** After this time a search ends with what it has found, and with where to go on. */
const searchMsMax = 3_000;
/** Enough for the archive to be recovered after the loss of its host. */
const ttlMs = 5_000;

/**
 * Completes a page of the replicated state from the archive. The state was read first, so a change that has left it is in
 * the archive. If the archive does not answer, as in an outage, the latest changes are still listed, with the gap.
 */
export async function withArchived(
  ask: Api['ask'],
  recent: RecentPage,
  filter: AuditFilter,
  limit: number,
): Promise<AuditPage & { gapThrough: number }> {
  const { gapThrough, archivedThrough } = recent;
  if (archivedThrough === 0 || (recent.next ?? 0) > archivedThrough) return { ...recent, gapThrough };
  const endMs = performance.now() + searchMsMax;
  const archived: AuditPage = { entries: [], next: filter.before };
  do {
    const query: ArchiveQuery = {
      filter: { ...filter, before: archived.next },
      limit: limit - archived.entries.length,
    };
    const question = JSON.stringify(query);
    const outcome = (await ask({ type: 'query', agent: archiveName, question, ttlMs })) as Outcome<'query'>;
    if (!outcome.ok) return { ...recent, gapThrough: Math.max(gapThrough, archivedThrough) };
    const { entries, next } = JSON.parse(fromBytes(outcome.result)) as AuditPage;
    archived.entries.push(...entries);
    archived.next = next;
  } while (archived.next !== undefined && archived.entries.length < limit && performance.now() < endMs);
  return { ...merged([recent, archived], limit), gapThrough };
}
