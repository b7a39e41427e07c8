/**
 * The versions of earlier stores that this program opens. Version 2 is that of the releases 256b772 to eefb72b7.
 *
 * Its records have the present layout, and old entries, snapshots and replicas are converted when they are read. So the
 * migration of a store is the first batch that this program writes, whose head has the present version. A batch is
 * atomic: after a crash, either the store is as the old program left it, or the old program refuses it.
 */
export const migratedStoreVersions: readonly number[] = [2];

/**
 * Completes the record that `conclave recover` leaves in a store. That of release 256b772 has only the two ids and the
 * index: it raised no epochs and deleted no agents. The end of its log is unknown, so no late survivor counts as longer.
 */
export const migrateRecovered = <Recovered extends object>(stored: Recovered): Recovered => ({
  epochsRaised: false,
  deleted: [],
  logEnd: { lastTerm: Number.MAX_SAFE_INTEGER, lastIndex: 0 },
  ...stored,
});
