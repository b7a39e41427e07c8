import type { Write } from '../../node/kernel/interface/effect.ts';
import { type SnapshotRecord, snapshotRecordIn } from '../../node/kernel/log/log-records.ts';
import { keys } from '../../node/kernel/log/records.ts';
import { Entry, HolderRecord } from '../../node/kernel/wire/messages.ts';
import { fromBytes, fromJson } from '../../node/lib/text.ts';

/** Prefix of the keys of log entries on a disk. */
export const entryPrefix = keys.entry(0).slice(0, -16);

/** Prefix of the keys of holders' records on a disk. */
export const holderPrefix = keys.holder('');

/** Prefix of the keys of task results on a disk. */
export const resultPrefix = keys.result('', 0).slice(0, 'result/'.length);

/** Caches the last value that was read, since several checkers read each write. A value must not change. */
export function rememberingLast<V extends object, T>(read: (value: V) => T): (value: V) => T {
  let last: { value: V; record: T } | undefined;
  return (value) => {
    if (last?.value !== value) last = { value, record: read(value) };
    return last.record;
  };
}

/** Decodes the log entry in a stored value. */
export const entryOf = rememberingLast((value: Uint8Array) => Entry.decode(value));

/** Decodes a holder's record in a stored value. */
export const holderOf = rememberingLast((value: Uint8Array) => HolderRecord.decode(value));

/** Decodes the term in a stored value of Raft's hard state. */
export const termOf = rememberingLast((value: Uint8Array) => (fromJson(fromBytes(value)) as { term: number }).term);

/** A write to a node's Raft log. `term` is that of the hard state. */
export type LogWrite =
  | { type: 'entry'; index: number; entry: Entry }
  | { type: 'removal'; index: number }
  | { type: 'term'; term: number }
  | { type: 'snapshot'; record: SnapshotRecord };

/** Decodes the writes of a batch that concern the log, in their order: once for all observers. */
export const logWritesIn = rememberingLast((writes: readonly Write[]): readonly LogWrite[] => {
  const found: LogWrite[] = [];
  for (const { key, value } of writes) {
    if (key.startsWith(entryPrefix)) {
      const index = Number(key.slice(entryPrefix.length));
      found.push(value === undefined ? { type: 'removal', index } : { type: 'entry', index, entry: entryOf(value) });
    } else if (value === undefined) continue;
    else if (key === keys.hardState) found.push({ type: 'term', term: termOf(value) });
    else if (key === keys.snapshot) found.push({ type: 'snapshot', record: snapshotRecordIn(value) });
  }
  return found;
});

/** A write of the record that a holder keeps for an agent. */
export interface HolderWrite {
  agent: string;
  /** Undefined when the record was deleted. */
  record: HolderRecord | undefined;
}

/** Decodes the writes of a batch that concern holders' records, in their order: once for all observers. */
export const holderWritesIn = rememberingLast((writes: readonly Write[]): readonly HolderWrite[] => {
  const found: HolderWrite[] = [];
  for (const { key, value } of writes)
    if (key.startsWith(holderPrefix))
      found.push({ agent: key.slice(holderPrefix.length), record: value && holderOf(value) });
  return found;
});
