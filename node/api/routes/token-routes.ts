import { Type } from 'typebox';
import { number, orNull, text } from '../json/fields.ts';
import { type Caller, roles } from './access.ts';
import { base, type Route } from './route.ts';

/** The routes about the caller's token. */
export const tokenRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/token`,
    summary: "Returns the name, role and end of the request's token",
    answer: Type.Object({
      name: text(),
      role: text(roles.map((role) => `\`${role}\``).join(', ')),
      agent: orNull(text(), 'the only agent for which the token is valid'),
      type: orNull(text(), 'the only type for which the token is valid, with its agents'),
      expires_ms: number(),
    }),
    isForAnyScope: true,
    handle(_api, request) {
      const { name, role, agent = null, type = null, expiresMs } = request.caller as Caller;
      return { name, role, agent, type, expires_ms: expiresMs };
    },
  },
];
