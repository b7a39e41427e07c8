/** Each role may do all that the roles before it may. */
export const roles = ['read', 'task', 'operate', 'admin'] as const;
export type Role = (typeof roles)[number];

/** What a token may have beside a role, or without one. Each right opens the few routes that name it. */
export const rights = ['metrics', 'approve', 'register'] as const;
export type Right = (typeof rights)[number];

/** What a token allows: a role, rights, or both. */
export interface Grant {
  role?: Role | undefined;
  /** Missing in the tokens of releases without rights. */
  rights?: readonly Right[] | undefined;
  /** The name under which the right `register` registers. */
  container?: string | undefined;
}

export const hasRole = ({ role }: Grant, needed: Role): boolean =>
  role !== undefined && roles.indexOf(role) >= roles.indexOf(needed);

/** Such as "the role read and the right approve". */
export function grantText({ role, rights: given = [] }: Grant): string {
  return [...(role === undefined ? [] : [`the role ${role}`]), ...given.map((one) => `the right ${one}`)].join(' and ');
}

export const tokenNameLengthMax = 128;
