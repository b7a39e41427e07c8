const encoder = new TextEncoder();
const decoder = new TextDecoder();

export const toBytes = (text: string): Uint8Array => encoder.encode(text);
export const fromBytes = (bytes: Uint8Array): string => decoder.decode(bytes);
export const jsonBytes = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

/** The first `lengthMax` UTF-16 code units of a text, or one less where the cut would split a character. */
export const cutText = (text: string, lengthMax: number): string =>
  text.slice(0, (text.codePointAt(lengthMax - 1) ?? 0) > 0xffff ? lengthMax - 1 : lengthMax);

/**
 * Encodes why a task was refused, in the form of a task result. `late`: its time was over and the agent was asked to
 * stop.
 */
export const reasonBytes = (reason: string, more: { tries?: number; late?: boolean } = {}): Uint8Array =>
  jsonBytes({ reason, ...more });

/** The reverse of `reasonBytes`. Accepts any bytes, since they come from agents and other nodes. */
export function whyIn(value: Uint8Array): { reason: string; tries: number; late: boolean } {
  try {
    const { reason, tries, late } = JSON.parse(fromBytes(value)) as Record<string, unknown>;
    return { reason: String(reason), tries: Number(tries ?? 0), late: late === true };
  } catch {
    return { reason: 'no reason given', tries: 0, late: false };
  }
}

/** JSON in which byte arrays survive, as `{"$bytes": base64}`. */
export function toJson(value: unknown): string {
  // Most values hold no bytes, and a replacer makes writing several times as slow.
  if (!holdsBytes(value)) return JSON.stringify(value);
  return JSON.stringify(value, function (this: Record<string, unknown>, key, part) {
    const raw = this[key];
    return raw instanceof Uint8Array ? { $bytes: raw.toBase64() } : part;
  });
}

function holdsBytes(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof Uint8Array) return true;
  // With `for … in`, V8 discards the compiled code of this function and of its callers repeatedly.
  const parts = Array.isArray(value) ? value : Object.values(value);
  for (let at = 0; at < parts.length; at++) if (typeof parts[at] === 'object' && holdsBytes(parts[at])) return true;
  return false;
}

/** The reverse of `toJson`; throws `SyntaxError` on anything else. */
export function fromJson(text: string): unknown {
  // Most texts contain no byte arrays, and a reviver makes parsing several times as slow.
  if (!text.includes('"$bytes"')) return JSON.parse(text);
  return JSON.parse(text, (_key, part) =>
    typeof part?.$bytes === 'string' ? Uint8Array.fromBase64(part.$bytes) : part,
  );
}

/** An empty array: an empty state, result or payload. */
export const noBytes = new Uint8Array(0);

/** Concatenates the pieces into a new array. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(pieces.reduce((sum, { byteLength }) => sum + byteLength, 0));
  let at = 0;
  for (const piece of pieces) {
    all.set(piece, at);
    at += piece.byteLength;
  }
  return all;
}

/**
 * A hash of 32 bits: FNV-1a, then the finalizer of MurmurHash3, so that texts that differ only in their last character
 * get distant hashes.
 */
export function textHash(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

const dayMs = 86_400_000;
const isLeap = (year: number): boolean => year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
const twoDigits = (value: number): string => String(Math.floor(value)).padStart(2, '0');

/** A time of the wall clock, ms since 1970, as in ISO 8601, to the second. The core may not use `Date`, the clock. */
export function timeText(wallMs: number): string {
  const ms = Math.max(0, wallMs);
  let day = Math.floor(ms / dayMs);
  let year = 1970;
  for (; day >= (isLeap(year) ? 366 : 365); year++) day -= isLeap(year) ? 366 : 365;
  const lengths = [31, isLeap(year) ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
  let month = 0;
  for (; day >= (lengths[month] as number); month++) day -= lengths[month] as number;
  const seconds = (ms % dayMs) / 1_000;
  const time = [seconds / 3_600, (seconds / 60) % 60, seconds % 60].map(twoDigits).join(':');
  return `${year}-${twoDigits(month + 1)}-${twoDigits(day + 1)}T${time}Z`;
}
