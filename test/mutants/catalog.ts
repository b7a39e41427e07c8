import { autonomy } from './catalog/autonomy.ts';
import { backup } from './catalog/backup.ts';
import { consensus } from './catalog/consensus.ts';
import { flows } from './catalog/flows.ts';
import { harmless } from './catalog/harmless.ts';
import { membership } from './catalog/membership.ts';
import { messaging } from './catalog/messaging.ts';
import { placement } from './catalog/placement.ts';
import { reconciliation } from './catalog/reconciliation.ts';
import { replication } from './catalog/replication.ts';
import { sites } from './catalog/sites.ts';
import { store } from './catalog/store.ts';
import type { Mutant } from './mutant.ts';

/** The unchanged program, as a reference for all mutants: no run of it may fail. */
export const unchanged: Mutant = {
  name: 'unchanged',
  area: 'consensus',
  what: 'The program as it is.',
  file: 'consensus/raft.ts',
  edits: [],
  harmless: true,
};

/** Defects that must be found, by folder, then harmless changes, which must not be. */
export const mutants: readonly Mutant[] = [
  ...consensus,
  ...membership,
  ...placement,
  ...replication,
  ...messaging,
  ...reconciliation,
  ...autonomy,
  ...sites,
  ...flows,
  ...store,
  ...backup,
  ...harmless,
];
