import type { IncomingMessage } from 'node:http';
import type { FastifyInstance } from 'fastify';
import { base } from '../routes/route.ts';
import { kindOf, tokenIn } from './account-token.ts';
import type { EarlierRoute } from './earlier-route.ts';

/** The constraint of the earlier system's routes. A request matches either these routes or the others, never both. */
export const constraints = { dialect: 'earlier' };

/**
 * Makes the router give a request to the earlier system's routes only if
 *
 * - its path is one of theirs that needs no token,
 * - it has the token of a login and a path below `/api/v1/cluster`, or
 * - its path exists only there and it has no token of `conclave token`, so that it gets their 401 or 403.
 *
 * It has to be called before any route is added.
 */
export function dispatch(
  server: FastifyInstance,
  routes: readonly EarlierRoute[],
  isNative: (method: string, path: string) => boolean,
): void {
  const patterns = routes.map((route) => ({ route, pattern: new RegExp(`^${route.url.replace(':id', '[^/]+')}$`) }));
  const isEarlier = ({ method = '', url = '', headers }: IncomingMessage): boolean => {
    const [path = ''] = url.split('?', 1);
    const { route } = patterns.find((one) => one.route.method === method && one.pattern.test(path)) ?? {};
    if (route?.open) return true;
    const kind = kindOf(tokenIn(headers.authorization));
    if (kind === 'login') return path.startsWith(`${base}/`);
    return kind === 'other' && route !== undefined && !isNative(method, path);
  };
  server.addConstraintStrategy({
    name: 'dialect',
    mustMatchWhenDerived: true,
    storage() {
      const handlers = new Map();
      return { get: (value) => handlers.get(value) ?? null, set: (value, found) => void handlers.set(value, found) };
    },
    deriveConstraint: (request) => (isEarlier(request) ? constraints.dialect : undefined) as string,
  });
}
