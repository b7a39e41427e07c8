import { STATUS_CODES } from 'node:http';
import type { Static } from 'typebox';
import { type ConclaveError, type ErrorBody, errors } from '../../kernel/model/errors.ts';
import { modules } from '../../modules.ts';
import type { ProblemAnswer } from './answers.ts';
import { snakeKeys } from './report-json.ts';
import { patternWords } from './schemas.ts';

/** Largest request body, bytes. */
export const bodyBytesMax = 1024 * 1024;
/** Longest name in a path, characters before decoding. */
export const paramLengthMax = 256;

/** The fields of fastify's errors that are used here. */
interface FrameworkError extends Error {
  code?: string;
  statusCode?: number;
  validationContext?: string;
  validation?: readonly { instancePath: string; message?: string; params: Record<string, unknown> }[];
}

/** The response to a failed request. */
export interface Problem {
  status: number;
  headers: Record<string, string>;
  body: { error: { code: string; message: string; details: Record<string, unknown> } };
}

/** Returns the response for any thrown error. Errors that are missing in the table of errors become `internal`. */
export function problemOf(error: unknown, bytesMax = bodyBytesMax): Problem {
  // Each bundle has a class of its own, so `instanceof` would miss the errors of an extension.
  const isKnown = (error as Error | undefined)?.name === 'ConclaveError';
  return asProblem(isKnown ? (error as ConclaveError) : fromFramework(error as FrameworkError, bytesMax));
}

/** The error in the format of RFC 9457, for clients that accept `application/problem+json`. */
export const problemDetails = ({ status, body }: Problem): Static<typeof ProblemAnswer> => ({
  type: 'about:blank',
  title: STATUS_CODES[status] ?? '',
  status,
  detail: body.error.message,
  code: body.error.code,
  details: body.error.details,
});

export function asProblem({ code, message, details }: ErrorBody): Problem {
  const status = modules.statusOf(code) || 500;
  const headers: Record<string, string> = {};
  if (status === 401) headers['www-authenticate'] = `Bearer realm="conclave"${invalidToken(code)}`;
  if (code === 'methodNotAllowed') headers['allow'] = (details['allowed'] as string[]).join(', ');
  if (status === 429 || status === 503) headers['retry-after'] = String(retryAfterS(details));
  return { status, headers, body: { error: { code, message, details: snakeKeys(details) } } };
}

/** The value of `Retry-After` in whole seconds (RFC 9110, section 10.2.3). */
const retryAfterS = ({ retryAfterMs }: Record<string, unknown>): number =>
  typeof retryAfterMs === 'number' ? Math.max(1, Math.ceil(retryAfterMs / 1_000)) : 1;

/** The error code in `WWW-Authenticate`. There is none if no token was sent (RFC 6750, section 3.1). */
const invalidToken = (code: string): string => (code === 'tokenInvalid' ? ', error="invalid_token"' : '');

function fromFramework(error: FrameworkError, bytesMax: number): ConclaveError {
  if (error.validation !== undefined) return errors.bodyMalformed({ reason: whichField(error) });
  switch (error.code) {
    case 'FST_ERR_CTP_BODY_TOO_LARGE':
      return errors.bodyTooLarge({ what: 'request body', bytesMax });
    case 'FST_ERR_CTP_INVALID_MEDIA_TYPE':
      return errors.bodyMalformed({ reason: 'the header "content-type" is not application/json' });
    case 'FST_ERR_CTP_EMPTY_JSON_BODY':
      return errors.bodyMalformed({ reason: 'the body is empty' });
    case 'FST_ERR_MAX_PARAM_LENGTH':
      return errors.bodyMalformed({ reason: `a name in the path is longer than ${paramLengthMax} characters` });
    case 'FST_ERR_BAD_URL':
      return errors.bodyMalformed({ reason: 'the path has a "%" without the two digits of a character behind it' });
    case 'FST_ERR_CTP_INVALID_JSON_BODY':
      return errors.bodyMalformed({ reason: 'the body is not valid JSON' });
  }
  const status = error.statusCode ?? 500;
  return status >= 400 && status < 500
    ? errors.bodyMalformed({ reason: error.message })
    : errors.internal({ reason: error.message });
}

/** Names the invalid part of the request, such as `count must be <= 1000`. */
function whichField({ validation, validationContext, message }: FrameworkError): string {
  const first = validation?.[0];
  if (first === undefined) return message;
  const missing = first.params['missingProperty'];
  if (typeof missing === 'string') return `"${missing}" is missing`;
  const unknown = first.params['additionalProperty'];
  const path = first.instancePath.slice(1).replaceAll('/', '.');
  const where = path === '' ? `the ${validationContext === 'querystring' ? 'query' : validationContext}` : `"${path}"`;
  if (typeof unknown === 'string') return `${where} has the unknown field "${unknown}"`;
  const wanted = patternWords.get(String(first.params['pattern']));
  if (wanted !== undefined) return `${where} must be ${wanted}`;
  const allowed = first.params['allowedValues'];
  if (Array.isArray(allowed)) return `${where} must be one of ${allowed.join(', ')}`;
  return `${where} ${first.message}`;
}
