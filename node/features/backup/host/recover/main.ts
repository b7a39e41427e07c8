/** Offline recovery of a cluster that lost its majority for good. Built as dist/recover.mjs. */

export { IdentityDamaged } from '../../../../host/network/identity.ts';
export {
  StoreBusy,
  StoreDamaged,
  StoreFull,
  StoreOutdated,
  StoreUnavailable,
} from '../../../../host/store/store-errors.ts';
export type { Inspected, Inspection } from './advice.ts';
export { RecoverIncomplete, type RecoveryOptions, recover } from './disaster-recovery.ts';
export { inspect } from './inspection.ts';
export type { Recovery } from './recovery-plan.ts';
export { type Salvage, type SalvagedAgent, salvage } from './snapshots.ts';
export { RecoverRefused, type Survivor } from './survivor.ts';
