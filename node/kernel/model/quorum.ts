import { majorityOf } from '../../../consensus/quorum.ts';

/** Returns how many of n replicas must have a step, or must be sealed. */
export type Quorum = (n: number) => number;

/**
 * Returns how many of n replicas a recovery must seal. Every majority includes one of them, so they know every
 * acknowledged step, and no further step can be acknowledged. Half is enough when n is even: two recoveries may then
 * seal different replicas, but the log alone decides which epoch becomes active.
 */
export const recoveryQuorumOf: Quorum = (n) => n - majorityOf(n) + 1;
