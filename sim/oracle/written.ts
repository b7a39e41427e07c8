import { keys } from '../../node/core/log/records.ts';
import { fromBytes, fromJson } from '../../node/core/primitives/text.ts';
import { Entry, HolderRecord } from '../../node/core/wire/messages.ts';

/** Prefix of the keys of log entries on a disk. */
export const entryPrefix = keys.entry(0).slice(0, -16);

/** Prefix of the keys of task results on a disk. */
export const resultPrefix = keys.result('', 0).slice(0, 'result/'.length);

/** Caches the last value that was read, since several checkers read each write. */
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
