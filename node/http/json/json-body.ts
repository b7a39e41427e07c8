import { isUtf8 } from 'node:buffer';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { errors } from '../../kernel/model/errors.ts';
import { hasLongNumber, isNestedTooDeeply, nestedTooDeeply, parseExactly } from '../../lib/json.ts';

declare module 'fastify' {
  interface FastifyRequest {
    /** The JSON of the body, if the route `keepsText`. */
    bodyText: string;
  }
  interface FastifyContextConfig {
    keepsText?: boolean;
  }
}

/**
 * Makes the server parse JSON bodies as usual, except for the `payload` of a task: the agent's language may have
 * numbers that JavaScript would round. Keys such as `__proto__` are accepted: `JSON.parse` makes them own properties,
 * and the API never assigns the keys of a user's object to another object.
 */
export function readJsonBodies(server: FastifyInstance): void {
  server.decorateRequest('bodyText', '');
  const parse = server.getDefaultJsonParser('ignore', 'ignore');
  const isNeeded = ({ routeOptions }: FastifyRequest): boolean => !mayBeLeftOut(routeOptions.schema?.body);
  server.addContentTypeParser<Buffer>('application/json', { parseAs: 'buffer' }, (request, bytes, done) => {
    // Many HTTP clients send a content type with every request, even without a body.
    if (bytes.length === 0 && !isNeeded(request)) return done(null, undefined);
    const { 'content-encoding': encoding = 'identity' } = request.headers;
    if (encoding.toLowerCase() !== 'identity') {
      return done(errors.bodyMalformed({ reason: `the body is encoded as "${encoding}": send it as it is` }));
    }
    // Decoding would put U+FFFD in the place of such bytes.
    if (!isUtf8(bytes)) return done(errors.bodyMalformed({ reason: 'the body is not valid UTF-8' }));
    const text = bytes.toString();
    const tooDeep = nestingRefusal(text);
    if (tooDeep !== null) return done(tooDeep);
    if (request.routeOptions.config.keepsText) request.bodyText = text;
    parse(request, text, (error, body: { payload?: unknown } | undefined) => {
      if (typeof body === 'object' && body !== null && 'payload' in body && hasLongNumber(text)) {
        body.payload = (parseExactly(text) as typeof body).payload;
      }
      done(error, body);
    });
  });
}

/** The refusal of a body that is nested beyond the limit; null for any other body. */
export const nestingRefusal = (json: string): Error | null =>
  isNestedTooDeeply(json) ? errors.bodyMalformed({ reason: `the body is ${nestedTooDeeply}` }) : null;

/** Whether a request may come without a body: the route takes none, or every field has a default or is optional. */
export function mayBeLeftOut(schema: unknown): boolean {
  const { required = [], properties = {} } = (schema ?? {}) as {
    required?: string[];
    properties?: Record<string, { default?: unknown }>;
  };
  return required.every((field) => properties[field]?.default !== undefined);
}
