import type { FastifyRequest } from 'fastify';
import type { Page } from '../../kernel/interface/operation.ts';
import { orNull, text } from '../json/fields.ts';
import type { ListQuery } from '../json/schemas.ts';
import { consistencyIn } from './route.ts';

/** The field of an answer that leads to the next page. */
export const next = orNull(text(), 'more items follow: ask again with this as `after`');

/** What the query of a list asks for. One item more than the page holds shows that more items follow. */
export function pageIn(request: FastifyRequest): Page & ReturnType<typeof consistencyIn> {
  const { limit, after } = request.query as ListQuery;
  return {
    ...consistencyIn(request),
    ...(limit !== undefined && { limit: Number(limit) + 1 }),
    ...(after !== undefined && { after }),
  };
}

/** Cuts off the one item more that `pageIn` has asked for. */
export function cutToPage<T>(
  request: FastifyRequest,
  found: readonly T[],
  keyOf: (item: T) => string,
): { items: T[]; next: string | null } {
  const { limit } = pageIn(request);
  const items = found.slice(0, limit === undefined ? undefined : limit - 1);
  const last = items.at(-1);
  return { items, next: last === undefined || found.length === items.length ? null : keyOf(last) };
}
