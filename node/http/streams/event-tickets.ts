import { jwtVerify, SignJWT } from 'jose';
import { errors } from '../../kernel/model/errors.ts';

/** What ends a token: the ids by which it is revoked or retired with its key, and its expiry in ms since 1970. */
export interface TokenIds {
  id?: string | undefined;
  keyId?: string | undefined;
  expiresMs: number;
}

/** Time within which a ticket opens a stream. */
export const ticketMs = 60_000;
const algorithm = 'HS256';
/** Different claims from those of bearer tokens, so that neither is accepted in place of the other. */
const named = { issuer: 'conclave', audience: 'conclave-events', typ: 'ticket+jwt' };

/**
 * Issues and checks tickets, which allow reading the events for a short time and nothing else. A browser's
 * `EventSource` cannot send an `Authorization` header, so the ticket is part of the URL, and proxies write URLs to
 * their logs.
 *
 * Cookies would need sessions, a defence against forged requests, and another way for pages of other origins.
 */
export class EventTickets {
  readonly #keys: () => readonly Uint8Array[];

  /** `keys`: at least 32 bytes each, and the first one signs. Nodes with the same keys accept each other's tickets. */
  constructor(keys: () => readonly Uint8Array[]) {
    this.#keys = keys;
  }

  /** The ticket has the ids of the token that asks, so that the ticket and its streams end with that token. */
  async issue({ id, keyId, expiresMs }: TokenIds): Promise<{ ticket: string; ttl_ms: number }> {
    const nowMs = Date.now();
    const ttlMs = Math.min(ticketMs, expiresMs - nowMs);
    const ticket = await new SignJWT({ ...(id !== undefined && { sub: id }), key: keyId, until_ms: expiresMs })
      .setProtectedHeader({ alg: algorithm, typ: named.typ })
      .setIssuer(named.issuer)
      .setAudience(named.audience)
      .setExpirationTime(new Date(nowMs + ttlMs))
      .sign(this.#keys()[0] as Uint8Array);
    return { ticket, ttl_ms: ttlMs };
  }

  /**
   * Returns the ids of the token that asked for the ticket, if the ticket has any. Throws `tokenInvalid`; the error does
   * not contain the ticket.
   */
  async check(ticket: string): Promise<TokenIds> {
    try {
      const expected = { ...named, algorithms: [algorithm], requiredClaims: ['exp', 'until_ms'] };
      const { payload } = await Promise.any(this.#keys().map((key) => jwtVerify(ticket, key, expected)));
      return { id: payload.sub, keyId: payload['key'] as string | undefined, expiresMs: Number(payload['until_ms']) };
    } catch {
      throw errors.tokenInvalid({
        reason: `the ticket in the URL is invalid or has expired; "POST /api/v1/cluster/events/ticket" gives another one`,
      });
    }
  }
}
