import { type Static, Type } from 'typebox';
import { type ListedToken, rights, roles, tokenNameLengthMax } from '../../core/model/access/listed-token.ts';
import { list, number, orNull, text } from '../json/fields.ts';
import { idPattern } from '../json/schemas.ts';
import type { Caller } from './access.ts';
import { base, nameOfCaller, perform, type Route, read } from './route.ts';

const claims = {
  name: text(),
  role: orNull(Type.Enum([...roles]), '`null`: the token has only its rights'),
  rights: list(Type.Enum([...rights])),
  container: orNull(text(), 'the name under which the right `register` registers'),
  agent: orNull(text(), 'the only agent for which the token is valid'),
  type: orNull(text(), 'the only type for which the token is valid, with its agents'),
  expires_ms: number(),
};

const CallerAnswer = Type.Object(claims);
export type CallerAnswer = Static<typeof CallerAnswer>;

const TokensAnswer = Type.Object({
  tokens: list(
    Type.Object({
      id: text('the claim `jti`'),
      ...claims,
      listed_by: text('name of the token with which this one was listed'),
      revoked_ms: orNull(number()),
    }),
  ),
});
export type TokensAnswer = Static<typeof TokensAnswer>;

const Id = Type.String({ pattern: idPattern });
const TokenName = Type.String({ minLength: 1, maxLength: tokenNameLengthMax });
const TokenBody = Type.Object(
  {
    id: Id,
    name: TokenName,
    role: Type.Optional(Type.Enum([...roles])),
    rights: Type.Optional(Type.Array(Type.Enum([...rights]), { uniqueItems: true })),
    container: Type.Optional(TokenName),
    agent: Type.Optional(Id),
    type: Type.Optional(Id),
    expires_ms: Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER }),
  },
  { additionalProperties: false },
);

const callerJson = (caller: Caller): CallerAnswer => ({
  name: caller.name,
  role: caller.role ?? null,
  rights: [...(caller.rights ?? [])],
  container: caller.container ?? null,
  agent: caller.agent ?? null,
  type: caller.type ?? null,
  expires_ms: caller.expiresMs,
});

const tokensJson = (tokens: readonly ListedToken[]): TokensAnswer => ({
  tokens: tokens.map((token) => ({
    id: token.id,
    ...callerJson({ ...token, type: token.agentType }),
    listed_by: token.listedBy,
    revoked_ms: token.revokedMs ?? null,
  })),
});

/** The routes about the caller's token, and about the list of those that can be revoked. */
export const tokenRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/token`,
    summary: "Returns the name, role, rights and end of the request's token",
    answer: CallerAnswer,
    rights,
    isForAnyScope: true,
    handle(_api, request) {
      return callerJson(request.caller as Caller);
    },
  },
  {
    method: 'GET',
    url: `${base}/tokens`,
    role: 'admin',
    summary: 'Lists the tokens that can be revoked',
    answer: TokensAnswer,
    handle: async (api, _request, reply) =>
      tokensJson(await read(api, { type: 'tokens', consistency: 'leader' }, reply)),
  },
  {
    method: 'POST',
    url: `${base}/tokens`,
    role: 'admin',
    summary: 'Adds a token to the list, so that it can be revoked',
    description:
      'The cluster has no signing key and makes no token: `id` is the claim `jti` of one that the caller has signed. ' +
      'The other fields only describe it; its own claims decide what it may do.',
    body: TokenBody,
    answer: TokensAnswer,
    async handle(api, request) {
      const { type: agentType, expires_ms: expiresMs, ...said } = request.body as Static<typeof TokenBody>;
      const token = { rights: [], ...said, agentType, expiresMs, listedBy: nameOfCaller(request) };
      return tokensJson(await perform(api, { type: 'listToken', token }));
    },
  },
  {
    method: 'DELETE',
    url: `${base}/tokens/:token`,
    role: 'admin',
    summary: 'Revokes the token with an id, or all tokens with a name',
    description:
      'Each node refuses the token and its tickets, and ends its streams, once it has applied the decision. ' +
      'A node that is cut off accepts the token until it hears a leader again.',
    params: Type.Object({ token: TokenName }),
    answer: TokensAnswer,
    errors: ['tokenUnknown'],
    async handle(api, request) {
      const { token } = request.params as { token: string };
      return tokensJson(await perform(api, { type: 'revokeToken', token, revokedBy: nameOfCaller(request) }));
    },
  },
];
