import { defineError, defineErrors } from '../../kernel/model/errors.ts';

/** Apart from `module.ts`, whose schemas the bundle of the earlier system's API must not contain. */
export const hubErrors = defineErrors({
  messageUnknown: defineError<{ what: string }>(
    404,
    'the inbox has no such message',
    (d) =>
      `There is no ${d.what}: it was answered, has expired, or never existed. Nothing was changed. Go on with the next.`,
  ),
  messageUntimely: defineError<{ id: string; why: string }>(
    422,
    "the time in the message's id is too old for the id to be remembered, or in the future",
    (d) =>
      `The message "${d.id}" is refused: ${d.why}. Nothing was changed. If it is a new message, check the sender's clock ` +
      'and give it a new id.',
  ),
  publicKeyUnknown: defineError<{ receiver: string }>(
    409,
    'the receiver has published no key to encrypt for',
    (d) =>
      `"${d.receiver}" has published no public key. Nothing was sent. Let the container publish one; agents and tokens ` +
      'cannot have one.',
  ),
  proxyFailed: defineError<{ target: string; reason: string }>(
    502,
    'the target of the proxy gave no usable answer; it may have carried out the request',
    (d) =>
      `There is no answer from ${d.target}: ${d.reason}. The request was not repeated, and may have taken effect. ` +
      '"conclave status" and "conclave containers" show whether the target is there.',
  ),
  proxyRefused: defineError<{ reason: string }>(
    422,
    'the answer is a stream, too large, too slow, or at an address that the cluster does not call',
    (d) =>
      `The proxy cannot pass the answer on: ${d.reason}. The request may have taken effect. Ask the target directly.`,
  ),
  proxyLoop: defineError<Record<string, never>>(
    508,
    'a proxied request asks for the proxy again',
    () => 'The request has passed the proxy already. Nothing was changed. Name the last target at the first node.',
  ),
  circuitOpen: defineError<{ target: string; retryAfterMs: number }>(
    503,
    'the last requests to the target of the proxy have failed',
    (d) =>
      `The last requests to ${d.target} have failed, so this one was not sent. Nothing was changed. Send it again in ` +
      `${Math.ceil(d.retryAfterMs / 1_000)} s.`,
  ),
});
