/** Offline recovery of a cluster that lost its majority for good. The built program is one file, dist/recover.mjs. */

export { IdentityDamaged } from '../runtime/network/identity.ts';
export { StoreBusy, StoreDamaged, StoreFull, StoreOutdated, StoreUnavailable } from '../runtime/store/store-errors.ts';
export { RecoverIncomplete, type Recovery, type RecoveryOptions, recover } from './disaster-recovery.ts';
export { type Inspected, type Inspection, inspect } from './inspection.ts';
export { type Salvage, type SalvagedAgent, salvage } from './snapshots.ts';
export { RecoverRefused, type Survivor } from './survivor.ts';
