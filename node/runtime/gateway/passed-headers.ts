import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';

/** Headers of one connection or encoding, credentials for the gateway, and those that the gateway reads or sets. */
const notForProvider =
  /^(?:host|connection|keep-alive|te|trailer|transfer-encoding|upgrade|expect|accept-encoding|(?:content|proxy|x-conclave)-.*|authorization|(?:x-)?api-key|cookie|idempotency-key|traceparent|tracestate|baggage)$/;
/** Without `location`, with which a client would follow a redirection past the gateway. */
const forClient = /^(?:content-type|retry-after(?:-ms)?|request-id|(?:x(?!-conclave-)|openai|anthropic|ratelimit)-.*)$/;

/** The headers of an agent's request that go to the provider, such as `OpenAI-Project`. */
export const headersForProvider = (headers: IncomingHttpHeaders): OutgoingHttpHeaders =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !notForProvider.test(name)));

/** The headers of a provider's answer that go to the agent, such as `x-ratelimit-remaining-tokens`. */
export const headersForClient = (headers: IncomingHttpHeaders, key: string | undefined): OutgoingHttpHeaders =>
  Object.fromEntries(
    Object.entries(headers).filter(
      ([name, value]) => forClient.test(name) && (name === 'content-type' || !key || !String(value).includes(key)),
    ),
  );
