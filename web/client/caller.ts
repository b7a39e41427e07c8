import { signal } from '@preact/signals';
import type { Right, Role } from '../../node/kernel/model/requester.ts';

/** What the node says about the page's token. */
export interface Caller {
  name: string;
  role: Role;
  rights: Right[];
  /** The only agent or type for which the token is valid. */
  agent: string | null;
  type: string | null;
  expires_ms: number;
}

export const caller = signal<Caller | undefined>(undefined);

const ranks: Record<Role, number> = { read: 0, task: 1, operate: 2, admin: 3 };

/** Whether the token allows what needs this role, or this right. The node checks it, too; the page only offers no dead ends. */
export const may = (role: Role, right?: Right): boolean =>
  caller.value !== undefined &&
  (ranks[caller.value.role] >= ranks[role] || caller.value.rights.some((one) => one === right));
