import { type Static, Type } from 'typebox';
import { defineError, defineErrors, errors } from '../../kernel/model/errors.ts';
import { clusterEvent } from '../../kernel/model/event-codes.ts';
import { decodeRequester, grantText, rights, roles, tokenNameLengthMax } from '../../kernel/model/requester.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation, defineRecords } from '../../kernel/operation.ts';
import { Table } from '../../kernel/registry.ts';
import { Id, list, number, optional, text, whole } from '../../kernel/schema.ts';
import { accepted, refuse, rejected } from '../../kernel/state/applied.ts';

export const tokensMax = 1_000;
/** An expired token stays listed for this long, since a node whose clock is behind would accept it again. */
const expiredKeptMs = 7 * 24 * 3_600_000;

export const tokenErrors = defineErrors({
  tokenUnknown: defineError<{ token: string }>(
    404,
    'no listed token has this name or id',
    (d) => `No listed token has the name or id "${d.token}". Nothing was changed. "conclave tokens" shows the list.`,
  ),
});

const Name = Type.String({ minLength: 1, maxLength: tokenNameLengthMax });
/** A token need not have a name. */
const CallerName = Type.String({ maxLength: tokenNameLengthMax });

export const tokenFields = {
  id: Id,
  name: Name,
  role: optional(Type.Enum([...roles])),
  rights: optional(Type.Immutable(Type.Array(Type.Enum([...rights]), { uniqueItems: true }))),
  container: optional(Name),
  agent: optional(Id),
  agentType: optional(Id),
  expiresMs: whole(),
  listedBy: CallerName,
};

const ListedToken = Type.Object({ ...tokenFields, revokedMs: optional(number()) });
/** What the cluster knows of a token that can be revoked. The token itself is never stored. */
export type ListedToken = Static<typeof ListedToken>;

/** What answers show of a token's claims. */
export const claims = {
  name: text(),
  role: optional(Type.Enum([...roles], { description: '`null`: the token has only its rights' })),
  rights: list(Type.Enum([...rights])),
  container: optional(text('the name under which the right `register` registers')),
  agent: optional(text('the only agent for which the token is valid')),
  agentType: optional(text('the only type for which the token is valid, with its agents')),
  expiresMs: number(),
};

const answer = list(
  Type.Object({
    id: text('the claim `jti`'),
    ...claims,
    listedBy: text('name of the token with which this one was listed'),
    revokedMs: optional(number()),
  }),
);

const output = list(ListedToken);

export const tokensUrl = '/api/v1/cluster/tokens';
export const shared = { role: 'admin', answer, names: { agentType: 'type' }, listedAs: 'tokens' } as const;

const operations = {
  tokens: defineOperation({
    kind: 'query',
    input: {},
    output,
    route: {
      ...shared,
      method: 'GET',
      url: tokensUrl,
      summary: 'Lists the tokens that can be revoked',
      defaults: { consistency: 'leader' },
    },
  }),
  listToken: defineOperation({ kind: 'command', input: { token: ListedToken }, output }),
  revokeToken: defineOperation({
    kind: 'command',
    input: { token: Name, revokedBy: CallerName },
    output,
    route: {
      ...shared,
      method: 'DELETE',
      url: `${tokensUrl}/:token`,
      summary: 'Revokes the token with an id, or all tokens with a name',
      description:
        'Each node refuses the token and its tickets, and ends its streams, once it has applied the decision. ' +
        'A node that is cut off accepts the token until it hears a leader again.',
      errors: ['tokenUnknown'],
      caller: 'revokedBy',
    },
  }),
};

/** The tokens by id. */
class TokenTable extends Table<ListedToken> {
  /** The tokens, oldest first; with `wanted`, those with this id or name. */
  find(wanted?: string): ListedToken[] {
    return [...this.values()].filter(({ id, name }) => wanted === undefined || id === wanted || name === wanted);
  }

  isRevoked(id: string): boolean {
    return this.get(id)?.revokedMs !== undefined;
  }
}

const declared = {
  name: 'tokens',
  title: 'Tokens and keys',
  state: () => new TokenTable(),
  errors: tokenErrors,
  events: {
    tokenListed: clusterEvent('info', 'a token was made', { outlivesLog: true }),
    tokenRevoked: clusterEvent('info', 'a token was revoked', { outlivesLog: true, survivesRestart: true }),
  },
  records: defineRecords({ token: { token: ListedToken } }),
  operations,
};

type TokenCommand =
  | { kind: 'tokenList'; token: ListedToken }
  /** `token`: an id, or the name of any number of tokens. */
  | { kind: 'tokenRevoke'; token: string; revokedBy: string };

/** The list of the tokens that can be revoked. */
export const tokens: Module<typeof declared, TokenCommand> = {
  ...declared,

  apply: {
    tokenList(table, { token, atMs }) {
      const { id, name, role = null, rights, listedBy } = token;
      if (table.has(id)) return refuse(`a token with the id ${id} is listed already`);
      // Only a revocation has to outlast its token.
      const isFull = table.size >= tokensMax;
      const expired = table
        .find()
        .filter(
          ({ expiresMs, revokedMs }) => expiresMs + (isFull && revokedMs === undefined ? 0 : expiredKeptMs) < atMs,
        );
      if (table.size - expired.length >= tokensMax)
        return refuse(`the cluster lists ${tokensMax} tokens; use one token for many requests`);
      for (const old of expired) table.delete(old.id);
      table.set(id, token);
      const text = `${listedBy} made the token "${name}" with ${grantText(token)}`;
      return accepted('tokenListed', text, { id, name, role, ...(rights && { rights }), listedBy });
    },
    tokenRevoke(table, { token: wanted, revokedBy, atMs }) {
      const found = table.find(wanted);
      const name = found[0]?.name;
      if (name === undefined) return rejected(tokenErrors.tokenUnknown({ token: wanted }));
      for (const token of found) table.set(token.id, { ...token, revokedMs: token.revokedMs ?? atMs });
      const ids = found.map(({ id }) => id);
      return accepted('tokenRevoked', `${revokedBy} revoked the token "${name}"`, { ids, name, revokedBy });
    },
  },

  // Revocations are always restored and never taken back, since the cluster may have the old one's key for tokens.
  backup: {
    isInHeader: true,
    save: (table) => table.values().map((token) => ({ kind: 'token', token })),
    // `tokensMax` does not apply: a revoked token that is not listed would be valid again.
    restore: (table, { token }) => void table.set(token.id, table.get(token.id) ?? token),
    merge: {
      names: (table) => [...table.keys().filter((id) => !table.isRevoked(id))],
      remove: (table, id) => void table.delete(id),
      grantsAccess: ({ token }) => token.revokedMs === undefined,
    },
  },

  start: ({ state: table }) => ({
    handle: {
      tokens: () => table.find(),
      listToken: ({ token }, { propose }) => propose({ kind: 'tokenList', token }, () => table.find(token.id)),
      revokeToken: ({ token, revokedBy }, { propose }) =>
        propose({ kind: 'tokenRevoke', token, revokedBy }, () => table.find(token)),
    },
    // The API checks a token only when a request arrives, and the entry node's log may be behind at that time.
    authorize: (requester) =>
      table.size > 0 && table.isRevoked(decodeRequester(requester).tokenId)
        ? errors.tokenInvalid({ reason: 'it was revoked' })
        : undefined,
  }),
};
