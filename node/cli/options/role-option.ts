import { Option } from 'commander';
import type { Role } from '../../kernel/model/requester.ts';

export const roleMeanings: Record<Role, string> = {
  read: 'read everything: status, states, events, metrics, plans',
  task: 'also send, retry and cancel tasks, and start runs',
  operate: 'also deploy code, move, delete, drain, approve, register, write keys',
  admin: 'also accept the loss of data, manage access, and read the audit trail',
};

/** The option `--role` of commands that sign a token. */
export const roleOption = (byDefault: Role): Option =>
  new Option('--role <role>', 'what the token allows').choices(Object.keys(roleMeanings)).default(byDefault);
