/*
 * How earlier releases identified owners and messages. Neither can be converted, since the id of the token and the content of
 * the message were not stored. So a comparison asks here when the present form does not match.
 */

/**
 * Whether `stored` is an `Owner` with only a token's name, and that of `asker`. What is stored under it belongs to every token
 * of that name, since nothing tells which of them made it.
 */
export const isBareOwnerOf = (stored: string, asker: string): boolean => stored === asker.split('\t', 1)[0];

/**
 * Whether two messages of the hub have the same content by the digest, which depends on the order of keys. A message that an
 * earlier release took or stored has no `contentHash`.
 */
export const hasSameDigest = (known: { digest: string }, sent: { digest: string }): boolean =>
  known.digest === sent.digest;
