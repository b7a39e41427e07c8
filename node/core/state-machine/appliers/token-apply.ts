import { grantText, type ListedToken, type TokenCommand } from '../../model/access/listed-token.ts';
import { errors } from '../../model/errors.ts';
import { limits } from '../../model/settings.ts';
import { type Applied, accepted, refuse } from '../applied.ts';
import type { ClusterState } from '../cluster-state.ts';

type Of<K extends TokenCommand['kind']> = Extract<TokenCommand, { kind: K }> & { atMs: number };

/** An expired token stays listed for this long, since a node whose clock is behind would accept it again, ms. */
const keptMs = 7 * 24 * 3_600_000;

/** The listed tokens, oldest first; with `wanted`, those with this id or name. */
export const tokensIn = ({ tokens }: ClusterState, wanted?: string): ListedToken[] =>
  [...tokens.values()].filter(({ id, name }) => wanted === undefined || id === wanted || name === wanted);

/** Applies the commands about tokens. Deterministic, like `apply`. */
export const tokenAppliers = {
  tokenList(state: ClusterState, { token, atMs }: Of<'tokenList'>): Applied {
    const { tokens } = state;
    const { id, name, role = null, rights, listedBy } = token;
    if (tokens.has(id)) return refuse(`a token with the id ${id} is listed already`);
    // Only a revocation has to outlast its token.
    const isShortOfRoom = tokens.size >= limits.tokensMax;
    const expired = [...tokens.values()].filter(
      ({ expiresMs, revokedMs }) => expiresMs + (isShortOfRoom && revokedMs === undefined ? 0 : keptMs) < atMs,
    );
    if (tokens.size - expired.length >= limits.tokensMax)
      return refuse(`the cluster lists ${limits.tokensMax} tokens; use one token for many requests`);
    for (const old of expired) tokens.delete(old.id);
    tokens.set(id, token);
    const text = `${listedBy} made the token "${name}" with ${grantText(token)}`;
    return accepted('tokenListed', text, { id, name, role, ...(rights && { rights }), listedBy });
  },

  tokenRevoke(state: ClusterState, { token: wanted, revokedBy, atMs }: Of<'tokenRevoke'>): Applied {
    const found = tokensIn(state, wanted);
    const [first] = found;
    if (first === undefined) return { ok: false, error: errors.tokenUnknown({ token: wanted }) };
    for (const token of found) state.tokens.set(token.id, { ...token, revokedMs: token.revokedMs ?? atMs });
    const ids = found.map(({ id }) => id);
    return accepted('tokenRevoked', `${revokedBy} revoked the token "${first.name}"`, {
      ids,
      name: first.name,
      revokedBy,
    });
  },
};
