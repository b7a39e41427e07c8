/** Names in the data directory of a node. */
export const names = {
  store: 'store',
  identity: 'identity.key',
  /** A copy of the directory's first identity, which signs the later ones. */
  hostKey: 'host.key',
  note: 'rejoining',
  /** Written by a node whose disk the cluster has refused as an older copy. */
  refused: 'refused',
  /** Written by a node whose network key the others refuse, or that the leader denies. */
  keyRefused: 'key-refused',
  /** Written by `conclave rejoin`. */
  rejoinRequest: 'rejoin',
};

/**
 * A change in the data directory, which must be durable before the next one begins. A `move` of a missing file does
 * nothing.
 */
export type Step = { type: 'write'; name: string; text: string } | { type: 'move'; from: string; to: string };

/**
 * Describes a store that is missing as a whole; undefined if it is there or never was. A node creates its identity
 * after its store.
 */
export function whyMissing(present: { store: boolean; identity: boolean }): string | undefined {
  return present.identity && !present.store ? 'it is gone, but this node had one: it has an identity' : undefined;
}

/**
 * Returns the steps that move a damaged store and its identity away. The order allows a crash at any point, and the next
 * start continues: first the note, so that the node does not found a cluster; then the identity, so that it is not used
 * with another store; the store last. `note`: its text; `aside`: the new name of the store.
 */
export const stepsAside = (note: string, aside: string): readonly Step[] => [
  { type: 'write', name: names.note, text: note },
  { type: 'move', from: names.identity, to: `${names.store}/${names.identity}` },
  { type: 'move', from: names.store, to: aside },
];
