import { totalmem } from 'node:os';

/** Memory of a thread without an agent. */
export const spareMb = 12;
/**
 * Share of the memory that idle threads may use. A memory limit set from outside, as for a container, counts as well.
 */
const sparesShare = 0.04;
const machineMb = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / (1024 * 1024);

/** Largest number of idle threads of a node. */
export const sparesMax = Math.min(32, Math.max(2, Math.floor((sparesShare * machineMb) / spareMb)));
