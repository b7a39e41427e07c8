import { createHash } from 'node:crypto';
import { errors } from '../../kernel/model/errors.ts';
import { type Grant, hasRole, ownerOf, type Right, type Role } from '../../kernel/model/requester.ts';

/** The sender of a request, as its token describes it. */
export interface Caller extends Grant {
  /** The id under which the cluster may list the token. */
  id?: string;
  /** Names the key that signed the token. */
  keyId?: string;
  name: string;
  /** The only agent, or the only type with its agents, for which the token is valid. */
  agent?: string | undefined;
  type?: string | undefined;
  /** End of the token, ms since 1970. */
  expiresMs: number;
}

/** The `Caller.keyId` of a public key, which is given as SPKI in DER. */
export const keyIdOf = (spki: Uint8Array): string => createHash('sha256').update(spki).digest('base64url').slice(0, 22);

export interface AccessRules {
  method: string;
  /** The lowest role that may use the route: `read` for `GET`, and `operate` otherwise, when omitted. */
  role?: Role;
  /** Each of these rights allows the route as well, whatever the role. */
  rights?: readonly Right[];
  /** The route says nothing about the cluster, so it also serves tokens for one agent or type. */
  isForAnyScope?: boolean;
  /** The route shows a token for one type of flows no other type, so it also serves such tokens. */
  isForFlowScope?: boolean;
}

export const roleOf = ({ method, role }: AccessRules): Role => role ?? (method === 'GET' ? 'read' : 'operate');

export const isAllowed = (caller: Grant, route: AccessRules): boolean =>
  hasRole(caller, roleOf(route)) || route.rights?.some((right) => caller.rights?.includes(right)) === true;

/** Throws `roleForbids` unless the caller has at least the role of the route, or one of the route's rights. */
export function checkRole(caller: Caller, route: AccessRules): void {
  if (isAllowed(caller, route)) return;
  const [right] = route.rights ?? [];
  throw errors.roleForbids({
    name: caller.name,
    role: caller.role ?? null,
    needed: roleOf(route),
    ...(right && { right }),
  });
}

/**
 * What keeps the idempotency keys and message ids of two tokens apart. A token from a release without rights keeps its
 * name there, so that a request which it repeats across the upgrade still takes effect once.
 */
export const keySpaceOf = (caller: Caller): string => (caller.rights === undefined ? caller.name : ownerOf(caller));

export const hasScope = ({ agent, type }: Caller): boolean => agent !== undefined || type !== undefined;

/**
 * Throws `scopeForbids` unless the path of a request names the caller's agent, its type, or an agent of that type.
 * `typeOf` returns undefined for an unknown agent, which is refused like any other: the caller must not learn what exists.
 */
export async function checkScope(
  { name, agent, type }: Caller,
  path: { agent?: string; type?: string },
  typeOf: (agent: string) => Promise<string | undefined>,
): Promise<void> {
  if (agent !== undefined) {
    if (path.agent !== agent) throw errors.scopeForbids({ name, scope: `the agent "${agent}"` });
    return;
  }
  const named = path.agent === undefined ? path.type : await typeOf(path.agent);
  if (named !== type) throw errors.scopeForbids({ name, scope: `the type "${type}" and its agents` });
}
