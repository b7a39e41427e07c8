import { agents } from './agents/module.ts';
import { access } from './features/access/module.ts';
import { accounts } from './features/accounts/module.ts';
import { backup } from './features/backup/module.ts';
import { blobs } from './features/blobs/module.ts';
import { flows } from './features/flows/module.ts';
import { gateway } from './features/gateway/module.ts';
import { hub } from './features/hub/module.ts';
import { kv } from './features/kv/module.ts';
import { observability } from './features/observability/module.ts';
import { protocols } from './features/protocols/module.ts';
import { registrants } from './features/registrants/module.ts';
import { sites } from './features/sites/module.ts';
import { tokens } from './features/tokens/module.ts';
import { webhook } from './features/webhook/module.ts';
import { nodes } from './kernel/nodes.ts';
import { Registry } from './kernel/registry.ts';

/**
 * The pure part of each feature. Hooks are called, and records are restored, in this order. Add new modules at the end,
 * since an interrupted restore skips the batches of records by their numbers. `backup` has no records, and has to be
 * asked before any module that creates agents on use.
 */
const list = [
  nodes,
  agents,
  backup,
  kv,
  tokens,
  accounts,
  sites,
  gateway,
  webhook,
  hub,
  blobs,
  flows,
  protocols,
  observability,
  access,
  registrants,
] as const;

export const modules = new Registry(list);

declare module './kernel/declared.ts' {
  interface Listed {
    modules: typeof list;
  }
}
