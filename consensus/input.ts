import type { Entry } from './entry.ts';

/**
 * Checks a time in ms. As the current time, NaN or Infinity would stop a node for good: nothing is due after NaN, and
 * time never goes back from Infinity. Throws `RangeError`, state unchanged.
 */
export function checkMoment(nowMs: number): void {
  if (typeof nowMs === 'number' && Math.abs(nowMs) <= Number.MAX_SAFE_INTEGER) return;
  throw new RangeError(`nowMs is ${String(nowMs)}: give the time of a clock in milliseconds. Nothing was changed.`);
}

/** Checks that data is bytes, since other nodes would reject anything else. Throws `TypeError`, state unchanged. */
export function checkBytes(data: Uint8Array): void {
  if (data instanceof Uint8Array) return;
  throw new TypeError(`The data is no Uint8Array: encode it first. Nothing was changed.`);
}

/** Checks a number of log entries to keep. Throws `RangeError`, state unchanged. */
export function checkKept(keepEntries: number): void {
  if (keepEntries >= 0 && (Number.isSafeInteger(keepEntries) || keepEntries === Number.POSITIVE_INFINITY)) return;
  throw new RangeError(`keepEntries is ${keepEntries}: give a whole number from 0. Nothing was changed.`);
}

/**
 * Size of the memory that small copies share, as those of `Buffer` do: an allocation for each would be the most
 * expensive part of an entry.
 */
const poolBytes = 8 * 1024;
let pool = new Uint8Array(poolBytes);
let used = 0;

/** Copies bytes, so that the caller can reuse its buffer. The copy is a plain `Uint8Array`. */
export function copyOf(data: Uint8Array): Uint8Array {
  const { byteLength } = data;
  // `data.slice()` would not copy: the `slice` of Node's `Buffer` shares its memory.
  if (byteLength > poolBytes / 2 || data.constructor !== Uint8Array) return Uint8Array.prototype.slice.call(data);
  if (used + byteLength > poolBytes) {
    pool = new Uint8Array(poolBytes);
    used = 0;
  }
  const copy = pool.subarray(used, used + byteLength);
  copy.set(data);
  used += byteLength;
  return copy;
}

export function copyOfEntry(entry: Entry): Entry {
  const { index, term, kind, data, atMs, reason } = entry;
  const copy = { index, term, kind, data: copyOf(data) };
  if (atMs === undefined && reason === undefined) return copy;
  return { ...copy, ...(atMs !== undefined && { atMs }), ...(reason !== undefined && { reason }) };
}

/**
 * Adds the wall clock's time to an entry, in whole ms. An invalid time is left out, since followers would reject it.
 */
export function stamped(entry: Entry, wallMs: number | undefined): Entry {
  const atMs = Math.floor(wallMs ?? Number.NaN);
  return Number.isSafeInteger(atMs) && atMs >= 0 ? { ...entry, atMs } : entry;
}
