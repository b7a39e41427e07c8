import { Type } from 'typebox';
import type { Page } from '../../kernel/interface/views.ts';
import { nodes } from '../../kernel/nodes.ts';
import { pageFields } from '../../kernel/operation.ts';
import { optional, text } from '../../kernel/schema.ts';
import { limitPattern } from '../json/schemas.ts';

/** The query of a list. */
export const listFields = {
  limit: optional(
    Type.String({ pattern: limitPattern, description: 'items in the answer, 1 to 1000; all when omitted' }),
  ),
  after: pageFields.after,
  consistency: nodes.operations.nodes.fields.consistency,
};

/** The field of an answer that leads to the next page. */
export const next = optional(text('more items follow: ask again with this as `after`'));

/** Reads one item more than the page holds, which shows that more items follow. */
export async function readPage<T>(
  { limit, after }: { limit?: string | undefined; after?: string | undefined },
  read: (page: Page) => Promise<T[]>,
  keyOf: (item: T) => string,
): Promise<{ items: T[]; next: string | undefined }> {
  if (limit === undefined) return { items: await read({ after }), next: undefined };
  const found = await read({ after, limit: Number(limit) + 1 });
  const items = found.slice(0, Number(limit));
  return { items, next: found.length > items.length ? keyOf(items.at(-1) as T) : undefined };
}
