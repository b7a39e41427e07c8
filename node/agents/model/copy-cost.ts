import type { Settings } from '../../kernel/model/settings.ts';

type CopySettings = Pick<Settings, 'quickCopyBytesMax'>;

/** A cautious guess, since a node receives many copies at once. */
const copyBytesPerMs = 8 * 1024;
const waitMsMax = 600_000;

/** Whether a copy of rows of this size takes so long that it is worth avoiding. */
export const isSlowToCopy = (bytes: number, settings: CopySettings): boolean => bytes > settings.quickCopyBytesMax;

/** Copies of one class take about equally long: 0 for quick ones, and one more for each factor of 16 in size. */
export const sizeClassOf = (bytes: number, settings: CopySettings): number =>
  isSlowToCopy(bytes, settings) ? Math.ceil(Math.log2(bytes / settings.quickCopyBytesMax) / 4) : 0;

/**
 * The extra time for which a missing replica of this size is awaited, ms. It is about that of a new copy, so waiting in
 * vain at most doubles the time without the replica.
 */
export const waitForReplicaMs = (bytes: number, settings: CopySettings): number =>
  isSlowToCopy(bytes, settings) ? Math.min(waitMsMax, bytes / copyBytesPerMs) : 0;
