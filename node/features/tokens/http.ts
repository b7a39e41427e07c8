import { Type } from 'typebox';
import type { JsonOf } from '../../http/json/route-types.ts';
import type { Caller } from '../../http/routes/access.ts';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { base, perform, type Route } from '../../http/routes/route.ts';
import { rights } from '../../kernel/model/requester.ts';
import { claims, shared, tokenFields, tokens, tokensUrl } from './module.ts';

const Claims = Type.Object(claims);
export type CallerAnswer = JsonOf<typeof Claims, { names: { agentType: 'type' } }>;

export const tokenRoutes: readonly Route[] = [
  defineRoute(
    tokens,
    {},
    {
      method: 'GET',
      url: `${base}/token`,
      summary: "Returns the name, role, rights and end of the request's token",
      rights,
      isForAnyScope: true,
      answer: Claims,
      names: { agentType: 'type' },
      handle(_input, _api, request) {
        const caller = request.caller as Caller;
        return { ...caller, agentType: caller.type };
      },
    },
  ),
  routeOf(tokens, 'tokens'),
  defineRoute(tokens, tokenFields, {
    ...shared,
    method: 'POST',
    url: tokensUrl,
    summary: 'Adds a token to the list, so that it can be revoked',
    description:
      'The cluster has no signing key and makes no token: `id` is the claim `jti` of one that the caller has signed. ' +
      'The other fields only describe it; its own claims decide what it may do.',
    body: ['id', 'name', 'role', 'rights', 'container', 'agent', 'agentType', 'expiresMs'],
    caller: 'listedBy',
    defaults: { rights: [] },
    handle: (token, api) => perform(api, { type: 'listToken', token }),
  }),
  routeOf(tokens, 'revokeToken'),
];
