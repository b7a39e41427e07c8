/**
 * The versions of earlier stores that this program opens. Version 2 is that of the releases 256b772 to eefb72b7.
 *
 * Its records have the present layout, and old entries and snapshots are converted when they are read. So the migration
 * of a store is the first batch that this program writes, whose head has the present version. A batch is atomic: after a
 * crash, either the store is as the old program left it, or the old program refuses it and changes nothing.
 */
export const migratedStoreVersions: readonly number[] = [2];
