/** Each role may do all that the roles before it may. */
export const roles = ['read', 'task', 'operate', 'admin'] as const;
export type Role = (typeof roles)[number];

/** What the cluster knows of a token that can be revoked. The token itself is never stored. */
export interface ListedToken {
  /** The token's claim `jti`. */
  id: string;
  name: string;
  role: Role;
  /** The only agent, or the only type with its agents, for which the token is valid. */
  agent?: string | undefined;
  agentType?: string | undefined;
  /** End of the token, ms since 1970. */
  expiresMs: number;
  /** Name of the token with which this one was listed. */
  listedBy: string;
  /** When the token was revoked, ms since 1970. */
  revokedMs?: number;
}

export const tokenNameLengthMax = 128;

export type TokenCommand =
  | { kind: 'tokenList'; token: ListedToken }
  /** `token`: an id, or the name of any number of tokens. */
  | { kind: 'tokenRevoke'; token: string; revokedBy: string };
