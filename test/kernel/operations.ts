import { Operations } from '../../node/kernel/rpc/operation-table.ts';
import { modules } from '../../node/modules.ts';

/** The operations of the whole program. */
export const operations = new Operations(modules);
