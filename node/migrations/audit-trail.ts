import type { AuditTrail, StoredChange, StoredTrail } from '../features/observability/audit-trail.ts';
import { firstLogVersion } from '../kernel/model/settings.ts';
import type { ClusterState } from '../kernel/state/cluster-state.ts';

/** Up to eefb72b7, the audit trail had no archive, and kept this many changes of each kind. */
const ofKindMax = 500;

export interface EarlierTrail {
  kinds: [kind: string, rows: [index: number, atMs: number, text: string, requester: string, key?: string][]][];
  gapThrough: number;
}

export function convertTrail({ kinds, gapThrough }: EarlierTrail): StoredTrail {
  const changes = kinds.flatMap(([kind, rows]) =>
    rows.map(([index, atMs, text, requester]): StoredChange => [index, atMs, kind, text, requester]),
  );
  const keys = kinds.map(([kind, rows]): StoredTrail['keys'][number] => [kind, rows.flatMap((row) => row[4] ?? [])]);
  return {
    changes: changes.sort(([a], [b]) => a - b),
    keys: keys.filter(([, ofKind]) => ofKind.length > 0),
    gapThrough,
    archivedThrough: 0,
  };
}

/**
 * Call it after a change was added. An entry of an old log displaces what it did then: the snapshots of other nodes lack
 * those changes, and all nodes have to reach the same state.
 */
export function trimEarlierTrail({ logVersion }: ClusterState, trail: AuditTrail, kind: string): void {
  if (logVersion >= firstLogVersion || trail.size <= ofKindMax) return;
  const ofKind = trail
    .stored()
    .filter((change) => change[2] === kind)
    .toArray();
  if (ofKind.length > ofKindMax) trail.remove((change) => change === ofKind[0]);
}
