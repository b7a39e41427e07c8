import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';

/** Headers of one connection or encoding, credentials for the gateway, and those that the gateway reads or sets. */
const notForProvider =
  /^(?:host|connection|keep-alive|te|trailer|transfer-encoding|upgrade|expect|accept-encoding|(?:content|proxy|x-conclave)-.*|authorization|(?:x-)?api-key|cookie|idempotency-key|traceparent|tracestate|baggage)$/;
/** Without `location`, with which a client would follow a redirection past the gateway. */
const passedToClient =
  /^(?:content-type|retry-after(?:-ms)?|request-id|(?:x(?!-conclave-)|openai|anthropic|ratelimit)-.*)$/;

/** The headers of an agent's request that go to the provider, such as `OpenAI-Project`. */
export const headersForProvider = (headers: IncomingHttpHeaders): OutgoingHttpHeaders =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !notForProvider.test(name)));

/** The headers of a provider's answer that go to the agent, such as `x-ratelimit-remaining-tokens`. */
export const headersForClient = (headers: IncomingHttpHeaders, key: string | undefined): OutgoingHttpHeaders =>
  Object.fromEntries(
    Object.entries(headers).filter(
      ([name, value]) => passedToClient.test(name) && (name === 'content-type' || !key || !String(value).includes(key)),
    ),
  );

/** An answer that is no stream. */
export interface Reply {
  status: number;
  headers: OutgoingHttpHeaders;
  body: string;
  /** A 429 that no waiting ends: the account has no credit. */
  isOutOfQuota?: boolean;
}

/** For a provider that is busy and does not say for how long. */
const retryAfterSDefault = 5;
const busyStatuses = [429, 503, 529];

/** A failure that the client gets in OpenAI's form. */
export class Refusal extends Error {
  readonly reply: Reply;

  constructor(status: number, code: string, message: string, retryAfterMs?: number) {
    super(message);
    const type = status === 429 ? 'rate_limit_error' : status >= 500 ? 'server_error' : 'invalid_request_error';
    const later = retryAfterMs === undefined ? {} : { 'retry-after': String(Math.ceil(retryAfterMs / 1_000)) };
    const body = JSON.stringify({ error: { message, type, param: null, code } });
    this.reply = { status, headers: { 'content-type': 'application/json', ...later }, body };
  }
}

/** The message of an unexpected error is left out: it may quote a header with a key. */
export const replyTo = (error: unknown): Reply =>
  error instanceof Refusal
    ? error.reply
    : new Refusal(500, 'gateway_failed', `The model gateway failed with ${reasonOf(error)}. Try again.`).reply;

export const reasonOf = (error: unknown): string => {
  const { code, name } = Object(error) as NodeJS.ErrnoException;
  return code ?? name;
};

/**
 * A library must not wait for a busy provider inside a step: the flow waits, and holds nothing meanwhile. A step gets
 * 402 for an account without credit, since flows and most libraries wait out every 429.
 */
export function forClient(reply: Reply, isOfStep: boolean): Reply {
  const headers = { ...reply.headers, 'x-should-retry': 'false' };
  if (reply.isOutOfQuota) return { ...reply, status: isOfStep ? 402 : reply.status, headers };
  if (!isOfStep || !busyStatuses.includes(reply.status)) return reply;
  return { ...reply, headers: { 'retry-after': String(retryAfterSDefault), ...headers } };
}
