import { noKeys } from '../../../kernel/model/keys.ts';
import type { HeadEdit } from '../../../kernel/state/state-snapshot.ts';

/** Leaves the network keys and the invitations out of a backup. They would let a host join, and no restore reads them. */
export const backupHead: HeadEdit = (head) => ({
  ...head,
  admissions: undefined,
  keys: head.keys && { ...noKeys, retired: head.keys.retired },
});
