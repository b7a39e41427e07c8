import { jwtVerify, SignJWT } from 'jose';
import { errors } from '../../core/model/errors.ts';

/** The ids by which a token is revoked, or retired with its key. */
export interface TokenIds {
  id?: string | undefined;
  keyId?: string | undefined;
}

const ticketMs = 60_000;
const algorithm = 'HS256';
/** Different claims from those of bearer tokens, so that neither is accepted in place of the other. */
const named = { issuer: 'conclave', audience: 'conclave-events', typ: 'ticket+jwt' };

/**
 * Issues and checks tickets, which allow reading the events for a short time and nothing else. A browser's
 * `EventSource` cannot send an `Authorization` header, so the ticket is part of the URL, and proxies write URLs to
 * their logs.
 */
export class EventTickets {
  readonly #keys: () => readonly Uint8Array[];

  /** `keys`: at least 32 bytes each, and the first one signs. Nodes with the same keys accept each other's tickets. */
  constructor(keys: () => readonly Uint8Array[]) {
    this.#keys = keys;
  }

  /** The ticket has the ids of the token that asks, so that it ends with a revocation or with the token's key. */
  async issue({ id, keyId }: TokenIds): Promise<{ ticket: string; ttl_ms: number }> {
    const ticket = await new SignJWT({ ...(id !== undefined && { sub: id }), key: keyId })
      .setProtectedHeader({ alg: algorithm, typ: named.typ })
      .setIssuer(named.issuer)
      .setAudience(named.audience)
      .setExpirationTime(new Date(Date.now() + ticketMs))
      .sign(this.#keys()[0] as Uint8Array);
    return { ticket, ttl_ms: ticketMs };
  }

  /**
   * Returns the ids of the token that asked for the ticket, if the ticket has any. Throws `tokenInvalid`; the error does
   * not contain the ticket.
   */
  async check(ticket: string): Promise<TokenIds> {
    try {
      const expected = { ...named, algorithms: [algorithm], requiredClaims: ['exp'] };
      const { payload } = await Promise.any(this.#keys().map((key) => jwtVerify(ticket, key, expected)));
      return { id: payload.sub, keyId: payload['key'] as string | undefined };
    } catch {
      throw errors.tokenInvalid({
        reason: `the ticket in the URL is invalid or has expired; "POST /api/v1/cluster/events/ticket" gives another one`,
      });
    }
  }
}
