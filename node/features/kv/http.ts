import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { perform, type Route, read, refuseAbove } from '../../http/routes/route.ts';
import { noBytes } from '../../lib/text.ts';
import { afterBreak, kv, kvLimits, kvUrl } from './module.ts';

/** The log index of the key's last change. */
const indexHeader = 'conclave-index';
const { kvGet, kvPut } = kv.operations;

/** A value travels as the raw bytes of a body, so reading and writing it are no plain operations. */
export const kvRoutes: readonly Route[] = [
  routeOf(kv, 'kvList'),
  defineRoute(kv, kvGet.fields, {
    method: 'GET',
    url: `${kvUrl}/*`,
    summary: 'Returns the value of a key',
    description: "The header `Conclave-Index` is the log index of the key's last change.",
    errors: ['keyUnknown'],
    path: ['key'],
    query: ['consistency'],
    passesOn: { kvGet: [] },
    async handle({ key, consistency = 'linearizable' }, api, _request, reply) {
      const { value, index } = await read(api, { type: 'kvGet', key, consistency }, reply);
      reply.type('application/octet-stream').header(indexHeader, index);
      return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    },
  }),
  defineRoute(kv, kvPut.fields, {
    method: 'PUT',
    url: `${kvUrl}/*`,
    summary: 'Writes the body as the value of a key',
    description:
      'Takes any content type. There is room for 10,000 keys, 64 KiB in each value and 16 MiB in all. Answers once a ' +
      'majority of the voters has the value. A write whose leader was lost is repeated, and takes effect once. ' +
      `${afterBreak} Every change is an event, \`kvChanged\`, without the value.`,
    errors: ['keyChanged', 'kvFull', 'bodyTooLarge', 'diskFull'],
    path: ['key'],
    query: ['ifIndex'],
    takesBytes: true,
    passesOn: { kvPut: ['value'] },
    answer: kvPut.output,
    async handle(input, api, request, reply) {
      const value = (request.body ?? noBytes) as Uint8Array;
      refuseAbove(kvLimits.valueBytesMax, value.byteLength, 'value');
      const written = await perform(api, { type: 'kvPut', ...input, value });
      reply.header(indexHeader, written.index);
      return written;
    },
  }),
  // Clients may send a content type without a body, which the parser of JSON would refuse.
  { ...routeOf(kv, 'kvDelete'), ignoresBody: true },
];
