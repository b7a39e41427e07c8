import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { limits } from '../../core/model/settings.ts';
import { noBytes } from '../../core/primitives/bytes.ts';
import { flag, list, number, orNull, text } from '../json/fields.ts';
import { KvListQuery, KvWriteQuery, ReadQuery } from '../json/schemas.ts';
import { perform, type Route, read, refuseAbove } from './route.ts';

const base = '/api/v1/kv';
/** The log index of the key's last change. */
const indexHeader = 'conclave-index';
const bytes = 'application/octet-stream';

function conditionOf(request: FastifyRequest): { ifIndex?: number } {
  const { 'if-index': ifIndex } = request.query as KvWriteQuery;
  return ifIndex === undefined ? {} : { ifIndex: Number(ifIndex) };
}

const keyOf = (request: FastifyRequest): string => (request.params as { '*': string })['*'];

const afterBreak = 'With an `Idempotency-Key`, the request may be sent again after a broken connection or a 504.';

/** The routes for keys and values. Values are raw bytes, which the server must not parse. */
export const kvRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: base,
    summary: 'Lists keys',
    answer: Type.Object({
      keys: list(
        Type.Object({ key: text(), index: number('log index of the last change'), bytes: number() }),
        'at most 1,000, in order',
      ),
      next: orNull(text(), 'more keys follow: ask again with this as `after`'),
    }),

    querystring: KvListQuery,
    async handle(api, request, reply) {
      const { prefix = '', after, consistency = 'linearizable' } = request.query as KvListQuery;
      const operation = { type: 'kvList' as const, prefix, consistency, ...(after === undefined ? {} : { after }) };
      const { keys, next } = await read(api, operation, reply);
      return { keys, next: next ?? null };
    },
  },
  {
    method: 'GET',
    url: `${base}/*`,
    summary: 'Returns the value of a key',
    description: "The header `Conclave-Index` is the log index of the key's last change.",
    errors: ['keyUnknown'],
    querystring: ReadQuery,
    async handle(api, request, reply) {
      const { consistency = 'linearizable' } = request.query as ReadQuery;
      const { value, index } = await read(api, { type: 'kvGet', key: keyOf(request), consistency }, reply);
      reply.type(bytes).header(indexHeader, index);
      return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    },
  },
  {
    method: 'PUT',
    url: `${base}/*`,
    summary: 'Writes the body as the value of a key',
    description:
      'Takes any content type. There is room for 10,000 keys, 64 KiB in each value and 16 MiB in all. Answers once a ' +
      'majority of the voters has the value. A write whose leader was lost is repeated, and takes effect once. ' +
      `${afterBreak} Every change is an event, \`kvChanged\`, without the value.`,
    answer: Type.Object({ key: text(), index: number('log index of the change') }),
    errors: ['keyChanged', 'kvFull', 'bodyTooLarge'],
    querystring: KvWriteQuery,
    takesBytes: true,
    async handle(api, request, reply) {
      const value = (request.body ?? noBytes) as Uint8Array;
      refuseAbove(limits.kvValueBytesMax, value.byteLength, 'value');
      const operation = { type: 'kvPut' as const, key: keyOf(request), value, ...conditionOf(request) };
      const { key, index } = await perform(api, operation);
      reply.header(indexHeader, index);
      return { key, index };
    },
  },
  {
    method: 'DELETE',
    url: `${base}/*`,
    summary: 'Deletes a key',
    description: afterBreak,
    answer: Type.Object({ key: text(), index: number(), deleted: flag('`false`: there was no such key') }),
    errors: ['keyChanged'],
    querystring: KvWriteQuery,
    async handle(api, request) {
      const { key, index, deleted } = await perform(api, {
        type: 'kvDelete',
        key: keyOf(request),
        ...conditionOf(request),
      });
      return { key, index, deleted };
    },
  },
];
