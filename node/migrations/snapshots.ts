import { fromBytes, joined, toBytes } from '../lib/text.ts';
import { convertTrail, type EarlierTrail } from './audit-trail.ts';
import { withInboxCode } from './inbox-type.ts';

/** A snapshot begins with the length of its head. The head is JSON, and the records of agents and keys follow it. */
const lengthBytes = 4;

interface Snapshot {
  head: Record<string, unknown>;
  rest: Uint8Array;
}

/** Format 1 had the invitations among the kernel's admissions. */
function withAccessSlice(head: Snapshot['head']): Snapshot['head'] {
  if (head['admissions'] === undefined) return head;
  const { invitations, ...admissions } = head['admissions'] as { invitations: { id: string }[] };
  return { ...head, admissions, access: invitations.map((invitation) => [invitation.id, invitation]) };
}

/** Format 1 had a field for each table of sites. */
function withSitesSlice({ sites: table, home, siteMoves: moves, ...head }: Snapshot['head']): Snapshot['head'] {
  return (table ?? home ?? moves) === undefined ? head : { ...head, sites: { table, home, moves } };
}

/** `steps[n - 1]` turns a snapshot of format `n` into one of format `n + 1`. The last step leads to `snapshotFormat`. */
const steps: readonly ((snapshot: Snapshot) => Snapshot)[] = [
  // Format 1 is that of the releases 256b772 to eefb72b7. They left out log version 1, and the first had no audit trail.
  ({ head: { trail, backups: scheduled, restore, ...head }, rest }) => ({
    head: {
      logVersion: 1,
      ...withAccessSlice(withSitesSlice(head)),
      types: withInboxCode(head['types']),
      backup: (scheduled ?? restore) && { scheduled, restore },
      observability: convertTrail((trail ?? { kinds: [], gapThrough: head['index'] }) as EarlierTrail),
    },
    rest,
  }),
];

/** Reads the first field of the head, which format 1 lacks, without parsing a large head. */
function formatOf(bytes: Uint8Array): number {
  const beginning = String.fromCharCode(...bytes.subarray(lengthBytes, lengthBytes + 32));
  return Number(/^\{"format":(\d+)/.exec(beginning)?.[1] ?? 1);
}

/**
 * Returns the data of a snapshot, or the state in a backup, in the present format. Call it wherever such bytes are decoded:
 * a node keeps an old snapshot until its next compaction, and as a leader sends it to others. Throws on unreadable bytes.
 */
export function migrateSnapshot(bytes: Uint8Array): Uint8Array {
  const pending = steps.slice(formatOf(bytes) - 1);
  if (pending.length === 0) return bytes;
  const headEnd = lengthBytes + new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(0);
  const stored = { head: JSON.parse(fromBytes(bytes.subarray(lengthBytes, headEnd))), rest: bytes.subarray(headEnd) };
  const { head, rest } = pending.reduce((snapshot, step) => step(snapshot), stored);
  const { format: _, ...fields } = head;
  const text = toBytes(JSON.stringify({ format: steps.length + 1, ...fields }));
  const length = new Uint8Array(lengthBytes);
  new DataView(length.buffer).setUint32(0, text.byteLength);
  return joined([length, text, rest]);
}
